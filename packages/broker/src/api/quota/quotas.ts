/*
 * Quotas: limits on the rates, connections, topics and consumer groups of a user, a namespace, a
 * topic or a consumer group (a "tenant"). A request must be within all quotas that apply to it.
 *
 * Quotas are shared metadata records; their use is counted in memory. A request is refused before
 * it has any effect. Writes without a message are charged to a `WriteBudget`.
 * The gRPC and remoting APIs check `isActive` first, so that a cluster without quotas pays nothing.
 * See ADR 0040.
 */

import { type AccessObserver, type AuditLog, type Caller, shareUserOf } from '@raftmq/auth';
import {
  BoundedMap,
  type CancelSignal,
  type Clock,
  type Logger,
  type ProbedMetric,
  UserShares,
} from '@raftmq/base';
import {
  QUOTA_KINDS,
  QUOTA_LIMITS,
  splitFullName,
  TOOLS_GROUP,
  type QuotaLimit,
} from '@raftmq/protocol';
import { type adminProto, type ClientConnection } from '@raftmq/rpc';
import { type Lanes } from '../../leader/lanes/lanes.js';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { CreationCounts, type Created } from './creation-counts.js';
import { type Rate } from './rate.js';
import { QuotaTable, type QuotaExceeded, type Tenant } from './tenants.js';
import { REFUSAL_DELAY_MS, Throttle } from './throttle.js';
import { WriteBudget } from './write-budget.js';

/** A request for messages. */
interface Poll {
  readonly topic: string;
  readonly group: string;
  readonly batchSize: number;
  readonly pollingMs: number;
}

export interface QuotasOptions {
  readonly ownGroup: string;
  readonly cluster: Pick<ClusterMetadata, 'table' | 'merge'>;
  /** Whether this replica is the leader and is not shutting down. */
  readonly leads: () => boolean;
  readonly lanes: Pick<Lanes, 'definitions'>;
  readonly settings: { readonly autoCreateGroup: boolean };
  readonly audit?: Pick<AuditLog, 'refused'> | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A waiting poll checks its quotas at least this often, because they may have changed. */
const RECHECK_MS = 1_000;
/** The limit on polls and send-backs that wait for a quota. Further ones are refused. */
const WAITING_MAX = 10_000;
/** Clients wait 3 to 5 s for a send-back. Storing it later would only create a duplicate. */
const SEND_BACK_WAIT_MS = 2_000;
/** A consumer group counts as limited for this long after a poll has waited for a rate. */
const LIMITED_MS = 30_000;
/** The limit on tenants in a report that have no quota of their own, for each kind. */
const REPORTED_MAX = 1_000;

/** Enforces the quotas at one replica. */
export class Quotas implements AccessObserver {
  readonly table: QuotaTable;
  readonly writes: WriteBudget;
  readonly userShares = new UserShares({
    name: 'quota_waits',
    unit: 'requests that wait for a quota',
    remedy: 'use fewer consumer threads, or raise the quota with "raftmq quota set"',
    limit: () => WAITING_MAX,
    used: () => this.#waiting,
  });
  readonly #options: QuotasOptions;
  readonly #throttle: Throttle;
  readonly #counts: Readonly<Record<Created, CreationCounts>>;
  /** Refusals by their metric labels. Only configured quotas get an entry. */
  readonly #refusals = new Map<string, { labels: Record<string, string>; value: number }>();
  /** By consumer group: when a poll last waited for a rate, on the monotonic clock. */
  readonly #limitedAtMs = new BoundedMap<string, number>(WAITING_MAX);
  /** Reused by `#tenantsOf`. */
  readonly #found: Tenant[] = [];
  #waiting = 0;
  #delayedPolls = 0;

  constructor(options: QuotasOptions) {
    const { cluster, clock, logger } = options;
    this.#options = options;
    this.table = new QuotaTable(cluster.table, clock, logger);
    this.writes = new WriteBudget(this.table, clock);
    this.#throttle = new Throttle(clock);
    this.#counts = {
      topic: new CreationCounts('topic', cluster, clock),
      group: new CreationCounts('group', cluster, clock),
    };
  }

  /** Whether the cluster has any quota. */
  get isActive(): boolean {
    return this.table.size > 0;
  }

  /** Counts the connection of every messaging request. The admin API always stays available. */
  admit(caller: Caller): QuotaExceeded | null {
    if (!this.isActive || (caller.api !== 'grpc' && caller.api !== 'remoting')) return null;
    try {
      this.admitConnection(caller, null);
      return null;
    } catch (error) {
      return error as QuotaExceeded;
    }
  }

  /**
   * Counts the client's connection for its user, and for the topic and its namespace, until the
   * connection closes. A connection that its user may not have is closed after the response.
   * @throws QuotaExceeded
   */
  admitConnection(caller: Caller, topic: string | null): void {
    const connection = this.isActive ? connectionOf(caller) : null;
    if (connection === null || connection.signal.aborted) return;
    const tenants = this.#tenantsOf(userOf(caller), topic);
    for (const tenant of tenants) {
      const { connections, limits } = tenant;
      if (connections.size < limits.connections || connections.has(connection)) continue;
      if (tenant.kind === 'user') connection.drain();
      throw this.#refuse(caller, tenant, 'connections');
    }
    for (const { connections, limits } of tenants) {
      if (limits.connections === Infinity || connections.has(connection)) continue;
      connections.add(connection);
      connection.signal.addEventListener('abort', () => connections.delete(connection));
    }
  }

  /**
   * Admits and charges a send. Every replica that handles the request calls this once. The leader
   * sees all sends of its broker group and enforces the rate. A replica that forwards a send thereby
   * refuses what the leader would refuse anyway, without the cost of forwarding it.
   * @throws QuotaExceeded
   */
  admitSend(
    caller: Caller,
    topic: string,
    brokerGroup: string,
    messages: number,
    sizeBytes: number,
  ): void {
    const { clock, ownGroup, leads } = this.#options;
    this.admitConnection(caller, topic);
    const tenants = this.#tenantsOf(userOf(caller), topic);
    const nowMs = clock.monotonicMs();
    for (const tenant of tenants) {
      const rate = tenant.sends(brokerGroup, nowMs);
      if (rate.messages.waitMs(nowMs) > 0)
        throw this.#refuse(caller, tenant, 'sendMessagesPerSecond');
      if (rate.bytes.waitMs(nowMs) > 0) throw this.#refuse(caller, tenant, 'sendBytesPerSecond');
    }
    // The leader may still refuse a forwarded send, which must not leave a long debt here.
    const debtSecondsMax = brokerGroup === ownGroup && leads() ? Infinity : 1;
    for (const tenant of tenants)
      tenant.sends(brokerGroup, nowMs).charge(nowMs, messages, sizeBytes, debtSecondsMax);
  }

  /**
   * Admits a send-back at the leader, and charges it as a send to `topic`. While a rate is exhausted,
   * it waits for a short time, because a refusal makes the consumer process the message again.
   * @throws MqError TOO_MANY_REQUESTS
   */
  async admitSendBack(caller: Caller, topic: string, sizeBytes: number): Promise<void> {
    const { clock, ownGroup } = this.#options;
    const startedMs = clock.monotonicMs();
    for (let nowMs = startedMs; this.#waiting < WAITING_MAX; nowMs = clock.monotonicMs()) {
      const rates = this.#tenantsOf(userOf(caller), topic).map((one) => one.sends(ownGroup, nowMs));
      const waitMs = Math.max(0, ...rates.map((rate) => waitMsOf(rate, nowMs)));
      if (waitMs === 0 || nowMs + waitMs > startedMs + SEND_BACK_WAIT_MS) break;
      await this.#wait(caller, Math.max(REFUSAL_DELAY_MS, waitMs));
    }
    this.admitSend(caller, topic, ownGroup, 1, sizeBytes);
  }

  /**
   * Admits a poll at the leader. While a rate is exhausted, the poll waits for its polling time.
   * Report what it delivers with {@link consumed}.
   * @returns the poll with the batch size and the polling time that are left
   * @throws QuotaExceeded
   */
  async admitPoll<T extends Poll>(caller: Caller, poll: T, signal: CancelSignal): Promise<T> {
    const { clock, leads } = this.#options;
    await this.admitGroupOnDemand(caller, poll.group);
    const startedMs = clock.monotonicMs();
    for (let nowMs = startedMs, hasWaited = false; ; nowMs = clock.monotonicMs()) {
      const pollingMs = Math.max(0, Math.floor(poll.pollingMs - (nowMs - startedMs)));
      const tenants = this.#tenantsOfPoll(caller, poll);
      const tenant = tenants.find((one) => waitMsOf(one.consumes(nowMs), nowMs) > 0);
      if (tenant === undefined) {
        const tokens = tenants.map((one) => Math.floor(one.consumes(nowMs).messages.tokens(nowMs)));
        return { ...poll, pollingMs, batchSize: Math.min(poll.batchSize, ...tokens) };
      }
      this.#limitedAtMs.set(poll.group, nowMs);
      const rate = tenant.consumes(nowMs);
      if (hasWaited && (pollingMs < REFUSAL_DELAY_MS || signal.aborted || !leads())) {
        const isMessages = rate.messages.waitMs(nowMs) > 0;
        const limit = isMessages ? 'consumeMessagesPerSecond' : 'consumeBytesPerSecond';
        throw this.#refuse(caller, tenant, limit);
      }
      if (this.#waiting >= WAITING_MAX)
        throw this.#refuse(caller, tenant, 'consumeMessagesPerSecond');
      if (!hasWaited) this.#delayedPolls++;
      hasWaited = true;
      const waitMs = Math.min(waitMsOf(rate, nowMs), RECHECK_MS, pollingMs);
      await this.#wait(caller, Math.max(REFUSAL_DELAY_MS, waitMs));
    }
  }

  /** Charges the messages that a poll has delivered. */
  consumed(
    caller: Caller,
    poll: Pick<Poll, 'topic' | 'group'>,
    messages: number,
    sizeBytes: number,
  ): void {
    if (!this.isActive || messages === 0) return;
    this.writes.delivered(shareUserOf(caller), messages);
    const nowMs = this.#options.clock.monotonicMs();
    for (const tenant of this.#tenantsOfPoll(caller, poll))
      tenant.consumes(nowMs).charge(nowMs, messages, sizeBytes, Infinity);
  }

  /** Whether a consume rate has recently made a member of the consumer group wait. */
  isLimited(group: string): boolean {
    const limitedAtMs = this.#limitedAtMs.get(group) ?? -Infinity;
    return this.#options.clock.monotonicMs() < limitedAtMs + LIMITED_MS;
  }

  /**
   * Admits the creation of a topic or consumer group at the leader, unless it exists. The retry and
   * dead-letter topics of an existing group are not counted.
   * @returns null if there is nothing to wait for
   * @throws QuotaExceeded
   */
  admitCreation(caller: Caller, what: Created, name: string): Promise<void> | null {
    const counts = this.#counts[what];
    if (!this.isActive || counts.exists(name) || counts.isExempt(name)) return null;
    const reserved = counts.reservation(name);
    if (reserved !== null) return reserved;
    const tenants = this.#tenantsOf(userOf(caller), name, false).filter(
      ({ limits }) => limits[counts.limit] !== Infinity,
    );
    if (tenants.length === 0) return null;
    const full = tenants.find((tenant) => counts.isFull(tenant));
    if (full !== undefined) throw this.#refuse(caller, full, counts.limit);
    return counts.reserve(name, userOf(caller), tenants[0]!.kind === 'user');
  }

  /** {@link admitCreation} for a request that creates its consumer group on first use. */
  admitGroupOnDemand(caller: Caller, group: string): Promise<void> | null {
    if (!this.isActive || !this.#options.settings.autoCreateGroup || group === TOOLS_GROUP)
      return null;
    return this.admitCreation(caller, 'group', group);
  }

  /** Holds a "too many requests" response for a moment, at the replica that the client called. */
  slowDown<T>(caller: Caller, sizeBytes: number, refusal: T): T | Promise<T> {
    const connection = this.isActive ? connectionOf(caller) : null;
    if (connection === null) return refusal;
    return this.#throttle.delay(connection, sizeBytes, refusal);
  }

  /** The use of every limit. Only the leader knows rates and counts; other replicas report 0. */
  *usage(): Iterable<adminProto.QuotaUsage> {
    const { clock, ownGroup, leads } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const kind of QUOTA_KINDS) {
      const { quotas } = this.table[kind];
      const rank = ({ name, refused }: Tenant): number =>
        quotas.has(name) ? 0 : refused.size > 0 ? 1 : 2;
      const tenants = [...this.table[kind].all()].sort((a, b) => rank(a) - rank(b));
      const countsOf = (what: Created): ReadonlyMap<string, number> | null =>
        (kind === 'user' || kind === 'namespace') && tenants.length > 0 && leads()
          ? this.#counts[what].counts(kind)
          : null;
      const topics = countsOf('topic');
      const groups = countsOf('group');
      for (const tenant of tenants.slice(0, quotas.size + REPORTED_MAX)) {
        const { name, limits, own, refused } = tenant;
        const sent = leads() ? tenant.sends(ownGroup, nowMs).use(nowMs) : null;
        const consumed = tenant.consumes(nowMs).use(nowMs);
        const used: Record<QuotaLimit, number | undefined> = {
          sendMessagesPerSecond: sent?.messages,
          sendBytesPerSecond: sent?.bytes,
          consumeMessagesPerSecond: consumed.messages,
          consumeBytesPerSecond: consumed.bytes,
          connections: tenant.connections.size,
          topics: topics?.get(name),
          groups: groups?.get(name),
        };
        for (const limit of QUOTA_LIMITS.filter((one) => limits[one] !== Infinity))
          yield {
            kind,
            name,
            limit,
            max: limits[limit],
            used: Math.round(used[limit] ?? 0),
            refused: refused.get(limit) ?? 0,
            isDefault: own[limit] === undefined,
          };
      }
    }
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_quota_refused_total',
        help: 'Requests refused by a quota. The label quota is its name, or * for a default quota.',
        kind: 'counter',
        labels: ['kind', 'quota', 'limit'],
        read: () => {
          for (const [key, { labels }] of this.#refusals)
            if (!this.table[labels['kind'] as Tenant['kind']].quotas.has(labels['quota']!))
              this.#refusals.delete(key);
          return [...this.#refusals.values()];
        },
      },
      {
        name: 'raftmq_quota_delayed_polls_total',
        help: 'Receives and pulls that had to wait because a consume rate was exhausted.',
        kind: 'counter',
        read: () => this.#delayedPolls,
      },
      {
        name: 'raftmq_quota_paused_reads_total',
        help: 'Times that the broker paused reading from a connection that kept exceeding a quota.',
        kind: 'counter',
        read: () => this.#throttle.pauses,
      },
      this.writes.metric(),
    ];
  }

  /**
   * The tenants of a request, the user first. The result is valid until the next call.
   * @param name the full name of a topic or consumer group, which includes its namespace
   */
  #tenantsOf(user: string, name: string | null, isTopicUsed = true): readonly Tenant[] {
    const { table } = this;
    const found = this.#found;
    let count = 0;
    const ofUser = table.user.find(user);
    if (ofUser !== null) found[count++] = ofUser;
    if (name !== null) {
      const namespace = table.namespace.quotas.size > 0 ? splitFullName(name).namespace : '';
      const ofNamespace = namespace === '' ? null : table.namespace.find(namespace);
      if (ofNamespace !== null) found[count++] = ofNamespace;
      const ofTopic = isTopicUsed ? table.topic.find(name) : null;
      if (ofTopic !== null) found[count++] = ofTopic;
    }
    found.length = count;
    return found;
  }

  /** A lane also counts toward the rate of its group, because they usually share what it protects. */
  #tenantsOfPoll(
    caller: Caller,
    { topic, group }: Pick<Poll, 'topic' | 'group'>,
  ): readonly Tenant[] {
    this.#tenantsOf(userOf(caller), topic);
    for (const name of [group, this.#options.lanes.definitions.get(group)?.group]) {
      const tenant =
        name === undefined || name === TOOLS_GROUP ? null : this.table.group.find(name);
      if (tenant !== null) this.#found.push(tenant);
    }
    return this.#found;
  }

  async #wait(caller: Caller, delayMs: number): Promise<void> {
    const user = shareUserOf(caller);
    this.userShares.check(user);
    this.#waiting++;
    this.userShares.add(user, 1);
    await this.#throttle.sleep(delayMs);
    this.#waiting--;
    this.userShares.add(user, -1);
  }

  #refuse(caller: Caller, tenant: Tenant, limit: QuotaLimit): QuotaExceeded {
    const error = tenant.exceeded(limit);
    const { kind, quota } = error;
    tenant.refused.set(limit, (tenant.refused.get(limit) ?? 0) + 1);
    const key = `${kind}/${limit}/${quota}`;
    const sample = this.#refusals.get(key);
    if (sample === undefined) this.#refusals.set(key, { labels: { kind, quota, limit }, value: 1 });
    else sample.value++;
    this.#options.audit?.refused(caller, {
      user: userOf(caller),
      isKnownUser: true,
      reason: 'quota',
      resource: error.resource,
      action: limit,
      isEnforced: true,
      error,
      remedy: () => error.remedy,
    });
    return error;
  }
}

function waitMsOf({ messages, bytes }: Rate, nowMs: number): number {
  return Math.max(messages.waitMs(nowMs), bytes.waitMs(nowMs));
}

/** All anonymous clients are one user, whose name is ''. */
function userOf(caller: Caller): string {
  return caller.userName ?? '';
}

/** null if another replica forwarded the request. */
function connectionOf(caller: Caller): ClientConnection | null {
  return caller.isBroker ? null : caller.connection;
}
