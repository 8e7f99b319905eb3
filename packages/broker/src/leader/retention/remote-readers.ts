import { Slicer, type Steps, type SchedulingClock } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';
import { type peerProto } from '@raftmq/rpc';
import { RETURN_MS } from '../consumers/timings.js';
import { brokerGroupStateIn } from '../placement/placement-records.js';
import { type ReplicaAddress } from '../../messaging.js';
import { type TopicsAndGroups } from '../metadata/topics-and-groups.js';
import { type Tables } from '../../state/tables/tables.js';

interface RemoteReadersOptions {
  readonly tables: Tables;
  readonly metadata: Pick<TopicsAndGroups, 'brokerGroups'>;
  readonly cursors: { uncommitted(): Iterable<peerProto.PullPosition | undefined> };
  /** Calls `ListPullPositions`, at any replica that leads if the id is null. Resolves with null if that fails. */
  readonly askLeader: (
    nodeId: number | null,
  ) => Promise<peerProto.ListPullPositionsResponse | null>;
  /** Calls `ListReaders`. Resolves with null if that fails. */
  readonly askReaders: (replica: ReplicaAddress) => Promise<peerProto.ListReadersResponse | null>;
  readonly role: () => Pick<RoleStatus, 'role' | 'term' | 'leaderId' | 'writable'>;
  readonly clock: SchedulingClock;
}

const GROUP_CALL_INTERVAL_MS = 5_000;

/**
 * The consumers that disk retention waits for although the replicated state does not show them:
 * those that pull from the leader without committing, and the consumer groups that have read a
 * topic only at another broker group (ADR 0050).
 */
export class RemoteReaders {
  readonly #options: RemoteReadersOptions;
  /** By the leader's term, because a new leader does not know the consumers of the last one yet. */
  readonly #pulling = new Map<number, peerProto.ListPullPositionsResponse & { atMs: number }>();
  /** By broker group; null if its leader did not respond to the last call. */
  #readers = new Map<string, readonly peerProto.GroupTopics[] | null>();
  #groupsAskedAtMs = -Infinity;

  constructor(options: RemoteReadersOptions) {
    this.#options = options;
  }

  /** The other broker groups whose readers the last refresh could not learn. */
  get unreachable(): string[] {
    const names = [...this.#readers].flatMap(([name, readers]) => (readers === null ? name : []));
    return names.sort();
  }

  /**
   * Asks the other broker groups, unless it has just done so. The leader is always asked, because
   * its positions are needed after it has failed. Never rejects.
   */
  async refresh(withBrokerGroups: boolean): Promise<void> {
    await Promise.all([this.#askLeader(), withBrokerGroups ? this.#askBrokerGroups() : null]);
  }

  /** The offsets from which these consumers need the queues of this broker group. */
  *positions(): Iterable<peerProto.PullPosition | undefined> {
    const { tables, cursors } = this.#options;
    yield* cursors.uncommitted();
    for (const { positions } of this.#pulling.values()) yield* positions;
    for (const { group, topics } of [...this.#readers.values()].flatMap((one) => one ?? [])) {
      for (const topic of topics) {
        // A deleted group holds nothing, and the state shows a group that has read here.
        if (tables.groups.get(group)?.deliveries.has(topic) !== false) continue;
        for (const queueId of tables.topics.get(topic)?.queues.keys() ?? [])
          yield { group, topic, queueId, offset: 0 };
      }
    }
  }

  /** The response to `ListPullPositions`. */
  async ownPositions(): Promise<peerProto.ListPullPositionsResponse> {
    const { cursors, role, clock } = this.#options;
    const { term } = role();
    const leads = (): boolean => role().role === 'leader' && role().term === term;
    if (!leads()) return { term: 0, positions: [] };
    const positions: peerProto.PullPosition[] = [];
    await new Slicer(clock).each(cursors.uncommitted(), (one) => one && positions.push(one));
    // The end of the term has cleared the cursors, so the list would be incomplete.
    return leads() ? { term, positions } : { term: 0, positions: [] };
  }

  /** The response to `ListReaders`. */
  async ownReaders(): Promise<peerProto.ListReadersResponse> {
    const { tables, role } = this.#options;
    if (!role().writable) return { readers: [], isLeader: false };
    return {
      readers: await new Slicer(this.#options.clock).run(listReaders(tables)),
      isLeader: true,
    };
  }

  async #askLeader(): Promise<void> {
    const { askLeader, clock } = this.#options;
    const { role, leaderId } = this.#options.role();
    const response = await (role === 'leader' ? this.ownPositions() : askLeader(leaderId));
    const atMs = clock.monotonicMs();
    if (response !== null && response.term > 0)
      this.#pulling.set(response.term, { ...response, atMs });
    // Without a leader, the consumers cannot report again, so their positions do not expire.
    else for (const known of this.#pulling.values()) known.atMs = atMs;
    for (const [term, known] of this.#pulling)
      if (atMs - known.atMs > RETURN_MS) this.#pulling.delete(term);
  }

  async #askBrokerGroups(): Promise<void> {
    const { tables, metadata, askReaders, clock } = this.#options;
    if (clock.monotonicMs() - this.#groupsAskedAtMs < GROUP_CALL_INTERVAL_MS) return;
    const others = metadata
      .brokerGroups()
      .filter(({ name }) => name !== tables.metadata.brokerGroup)
      .filter(({ name }) => brokerGroupStateIn(tables.metadata, name) !== 'left');
    const asked = others.map(async ({ name, replicas }) => {
      const responses = await Promise.all(replicas.map(askReaders));
      const lists = responses.flatMap((one) => (one?.isLeader === true ? [one.readers] : []));
      return [name, lists.length === 0 ? null : lists.flat()] as const;
    });
    this.#readers = new Map(await Promise.all(asked));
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
