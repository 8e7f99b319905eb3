import { setImmediate } from 'node:timers/promises';
import { runYielding, type Clock, type Steps } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';
import { type peerProto } from '@raftmq/rpc';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type Metadata } from '../messaging.js';
import { type Tables } from '../state/tables/tables.js';

interface RemoteReadersOptions {
  readonly tables: Tables;
  readonly metadata: Pick<Metadata, 'brokerGroups'>;
  readonly cursors: { uncommitted(): Iterable<peerProto.PullPosition> };
  readonly peers: () => Pick<PeerCalls, 'ask' | 'askAt'>;
  readonly role: () => Pick<RoleStatus, 'role' | 'term' | 'leaderId'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

const LEADER_CALL_INTERVAL_MS = 1_000;
const GROUP_CALL_INTERVAL_MS = 5_000;
const CALL_TIMEOUT_MS = 1_000;
/** After a failover, remoting consumers find the new leader within 30 s by default. */
const POSITIONS_KEPT_MS = 120_000;

/**
 * The consumers that disk retention waits for although the replicated state does not show them:
 * those that pull from the leader without committing, and the consumer groups that have read a
 * topic only at another broker group (ADR 0050).
 */
export class RemoteReaders {
  readonly #options: RemoteReadersOptions;
  /** By the leader's term, because a new leader does not know the consumers of the last one yet. */
  readonly #pulling = new Map<number, peerProto.ListPullPositionsResponse & { atMs: number }>();
  /** By broker group. Its last response stays valid while it is down. */
  readonly #readers = new Map<string, readonly peerProto.GroupTopics[]>();
  #leaderAskedAtMs = -Infinity;
  #groupsAskedAtMs = -Infinity;

  constructor(options: RemoteReadersOptions) {
    this.#options = options;
  }

  /** Asks the other brokers, unless it has just done so. Never rejects. */
  async refresh(): Promise<void> {
    await Promise.all([this.#askLeader(), this.#askBrokerGroups()]);
  }

  /** The offsets from which these consumers need the queues of this broker group. */
  *positions(): Iterable<peerProto.PullPosition> {
    const { tables, cursors } = this.#options;
    yield* cursors.uncommitted();
    for (const { positions } of this.#pulling.values()) yield* positions;
    for (const { group, topics } of [...this.#readers.values()].flat()) {
      for (const topic of topics) {
        // A deleted group holds nothing, and the state shows a group that has read here.
        if (tables.groups.get(group)?.deliveries.has(topic) !== false) continue;
        for (const queueId of tables.topics.get(topic)?.queues.keys() ?? [])
          yield { group, topic, queueId, offset: 0 };
      }
    }
  }

  /** The response to `ListPullPositions`. */
  ownPositions(): peerProto.ListPullPositionsResponse {
    const { role, term } = this.#options.role();
    if (role !== 'leader') return { term: 0, positions: [] };
    return { term, positions: [...this.#options.cursors.uncommitted()] };
  }

  /** The response to `ListReaders`. */
  async ownReaders(): Promise<peerProto.ListReadersResponse> {
    return { readers: await runYielding(listReaders(this.#options.tables), () => setImmediate()) };
  }

  async #askLeader(): Promise<void> {
    const { peers, clock } = this.#options;
    if (clock.monotonicMs() - this.#leaderAskedAtMs < LEADER_CALL_INTERVAL_MS) return;
    const { role, leaderId } = this.#options.role();
    const response =
      role === 'leader' || leaderId === null
        ? this.ownPositions()
        : await peers().ask(leaderId, 'ListPullPositions', {}, CALL_TIMEOUT_MS);
    const atMs = (this.#leaderAskedAtMs = clock.monotonicMs());
    // Without a leader, the consumers cannot report again, so their positions do not expire.
    if (response === null || response.term === 0) {
      if (leaderId === null) for (const known of this.#pulling.values()) known.atMs = atMs;
    } else this.#pulling.set(response.term, { ...response, atMs });
    for (const [term, known] of this.#pulling)
      if (atMs - known.atMs > POSITIONS_KEPT_MS) this.#pulling.delete(term);
  }

  async #askBrokerGroups(): Promise<void> {
    const { tables, metadata, peers, clock } = this.#options;
    if (clock.monotonicMs() - this.#groupsAskedAtMs < GROUP_CALL_INTERVAL_MS) return;
    const others = metadata
      .brokerGroups()
      .filter(({ name }) => name !== tables.metadata.brokerGroup);
    for (const name of this.#readers.keys())
      if (!others.some((other) => other.name === name)) this.#readers.delete(name);
    await Promise.all(
      others.map(async ({ name, replicas }) => {
        // Any one replica may be down or behind.
        const responses = await Promise.all(
          replicas.map((replica) => peers().askAt(replica, 'ListReaders', {}, CALL_TIMEOUT_MS)),
        );
        if (responses.some((one) => one !== null))
          this.#readers.set(
            name,
            responses.flatMap((one) => one?.readers ?? []),
          );
      }),
    );
    this.#groupsAskedAtMs = clock.monotonicMs();
  }
}

/** Omits the subscribers of single lite topics, which need nothing from other broker groups. */
function* listReaders({ groups }: Tables): Steps<peerProto.GroupTopics[]> {
  const readers: peerProto.GroupTopics[] = [];
  for (const [group, { config, deliveries }] of groups) {
    const topics = Array.from(deliveries.topics(), ([topic]) => topic).filter(
      (topic) => deliveries.readsQueues(topic) || config.liteWildcard === true,
    );
    if (topics.length > 0) readers.push({ group, topics });
    yield;
  }
  return readers;
}
