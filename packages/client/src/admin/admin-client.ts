import { MqError } from '@raftmq/base';
import { parseTopicType } from '@raftmq/protocol';
import { callFailure, isTransportFailure } from '../status-error.js';
import {
  AdminCalls,
  type AdminClientOptions,
  CHANGE_TIMEOUT_MS,
  checkResult,
  resultError,
} from './admin-calls.js';
import { ReplicaCopy } from './copy-admin.js';
import {
  MemberAdmin,
  type MemberChoice,
  type MemberStack,
  type VerifiedMessage,
  type VerifyMessageInput,
} from './member-admin.js';
import { OperationsAdmin } from './operations-admin.js';
import { MessageAdmin } from './message-admin.js';
import {
  type FoundMessages,
  type ListMessagesInput,
  type MessageTrace,
  type QueryMessagesInput,
} from './message-model.js';
import {
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type DeadLetterInfo,
  type GroupInfo,
  type RaftGroupStatus,
  type ReplicaUse,
  type ResendOutcome,
  type ResetQueue,
  type ResetTarget,
  type TopicInfo,
  type TopicStatus,
  type TransactionInfo,
} from './model.js';
import { GroupMove } from './move-admin.js';
import { changeReplicas, type ReplicaChange } from './replica-admin.js';
import { bestInformed, leaderFirst, summarize } from './replica-view.js';
import {
  groupFromWire,
  groupToWire,
  type WireListDeadLetters,
  type WireListGroups,
  type WireListTopics,
  type WireRaftStatus,
  type WireResendDeadLetters,
  type WireResetOffset,
  type WireResumed,
  type WireTransactions,
} from './wire.js';

/** What a reset is about. */
export interface ResetRequest {
  readonly group: string;
  readonly topic: string;
  readonly target: ResetTarget;
  /** One queue; left out: all of the topic. */
  readonly queueId?: number;
  /** One broker group; left out: all that have the topic. */
  readonly brokerGroup?: string;
  /** Only says what would be done. */
  readonly dryRun?: boolean;
}

const resetTargets = { beginning: 0, end: 1, timestamp: 2, offset: 3 } as const;
/** Dead letters of one call. */
const LETTERS_PER_PAGE = 256;
const RESENDS_PER_CALL = 64;

/** Queries may read much of the log. */
const QUERY_TIMEOUT_MS = 10_000;

/**
 * Administration of a whole cluster: what is said once here is done at every broker group. Close it at the end.
 */
export class AdminClient {
  readonly operations: OperationsAdmin;
  readonly #calls: AdminCalls;
  readonly #messages: MessageAdmin;
  readonly #members: MemberAdmin;

  /** @throws MqError CONFIG_INVALID when neither NameServers nor endpoints are given, or one cannot be read */
  constructor(options: AdminClientOptions) {
    this.#calls = new AdminCalls(options);
    this.#members = new MemberAdmin(this.#calls);
    this.operations = new OperationsAdmin(this.#calls);
    this.#messages = new MessageAdmin((method, request, absent, brokerGroup) =>
      this.#calls.askAll(method, request, absent, brokerGroup, QUERY_TIMEOUT_MS),
    );
  }

  close(): void {
    this.#calls.close();
  }

  /**
   * All broker groups, ordered by name.
   * @throws MqError HA_NOT_AVAILABLE when nobody answers, PRECONDITION_FAILED when no group is known
   */
  groups(): Promise<readonly GroupInfo[]> {
    return this.#calls.groups();
  }

  /** The same, and those that are down. */
  knownGroups(): Promise<readonly GroupInfo[]> {
    return this.#calls.knownGroups();
  }

  /** Lets a broker group join the cluster, or retire. */
  moveOf(brokerGroup: string): GroupMove {
    return new GroupMove(this.#calls, brokerGroup);
  }

  /** A broker group that is gone for good is no longer expected. @throws MqError BAD_REQUEST when it is not known */
  async forgetGroup(name: string): Promise<void> {
    const [first] = await this.groups();
    await this.#calls.change('ForgetBrokerGroup', { name }, first!.group);
  }

  /**
   * Creates a topic at every broker group, or at one, or changes it.
   * @param createOnly fail when it exists with other settings
   */
  async putTopic(topic: TopicInfo, createOnly: boolean, brokerGroup?: string): Promise<void> {
    const here = brokerGroup !== undefined && brokerGroup !== '';
    await this.#calls.change('PutTopic', { topic, createOnly, here }, brokerGroup);
  }

  /** Deletes a topic and its messages everywhere. @throws MqError TOPIC_NOT_FOUND when no group has it */
  async deleteTopic(name: string): Promise<void> {
    await this.#calls.change('DeleteTopic', { name }, undefined, 'TOPIC_NOT_FOUND');
  }

  /** All topics, one entry per topic and broker group. @param name one topic; '' = all */
  async topics(name = ''): Promise<readonly TopicStatus[]> {
    const perGroup = await this.#calls.askAll<WireListTopics>(
      'ListTopics',
      { name },
      'TOPIC_NOT_FOUND',
    );
    return perGroup.flatMap(({ group, response }) =>
      response.topics.map((entry) => ({
        brokerGroup: group,
        topic: { ...entry.topic, type: parseTopicType(entry.topic.type) ?? 'NORMAL' },
        queues: [...entry.queues].sort((a, b) => a.queueId - b.queueId),
      })),
    );
  }

  /** Creates a consumer group at every broker group, or changes it. */
  async putGroup(group: ConsumerGroupInfo, createOnly: boolean): Promise<void> {
    await this.#calls.change('PutGroup', { group: groupToWire(group), createOnly });
  }

  /**
   * Deletes a consumer group and its progress.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND when nobody has it, PRECONDITION_FAILED while members are connected
   */
  async deleteGroup(name: string): Promise<void> {
    // A broker group without members must not delete what another one refuses to.
    for (const dryRun of [true, false]) {
      const request = { name, dryRun };
      await this.#calls.change('DeleteGroup', request, undefined, 'CONSUMER_GROUP_NOT_FOUND');
    }
  }

  /** All consumer groups, one entry per group and broker group. @param name one group; '' = all */
  async consumerGroups(name = ''): Promise<readonly ConsumerGroupStatus[]> {
    const perGroup = await this.#calls.askAll<WireListGroups>(
      'ListGroups',
      { name },
      'CONSUMER_GROUP_NOT_FOUND',
    );
    return perGroup.flatMap(({ group, response }) =>
      response.groups.map((entry) => ({
        brokerGroup: group,
        group: groupFromWire(entry.group),
        progress: [...entry.progress].sort(
          (a, b) => a.topic.localeCompare(b.topic) || a.queueId - b.queueId,
        ),
        conflicts: entry.conflicts,
      })),
    );
  }

  /**
   * What is known of a transaction, open or over.
   * @throws MqError INVALID_TRANSACTION_ID when no broker group knows it
   */
  async transaction(transactionId: string): Promise<readonly TransactionInfo[]> {
    const found = await this.#transactions('GetTransaction', { transactionId });
    if (found.length > 0) return found;
    throw new MqError(
      'INVALID_TRANSACTION_ID',
      `no transaction ${JSON.stringify(transactionId)} is known; outcomes are kept for a while only (broker setting transactionOutcomeMs)`,
    );
  }

  /** Transactions without a decision, oldest first; at most `countMax` of each broker group. */
  transactions(
    filter: { readonly topic?: string; readonly state?: 'pending' | 'parked' } = {},
    countMax = 100,
  ): Promise<readonly TransactionInfo[]> {
    const { topic = '', state = '' } = filter;
    return this.#transactions('ListTransactions', { topic, state, countMax });
  }

  /**
   * Lets brokers ask producers again about parked transactions: one, those of a topic, or all.
   * @returns how many
   */
  async resumeTransactions(filter: {
    readonly topic?: string;
    readonly transactionId?: string;
  }): Promise<number> {
    const { topic = '', transactionId = '' } = filter;
    const responses = await this.#calls.askAll<WireResumed>(
      'ResumeTransactions',
      { topic, transactionId },
      'INVALID_TRANSACTION_ID',
    );
    return responses.reduce((sum, { response }) => sum + response.count, 0);
  }

  async #transactions(method: string, request: object): Promise<readonly TransactionInfo[]> {
    const perGroup = await this.#calls.askAll<WireTransactions>(
      method,
      request,
      'INVALID_TRANSACTION_ID',
    );
    const found = perGroup.flatMap(({ group, response }) =>
      response.transactions.map((entry) => ({
        brokerGroup: group,
        ...entry,
        nextCheckAtMs: entry.nextCheckAtMs === 0 ? null : entry.nextCheckAtMs,
        parkedAtMs: entry.parkedAtMs === 0 ? null : entry.parkedAtMs,
        decidedAtMs: entry.decidedAtMs === 0 ? null : entry.decidedAtMs,
      })),
    );
    return found.sort((a, b) => a.storedAtMs - b.storedAtMs);
  }

  /**
   * Puts a consumer group somewhere else in a topic, also back. Members that run go on from there; what they hold is
   * handed out again, and their receipt handles are void.
   * @returns one entry per broker group and queue
   * @throws MqError CONSUMER_GROUP_NOT_FOUND or TOPIC_NOT_FOUND when no broker group knows both, ILLEGAL_OFFSET
   */
  async resetOffset(request: ResetRequest): Promise<readonly ResetQueue[]> {
    const { group, topic, target, queueId = -1, brokerGroup, dryRun = false } = request;
    const value =
      target.kind === 'timestamp'
        ? target.timestampMs
        : target.kind === 'offset'
          ? target.offset
          : 0;
    const wire = { group, topic, queueId, target: resetTargets[target.kind], value, dryRun };
    const brokers = await this.#calls.selected(brokerGroup);
    const done: ResetQueue[] = [];
    let absent: MqError | null = null;
    for (const broker of brokers) {
      const response = await this.#calls.unary<WireResetOffset>(
        leaderFirst(broker),
        'ResetOffset',
        wire,
        CHANGE_TIMEOUT_MS,
      );
      const failure = resultError(response.result);
      // A group reads a topic of several broker groups at those it has polled, and exists nowhere else.
      if (failure?.code === 'CONSUMER_GROUP_NOT_FOUND' || failure?.code === 'TOPIC_NOT_FOUND') {
        absent = failure;
        continue;
      }
      if (failure !== null) throw failure;
      for (const queue of response.queues) done.push({ brokerGroup: broker.group, ...queue });
    }
    if (done.length === 0 && absent !== null) throw absent;
    return done;
  }

  /**
   * The dead letters of a consumer group, broker group by broker group, oldest first, page by page as they are read.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND when no broker group knows it
   */
  async *deadLetters(group: string, brokerGroup?: string): AsyncIterable<DeadLetterInfo> {
    const brokers = await this.#calls.selected(brokerGroup);
    let absent: MqError | null = null;
    let found = false;
    for (const broker of brokers) {
      let fromOffset = 0;
      for (;;) {
        const response = await this.#calls.unary<WireListDeadLetters>(
          leaderFirst(broker),
          'ListDeadLetters',
          { group, fromOffset, countMax: LETTERS_PER_PAGE },
        );
        const failure = resultError(response.result);
        if (failure?.code === 'CONSUMER_GROUP_NOT_FOUND') {
          absent = failure;
          break;
        }
        if (failure !== null) throw failure;
        found = true;
        for (const letter of response.letters) yield { brokerGroup: broker.group, ...letter };
        fromOffset = response.nextOffset;
        if (fromOffset >= response.endOffset) break;
      }
    }
    if (!found && absent !== null) throw absent;
  }

  /**
   * Sends dead letters again, each to the topic that it came from. One that was sent before is not sent again.
   * @param offsets in the group's dead-letter queue on that broker group
   * @returns one outcome per offset, in order
   */
  async resendDeadLetters(
    brokerGroup: string,
    group: string,
    offsets: readonly number[],
  ): Promise<readonly ResendOutcome[]> {
    const [broker] = await this.#calls.selected(brokerGroup);
    const outcomes: ResendOutcome[] = [];
    for (let at = 0; at < offsets.length; at += RESENDS_PER_CALL) {
      const response = await this.#calls.unary<WireResendDeadLetters>(
        leaderFirst(broker!),
        'ResendDeadLetters',
        { group, offsets: offsets.slice(at, at + RESENDS_PER_CALL) },
        CHANGE_TIMEOUT_MS,
      );
      checkResult(response.result);
      for (const { queueOffset, code, message, sent } of response.outcomes)
        outcomes.push({ queueOffset, error: resultError({ code, message }), sent });
    }
    return outcomes;
  }

  /** Raft's view of every replica that is known or configured; replicas that do not answer are `up: false`. */
  async raftStatus(): Promise<readonly RaftGroupStatus[]> {
    return Promise.all((await this.knownGroups()).map((group) => this.#raftStatusOf(group)));
  }

  /**
   * Watches the processes of all replicas that answer, for up to 10 s. They wake up each millisecond meanwhile: it is meant
   * for benchmarks.
   */
  async measure(durationMs: number): Promise<readonly ReplicaUse[]> {
    const uses = (await this.groups()).flatMap(({ replicas }) =>
      replicas.map(async ({ grpcAddress }) => {
        try {
          const { group: brokerGroup, ...use } = await this.#calls.unaryAt<
            Omit<ReplicaUse, 'brokerGroup'> & { readonly group: string }
          >(grpcAddress, 'MeasureProcess', { durationMs }, durationMs + CHANGE_TIMEOUT_MS);
          return [{ brokerGroup, ...use }];
        } catch (error) {
          if (isTransportFailure(error)) return [];
          throw callFailure(error);
        }
      }),
    );
    return (await Promise.all(uses)).flat();
  }

  /**
   * Hands the leadership of a broker group over.
   * @param target node id, or -1 for the most advanced follower
   */
  async transferLeadership(brokerGroup: string, target: number): Promise<void> {
    await this.#calls.change('TransferLeadership', { target }, brokerGroup);
  }

  /**
   * Adds, removes or replaces replicas while their group works, and waits until that is done. May be repeated.
   * @returns ids of the replicas that vote afterwards
   * @throws MqError BAD_REQUEST, PRECONDITION_FAILED: that replica is as before; REQUEST_TIMEOUT: it stands still, and may go on
   */
  changeReplicas(change: ReplicaChange): Promise<readonly number[]> {
    return changeReplicas(this.#calls, change);
  }

  /** Reads what a replica has on its disk, for a backup. @param address where clients reach it */
  copyOf(address: string): ReplicaCopy {
    return new ReplicaCopy(this.#calls, address);
  }

  /**
   * Messages with an id, the client's or RocketMQ's offset message id, oldest first: several when one was sent twice, or
   * copied to a dead-letter queue. None is no failure.
   * @param topic only there; '' = anywhere
   * @param bodySizeMax bytes of each body
   */
  findMessages(messageId: string, topic = '', bodySizeMax = 4_194_304): Promise<FoundMessages> {
    return this.#messages.find(messageId, topic, bodySizeMax);
  }

  /** Messages of a topic with a key, newest first. @throws MqError TOPIC_NOT_FOUND */
  queryMessages(input: QueryMessagesInput): Promise<FoundMessages> {
    return this.#messages.query(input);
  }

  /** Messages of a topic in the order of storing; no consumer is moved. @throws MqError TOPIC_NOT_FOUND */
  listMessages(input: ListMessagesInput): Promise<FoundMessages> {
    return this.#messages.list(input);
  }

  /** What happened to every stored message with this id, oldest first. @throws MqError MESSAGE_NOT_FOUND */
  traceMessage(messageId: string, topic = ''): Promise<readonly MessageTrace[]> {
    return this.#messages.trace(messageId, topic);
  }

  /**
   * Has a member of a consumer group work on a stored message. For the group nothing changes.
   * @throws MqError MESSAGE_NOT_FOUND, PRECONDITION_FAILED without such a member, REQUEST_TIMEOUT, UNSUPPORTED
   */
  verifyMessage(input: VerifyMessageInput): Promise<VerifiedMessage> {
    return this.#members.verify(input);
  }

  /** What a member of a consumer group is doing. @throws MqError as `verifyMessage` */
  memberStack(input: MemberChoice): Promise<MemberStack> {
    return this.#members.stack(input);
  }

  async #raftStatusOf(group: GroupInfo): Promise<RaftGroupStatus> {
    const addresses = new Map(
      group.replicas.map((replica) => [replica.nodeId, replica.grpcAddress]),
    );
    const responses = new Map<number, WireRaftStatus>();
    const ask = async (id: number, address: string): Promise<void> => {
      try {
        const response = await this.#calls.unaryAt<WireRaftStatus>(address, 'GetRaftStatus', {});
        if (response.nodeId === id) responses.set(id, response);
      } catch (error) {
        if (!isTransportFailure(error)) throw callFailure(error);
      }
    };
    await Promise.all([...addresses].map(([id, address]) => ask(id, address)));
    // A replica that is down left the NameServer's list; its peers know it.
    const configured = bestInformed(responses)?.replicas ?? [];
    const missing = new Map(
      configured
        .filter(({ nodeId, grpcAddress }) => !addresses.has(nodeId) && grpcAddress !== '')
        .map(({ nodeId, grpcAddress }) => [nodeId, grpcAddress]),
    );
    await Promise.all([...missing].map(([id, address]) => ask(id, address)));
    const ids = new Set([
      ...addresses.keys(),
      ...missing.keys(),
      ...(bestInformed(responses)?.voters ?? []),
    ]);
    return summarize(
      group,
      [...ids].sort((a, b) => a - b),
      responses,
    );
  }
}
