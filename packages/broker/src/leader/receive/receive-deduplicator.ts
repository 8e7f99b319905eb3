import { Slicer, type GroupMs, type Steps } from '@raftmq/base';
import { defaultRetryPolicy, retryWaitMs } from '@raftmq/protocol';
import { type DeliveryName } from '../../state/commands/index.js';
import { type ProposedRecord } from '../common/proposals.js';
import { attemptKey, supersededError, type ReceiveCall } from './waiting-calls.js';
import { type LeaderContext } from '../common/context.js';

/** A lease and the queue it is in. */
export interface PlacedLease {
  readonly queueId: number;
  readonly leaseId: number;
}

/** A receive call that has ended without giving its client a message. */
export interface FailedAttempt {
  readonly group: string;
  readonly topic: string;
  readonly clientId: string;
  readonly attemptId: string;
  readonly pollingMs: number;
  /** The time since the call reached the client's replica. */
  readonly ageMs: number;
}

/** The leases that one receive call was granted. */
interface Response {
  readonly group: string;
  readonly topic: string;
  readonly firstQueueId: number;
  /** See `ReceiveCall.createdAtMs`; -Infinity for a response of an earlier leader. */
  readonly createdAtMs: number;
  /** When an earlier leader granted the last of the leases; -Infinity for an own response. */
  inheritedAtMs: GroupMs;
  /** The number of non-empty responses for this attempt id, including this response. */
  readonly times: number;
  /** The leases that have not been returned. */
  leases: PlacedLease[];
}

/** A call that is long polling or has a proposal in flight, and the callbacks for its end. */
interface OpenCall {
  readonly call: ReceiveCall;
  readonly over: (() => void)[];
}

/**
 * Calls created within this interval are ordered by arrival, because the time spent forwarding a
 * call between replicas is not measured.
 */
const ORDERING_TOLERANCE_MS = 100;

/**
 * Consecutive responses that are assumed to be lost in transit. Beyond this number, it is more
 * likely that the client cannot decode one of the messages.
 */
const LOST_MAX = 2;

/** The time between two attempts to return messages. */
const RETURN_RETRY_MS = 1_000;

/** Responses remembered per generation. Two generations are kept. */
const RESPONSES_MAX = 32 * 1024;

/**
 * Makes receive calls idempotent by remembering recent responses by attempt id.
 *
 * A client that gets no response retries with the same attempt id, so a repeated id means that no
 * consumer has the messages of the earlier response. That response was lost in the network, with a
 * forwarding replica, or with the previous leader (whose leases are read from the delivery rows).
 * The messages become visible immediately, the delivery attempt does not count, and the retry is
 * served like any other call. A FIFO queue redelivers its batch by itself, so the first queue of
 * the lost response is only scanned first, if the topic type allows that. If the scan finds nothing
 * before the deadline, that batch is returned as well.
 *
 * A client that cannot decode a message (a poison message) behaves the same way: its SDK fails the
 * whole response and retries with the same id. The third and later responses therefore contain one
 * message each. If that message comes back, the delivery attempt counts and retry backoff applies:
 * the next call gets another message, and the poison message eventually goes to the dead-letter
 * queue.
 *
 * A retry replaces an earlier call that is still long polling, and waits for an earlier call whose
 * leases are being committed. An empty response ends an attempt id, so the client would never ask
 * for those messages again.
 */
export class ReceiveDeduplicator {
  readonly #options: LeaderContext;
  #responses = new Map<string, Response>();
  #before = new Map<string, Response>();
  readonly #open = new Map<string, OpenCall>();
  /** Set while the responses of the previous leader are read from the leases. */
  #loading: Steps<void> | null = null;
  #loaded = Promise.resolve();

  constructor(options: LeaderContext) {
    this.#options = options;
  }

  /** Called when leadership begins. Clients may never have received the auto-renewed leases. */
  start(): void {
    this.stop();
    this.#responses = new Map();
    this.#before = new Map();
    this.#loaded = new Slicer(this.#options.clock, 'deliveries').run(
      (this.#loading = this.#load()),
    );
  }

  *#load(): Steps<void> {
    for (const { group, topic, queueId, state } of this.#options.tables.deliveries()) {
      yield;
      for (const { clientId, leaseId, attemptId, grantedAtMs } of state.renewable()) {
        yield;
        const key = attemptKey({ attemptId, clientId, group, topic });
        if (key === null) continue;
        const place = { queueId, leaseId };
        const known = this.#find(key);
        if (known !== null) {
          known.leases.push(place);
          known.inheritedAtMs = Math.max(known.inheritedAtMs, grantedAtMs);
        } else {
          const call = { group, topic, firstQueueId: queueId, createdAtMs: -Infinity, times: 1 };
          this.#put(key, { ...call, inheritedAtMs: grantedAtMs, leases: [place] });
        }
      }
    }
    this.#loading = null;
  }

  /** Called when leadership ends. The next leader sees the proposals that were in flight. */
  stop(): void {
    this.#loading?.return();
    this.#loading = null;
    for (const { over } of this.#open.values()) for (const resolve of over) resolve();
    this.#open.clear();
  }

  /**
   * Called when a call has its response and no proposal in flight; see `ReceiveServer.attempts`.
   */
  over(call: ReceiveCall): void {
    const key = call.attemptKey;
    if (key === null) return;
    const open = this.#open.get(key);
    if (open?.call !== call) return;
    this.#open.delete(key);
    for (const resolve of open.over) resolve();
  }

  /** Resolves when {@link knows} includes the previous leader's responses; null if it does. */
  get loaded(): Promise<void> | null {
    return this.#loading === null ? null : this.#loaded;
  }

  /** Whether a call with this attempt key is open or has received messages. */
  knows(key: string | null): boolean {
    return key !== null && (this.#open.has(key) || this.#find(key) !== null);
  }

  /** Records the leases of the call's response. */
  responded(call: ReceiveCall, leases: PlacedLease[]): void {
    const { attemptKey: key, group, topic, createdAtMs } = call;
    const firstQueueId = leases[0]!.queueId;
    if (key === null) return;
    const lost = this.#find(key);
    if (lost !== null) {
      // The retry can pass a FIFO queue, for example one that a remoting member has taken since.
      const left = lost.leases.filter((old) => leases.every((one) => one.queueId !== old.queueId));
      this.#returnMessages(lost, left)?.catch(() => this.returnLater(call, left));
    }
    const times = (lost?.times ?? 0) + 1;
    const inheritedAtMs = -Infinity;
    this.#put(key, { group, topic, firstQueueId, createdAtMs, inheritedAtMs, times, leases });
  }

  /**
   * Repeats a failed return until it succeeds, or the leases or the leadership end. An expired lease
   * would cost a delivery attempt, although no consumer has its messages.
   */
  returnLater(call: ReceiveCall, leases: readonly PlacedLease[]): void {
    const { clock, leadership } = this.#options;
    const { term } = leadership;
    if (term.aborted) return;
    const cancel = clock.setTimer(RETURN_RETRY_MS, () => {
      term.removeEventListener('abort', cancel);
      // A FIFO queue may have delivered the same lease to a retry of the call.
      const latest = this.#find(call.attemptKey)?.leases ?? [];
      const left = leases.filter((old) =>
        latest.every((one) => one === old || one.leaseId !== old.leaseId),
      );
      this.#returnMessages({ group: call.group, topic: call.topic, leases: left }, left)?.catch(
        () => {
          if (!term.aborted) this.returnLater(call, left);
        },
      );
    });
    term.addEventListener('abort', cancel);
  }

  /**
   * Starts a call. An earlier call with the same attempt id is ended first, and its messages are
   * returned.
   * @returns null if the call has started; otherwise a promise after which `begin` must be called
   *   again, because another call may have started meanwhile
   * @throws MqError REQUEST_TIMEOUT if a newer call with the same attempt id exists, which then
   *   keeps its messages
   */
  begin(call: ReceiveCall): Promise<void> | null {
    const { attemptKey: key, createdAtMs } = call;
    if (key === null) return null;
    if (this.#loading !== null) return this.#loaded;
    const open = this.#open.get(key);
    const response = this.#find(key);
    if (this.#lastCreatedAtMs(key) > createdAtMs + ORDERING_TOLERANCE_MS) throw supersededError();
    if (open !== undefined) {
      open.call.replaced();
      // If the earlier call was only long polling, `replaced` has already ended it.
      if (this.#open.get(key) === open)
        return new Promise<void>((resolve) => open.over.push(resolve));
    }
    if (response !== null) {
      const isUnread = response.times > LOST_MAX;
      const given = this.#returnMessages(
        response,
        isUnread ? response.leases : this.#notRepeated(response),
        isUnread,
      );
      if (given !== null) return given;
      if (response.times >= LOST_MAX) call.batchSizeMax = 1;
    }
    call.firstQueueId = response?.firstQueueId ?? null;
    this.#open.set(key, { call, over: [] });
    return null;
  }

  /**
   * Returns the messages still leased to this attempt id before the client gets an empty response.
   * @returns null if there are none
   */
  ended(call: ReceiveCall): Promise<void> | null {
    const response = this.#find(call.attemptKey);
    return response === null ? null : this.#returnMessages(response, response.leases);
  }

  /**
   * Returns the messages of a failed call, for a client that may never repeat its attempt id. A client
   * that has repeated it after a timeout keeps what it got then: that call was created later, and
   * got its leases after the polling time of the failed one.
   * @returns null if there are none
   */
  failed(attempt: FailedAttempt): Promise<void> | null {
    const { clock } = this.#options;
    const { ageMs, pollingMs } = attempt;
    const key = attemptKey(attempt)!;
    const response = this.#find(key);
    if (response === null) return null;
    const isRepeat =
      this.#lastCreatedAtMs(key) > clock.monotonicMs() - ageMs + ORDERING_TOLERANCE_MS ||
      response.inheritedAtMs > clock.wallMs() - ageMs + pollingMs;
    return isRepeat ? null : this.#returnMessages(response, response.leases);
  }

  /** The leases to return: all except those of a FIFO queue that redelivers its batch by itself. */
  #notRepeated({ group, topic, firstQueueId, leases }: Response): PlacedLease[] {
    const { tables } = this.#options;
    const type = tables.topics.get(topic)?.config.type;
    // Priorities or subscriptions fix the scan order, so the retry may read another queue first.
    if (type === 'LITE' || type === 'PRIORITY') return leases;
    const kindOf = (queueId: number): string | undefined =>
      tables.delivery(group, topic, queueId)?.state.kind;
    return leases.filter(
      ({ queueId }) => queueId !== firstQueueId || kindOf(queueId) !== 'ordered',
    );
  }

  /**
   * Returns leased messages to their queues.
   * @param failed whether the delivery attempt counts and retry backoff applies
   * @returns null if the leases have no unacknowledged message
   */
  #returnMessages(
    response: Pick<Response, 'group' | 'topic' | 'leases'>,
    leases: readonly PlacedLease[],
    failed = false,
  ): Promise<void> | null {
    const { group, topic } = response;
    const { tables } = this.#options;
    const policy = tables.groups.get(group)?.config.retryPolicy ?? defaultRetryPolicy;
    const records: ProposedRecord[] = [];
    for (const { queueId, leaseId } of leases) {
      const state = tables.delivery(group, topic, queueId)?.state;
      const offsets = state?.openOffsets(leaseId) ?? [];
      if (offsets.length === 0) continue;
      const { attempts } = state!.history(offsets[0]!)!;
      const waitMs = failed ? retryWaitMs(policy, attempts) : null;
      const name = { group, topic, queueId };
      // A changed invisible duration would look like a failure that the consumer has reported.
      if (waitMs !== null && state!.kind === 'concurrent' && state!.isRenewed(leaseId))
        records.push(expiryRecord(name, leaseId, waitMs));
      else records.push(returnRecord(name, leaseId, offsets, waitMs));
    }
    return records.length === 0 ? null : this.#propose(response, leases, records);
  }

  async #propose(
    response: Pick<Response, 'leases'>,
    leases: readonly PlacedLease[],
    records: readonly ProposedRecord[],
  ): Promise<void> {
    const { proposer, probe } = this.#options;
    await proposer.propose(records);
    response.leases = response.leases.filter((lease) => !leases.includes(lease));
    probe.deliveriesAborted++;
  }

  #lastCreatedAtMs(key: string): number {
    return Math.max(
      this.#open.get(key)?.call.createdAtMs ?? -Infinity,
      this.#find(key)?.createdAtMs ?? -Infinity,
    );
  }

  #find(key: string | null): Response | null {
    if (key === null) return null;
    return this.#responses.get(key) ?? this.#before.get(key) ?? null;
  }

  #put(key: string, response: Response): void {
    if (this.#responses.size >= RESPONSES_MAX) {
      this.#before = this.#responses;
      this.#responses = new Map();
    }
    this.#responses.set(key, response);
  }
}

/** Creates the command that lets an automatically renewed lease expire after `invisibleMs`. */
function expiryRecord(name: DeliveryName, leaseId: number, invisibleMs: number): ProposedRecord {
  const renewal = { leaseIds: [leaseId], invisibleMs, release: true, known: false };
  return { command: { kind: 'renew-leases', ...name, ...renewal } };
}

/**
 * Creates the command that returns messages which no consumer has received.
 * @param waitMs the retry backoff after a failed attempt; null makes the messages visible
 *   immediately without counting the attempt
 */
export function returnRecord(
  name: DeliveryName,
  leaseId: number,
  offsets: readonly number[],
  waitMs: number | null = null,
): ProposedRecord {
  const lease = { offsets, leaseId, invisibleMs: waitMs ?? 0, suspend: waitMs === null };
  return { command: { kind: 'change-invisible', ...name, ...lease } };
}
