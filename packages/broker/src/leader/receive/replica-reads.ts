import { MqError } from '@raftmq/base';
import { retryTopic, TOOLS_GROUP } from '@raftmq/protocol';
import {
  notAllowed,
  READABLE,
  type GroupQueue,
  type OffsetQuery,
  type PullRequest,
  type PullResult,
} from '../../messaging.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { groupGone } from '../metadata/group-behavior.js';
import { type SlaveOffset } from '../offsets/client-managed-offsets.js';
import { type GroupOffsets } from '../offsets/group-offsets.js';
import { type Puller } from './puller.js';
import { UNRESTRICTED, type ReadRules } from './read-rules.js';
import { type LeaderContext } from '../common/context.js';

export interface ReplicaReadsOptions extends LeaderContext {
  readonly consumeQueues: Pick<ReadableQueues, 'maxOffset'>;
  readonly groupOffsets: GroupOffsets;
  readonly rules: ReadRules;
  /** Serves in any role, and allows unknown groups. */
  readonly puller: Puller;
}

interface ReplicaRead extends PullResult {
  /** The epoch of the topic that was read. */
  readonly topicEpoch: number;
}

const OFFSETS_MAX = 100_000;

/**
 * Reads that a follower or slave serves from its own state, which has only committed entries. It
 * cannot write to the log, so offsets that consumers commit stay in memory until a master takes
 * them. If they are lost, consumers get messages again.
 */
export class ReplicaReads {
  readonly #options: ReplicaReadsOptions;
  readonly #offsets = new Map<string, SlaveOffset>();
  /** The replicated offsets from which consumers have pulled while there was no master. */
  readonly #pulledFrom = new Map<string, number>();

  constructor(options: ReplicaReadsOptions) {
    this.#options = options;
  }

  /** The number of offsets that wait for a master. */
  get pendingCount(): number {
    return this.#offsets.size;
  }

  /**
   * Reads without long polling.
   * @throws MqError TOPIC_NOT_FOUND, FORBIDDEN, CONSUMER_GROUP_NOT_FOUND
   */
  async pull(request: PullRequest): Promise<ReplicaRead> {
    const { tables, groupOffsets, puller } = this.#options;
    const { config, epoch } = groupOffsets.queueRow(request.topic, request.queueId);
    if ((config.permission & READABLE) === 0) throw notAllowed(request.topic, 'readable');
    this.#checkGroup(request.group);
    const order = tables.groups.get(request.group)?.config.fifo ? { isOrdered: true as const } : {};
    const result = await puller.pull({ ...request, ...order }, 0);
    return { ...result, topicEpoch: epoch };
  }

  /**
   * Like {@link pull}, for a pull that the leader then checks.
   * @returns null if a rule restricts it here. The leader, whose state is newer, may decide otherwise.
   */
  async readForLeader(given: PullRequest): Promise<ReplicaRead | null> {
    const request = { ...given, member: undefined };
    const reader = { kind: 'pull', request, nextOffset: request.offset } as const;
    const access = this.#options.rules.decide(reader, request.queueId);
    return access === UNRESTRICTED ? this.pull(request) : null;
  }

  /** @throws MqError as {@link pull} */
  queryOffset(topic: string, queueId: number, query: OffsetQuery): Promise<number> {
    return this.#options.groupOffsets.query(topic, queueId, query);
  }

  /**
   * The offset at which a consumer starts. Without a committed offset, that is the start of the
   * queue wherever the master might not let the client skip to its end.
   * @returns null if the client chooses
   */
  start(queue: GroupQueue): number | null {
    const { tables } = this.#options;
    const { group, topic, queueId } = queue;
    const committed = this.committed(queue);
    if (committed !== null) return committed;
    const row = tables.groups.get(group);
    const readsAll =
      topic === retryTopic(group) ||
      row?.deliveries.has(topic) === true ||
      row?.config.consumeFrom?.kind === 'timestamp';
    return readsAll ? this.#startOffset(topic, queueId) : null;
  }

  /** The group's offset, including a commit that waits for a master; null if it has none. */
  committed(queue: GroupQueue): number | null {
    const { groupOffsets } = this.#options;
    const { epoch } = groupOffsets.queueRow(queue.topic, queue.queueId);
    const replicated = groupOffsets.committed(queue);
    const own = this.#offsets.get(keyOf(queue));
    return own?.topicEpoch === epoch && own.baseOffset === (replicated ?? -1)
      ? own.offset
      : replicated;
  }

  /**
   * Keeps a commit in memory. An offset never goes back, nor beyond this replica's messages.
   * @throws MqError TOO_MANY_REQUESTS at the limit, and as {@link pull}
   */
  commit(queue: GroupQueue, given: number): void {
    const { groupOffsets, consumeQueues } = this.#options;
    const { group, topic, queueId } = queue;
    const committed = this.committed(queue);
    this.#checkGroup(group);
    const offset = Math.min(given, consumeQueues.maxOffset(topic, queueId));
    if (offset <= (committed ?? -1)) return;
    if (this.#offsets.size >= OFFSETS_MAX && !this.#offsets.has(keyOf(queue)))
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `this slave already keeps ${OFFSETS_MAX} offsets for its master; start the master, or promote the slave`,
      );
    const baseOffset = groupOffsets.committed(queue) ?? -1;
    const topicEpoch = groupOffsets.queueRow(topic, queueId).epoch;
    this.#offsets.set(keyOf(queue), { group, topic, queueId, offset, baseOffset, topicEpoch });
  }

  /** Records a pull that was served without a master. */
  notePull(request: PullRequest): void {
    const committed = this.#options.groupOffsets.committed(request);
    if (request.offset > (committed ?? 0)) return;
    if (this.#pulledFrom.size >= OFFSETS_MAX) this.#pulledFrom.clear();
    this.#pulledFrom.set(keyOf(request), committed ?? -1);
  }

  /**
   * Whether this slave has served all the messages that a commit covers. A consumer may have sent
   * any other message back to the old master, and that retry may be lost.
   */
  survivesPromotion(commit: SlaveOffset): boolean {
    return this.#pulledFrom.get(keyOf(commit)) === commit.baseOffset;
  }

  /** Hands up to `countMax` waiting offsets to `store`, and forgets them if it returns true. */
  async handOver(
    countMax: number,
    store: (offsets: readonly SlaveOffset[]) => Promise<boolean>,
  ): Promise<void> {
    const offsets = [...this.#offsets.values()].slice(0, countMax);
    if (!(await store(offsets))) return;
    for (const one of offsets)
      if (this.#offsets.get(keyOf(one)) === one) this.#offsets.delete(keyOf(one));
  }

  /** The first offset that is not purged. */
  #startOffset(topic: string, queueId: number): number {
    return this.#options.groupOffsets.queueRow(topic, queueId).queues[queueId]?.startOffset ?? 0;
  }

  #checkGroup(group: string): void {
    const { tables, settings } = this.#options;
    if (!settings.autoCreateGroup && !tables.groups.has(group) && group !== TOOLS_GROUP)
      throw groupGone(group);
  }
}

function keyOf({ group, topic, queueId }: GroupQueue): string {
  return `${group}\n${topic}\n${queueId}`;
}
