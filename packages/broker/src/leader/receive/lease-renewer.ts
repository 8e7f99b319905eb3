import { PeriodicTask, Slicer, type Steps, type GroupMs } from '@raftmq/base';
import { consumeLimits, defaultRetryPolicy, retryWaitMs } from '@raftmq/protocol';
import { type RenewableLease } from '../../state/deliveries/delivery.js';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { type ProposedRecord } from '../common/proposals.js';
import { type LeaderContext } from '../common/context.js';

/** The maximum number of records in one proposal. */
const RECORDS_MAX = 256;
/** The maximum number of leases in one record, and about that in one proposal. */
const LEASES_MAX = 1_024;

export interface LeaseRenewerOptions extends LeaderContext {
  readonly consumerTable: Pick<ConsumerTable, 'silentMs'>;
}

/**
 * Automatic lease renewal: extends the invisible duration of messages held by live clients that
 * requested `autoRenew`.
 *
 * A scan runs when leadership begins and then every 5 s. It renews leases with less than 10 s left,
 * by 1, 3, 5, 10, 30 and then 60 minutes, up to 3 hours in total. After that, the group's retry
 * backoff applies. The messages of a disconnected client become visible after one second.
 *
 * A committed lease does not prove that the client has the messages, because the leader may fail
 * before it responds. The leader that responded therefore renews the lease early, in the first scan
 * at least 5 s later, which confirms the delivery in the log. An acknowledgment from the same lease
 * also confirms it. A later leader renews an unconfirmed lease only for `renewUnseenMs`. That
 * also applies to a lease from before a divergence, whose acknowledgment may have been lost.
 *
 * That time is the price of not knowing: a client polls again in the same way whether it has got a
 * response or not, so a shorter one would deliver the messages of a slow listener twice. A replica that
 * knows more returns the messages, which ends the lease (`api/grpc/undelivered-returns.ts`).
 */
export class LeaseRenewer {
  readonly #options: LeaseRenewerOptions;
  /** Leases that this leader sent to clients and that are not yet confirmed in the log. */
  #responded = new Set<number>();
  /** The clients that left since the last scan. */
  #departures = new Map<string, Departure>();
  readonly #scans: PeriodicTask;

  constructor(options: LeaseRenewerOptions) {
    this.#options = options;
    const { clock } = options;
    this.#scans = new PeriodicTask({
      clock,
      intervalMs: consumeLimits.renewScanMs,
      run: () => this.#scan(),
    });
  }

  /** Called when leadership begins. */
  start(): void {
    this.#responded = new Set();
    this.#departures = new Map();
    // Scan immediately: the previous leader may have left leases that are about to expire.
    this.#scans.start(0);
  }

  stop(): void {
    this.#scans.stop();
  }

  /** Called when an auto-renewed lease was sent to the client. */
  responded(leaseId: number): void {
    this.#responded.add(leaseId);
  }

  /** Releases the client's leases in one consumer group, or (with null) in all groups. */
  gone(clientId: string, group: string | null): void {
    const groups = this.#departures.get(clientId)?.groups ?? new Set();
    this.#departures.set(clientId, {
      groups: groups.add(group),
      atMs: this.#options.clock.wallMs(),
    });
    // One scan handles all clients that leave in the meantime.
    this.#scans.wake();
  }

  async #scan(): Promise<void> {
    const { term } = this.#options.leadership;
    const batch = await new Slicer(this.#options.clock, 'deliveries').run(this.#look());
    if (!term.aborted) await this.#propose(batch);
  }

  /** Scans all renewable leases. Leases may be added or removed between the steps. */
  *#look(): Steps<RenewBatch> {
    const { clock, tables, consumerTable } = this.#options;
    const { renewUnseenMs: unseenMs, clientExpiryMs } = this.#options.settings;
    const groupNowMs = clock.wallMs();
    const batch = new RenewBatch();
    const responded = this.#responded;
    // Carry over only the leases that still exist and are still unconfirmed.
    this.#responded = new Set();
    const departures = this.#departures;
    this.#departures = new Map();
    const divergedLeaseId = tables.divergences.list.at(-1)?.lastLeaseId ?? 0;
    for (const row of tables.deliveries()) {
      yield;
      for (const lease of row.state.renewable()) {
        yield;
        const left = leftAfterGrant(departures.get(lease.clientId), row.group, lease);
        if (left || consumerTable.silentMs(lease.clientId, row.group) >= clientExpiryMs) {
          batch.add(row, lease.leaseId, consumeLimits.abandonedVisibleAfterMs, 'release');
          continue;
        }
        if (lease.leaseId <= divergedLeaseId && lease.visibleAtMs > groupNowMs + unseenMs) {
          batch.add(row, lease.leaseId, unseenMs, 'release');
          continue;
        }
        const fresh =
          !lease.known && (responded.has(lease.leaseId) || this.#responded.has(lease.leaseId));
        if (fresh) this.#responded.add(lease.leaseId);
        const has = (fresh || lease.known) && lease.leaseId > divergedLeaseId;
        const totalMs = has ? consumeLimits.renewTotalMsMax : unseenMs;
        const confirm = fresh && groupNowMs - lease.grantedAtMs >= consumeLimits.renewScanMs;
        const forMs = confirm
          ? confirmForMs(lease, groupNowMs)
          : renewForMs(lease, groupNowMs, totalMs);
        if (forMs !== null) batch.add(row, lease.leaseId, forMs, confirm ? 'confirm' : 'renew');
        else if (reachedRenewalLimit(lease, groupNowMs, totalMs)) {
          const policy = tables.groups.get(row.group)?.config.retryPolicy ?? defaultRetryPolicy;
          const leftMs = Math.max(0, lease.visibleAtMs - groupNowMs);
          // No retry backoff for messages that the client may never have received.
          const waitMs = has ? retryWaitMs(policy, lease.attempt) : 0;
          batch.add(row, lease.leaseId, leftMs + waitMs, 'release');
        }
      }
    }
    return batch;
  }

  async #propose(batch: RenewBatch): Promise<void> {
    const { proposer, probe, logger } = this.#options;
    try {
      for (const records of batch.proposals()) await proposer.propose(records);
      probe.leasesRenewed += batch.renewed;
      probe.leasesReleased += batch.released;
    } catch (error) {
      // The next scan, by this leader or the next, tries again.
      logger.debug({ error: String(error) }, 'leases could not be renewed');
    }
  }
}

/** A client that left. */
interface Departure {
  /** The consumer groups that the client left; a null entry means all groups. */
  readonly groups: Set<string | null>;
  readonly atMs: GroupMs;
}

/** Whether the client left the consumer group after the lease was granted. */
function leftAfterGrant(
  departure: Departure | undefined,
  group: string,
  lease: RenewableLease,
): boolean {
  if (departure === undefined || lease.grantedAtMs > departure.atMs) return false;
  return departure.groups.has(null) || departure.groups.has(group);
}

/** The lease's new invisible duration, counted from now; null if it is not renewed. */
function renewForMs(lease: RenewableLease, groupNowMs: GroupMs, totalMs: number): number | null {
  if (lease.visibleAtMs - groupNowMs >= consumeLimits.renewAheadMs) return null;
  const endMs = Math.min(groupNowMs + stepMs(lease), lease.grantedAtMs + totalMs);
  return endMs > Math.max(groupNowMs, lease.visibleAtMs) ? endMs - groupNowMs : null;
}

/** The duration of the early first renewal, which never shortens the lease. */
function confirmForMs(lease: RenewableLease, groupNowMs: GroupMs): number {
  return Math.max(stepMs(lease), lease.visibleAtMs - groupNowMs);
}

function stepMs(lease: RenewableLease): number {
  const steps = consumeLimits.renewStepsMs;
  return steps[Math.min(lease.renewals, steps.length - 1)]!;
}

/** Whether the lease has reached its total renewal limit and is about to expire. */
function reachedRenewalLimit(lease: RenewableLease, groupNowMs: GroupMs, totalMs: number): boolean {
  return (
    lease.visibleAtMs - groupNowMs < consumeLimits.renewAheadMs &&
    lease.visibleAtMs >= lease.grantedAtMs + totalMs
  );
}

/**
 * `confirm` renews a lease and records that the client has the messages. `release` ends its
 * automatic renewal.
 */
type RenewKind = 'renew' | 'confirm' | 'release';

/** Collects renew commands, one per queue, duration and kind. */
class RenewBatch {
  readonly #records: (ProposedRecord & { command: { leaseIds: readonly number[] } })[] = [];
  renewed = 0;
  released = 0;
  readonly #lists = new Map<string, number[]>();

  add(row: DeliveryRow, leaseId: number, invisibleMs: number, kind: RenewKind): void {
    const key = `${row.key}/${invisibleMs}/${kind}`;
    let leaseIds = this.#lists.get(key);
    if (leaseIds === undefined || leaseIds.length === LEASES_MAX) {
      this.#lists.set(key, (leaseIds = []));
      const name = { group: row.group, topic: row.topic, queueId: row.queueId };
      const flags = { release: kind === 'release', known: kind === 'confirm' };
      this.#records.push({
        command: { kind: 'renew-leases', ...name, leaseIds, invisibleMs, ...flags },
      });
    }
    leaseIds.push(leaseId);
    if (kind === 'release') this.released++;
    else this.renewed++;
  }

  *proposals(): Iterable<ProposedRecord[]> {
    const records: ProposedRecord[] = [];
    let leases = 0;
    for (const record of this.#records) {
      leases += record.command.leaseIds.length;
      if (records.push(record) < RECORDS_MAX && leases < LEASES_MAX) continue;
      leases = 0;
      yield records.splice(0);
    }
    if (records.length > 0) yield records;
  }
}
