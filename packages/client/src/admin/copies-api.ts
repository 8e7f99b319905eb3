import {
  checkedRecords,
  decodeOrigin,
  type BrokerGroupState,
  type CopyOrigin,
} from '@raftmq/protocol';
import {
  type AdminCalls,
  type CheckedMethod,
  type AdminRequest,
  type AdminResponse,
  CHANGE_TIMEOUT_MS,
} from './admin-calls.js';
import {
  type AppendRecordsOptions,
  type BrokerGroupQueues,
  type CopyProgress,
  type PendingTimer,
  type QueueOffset,
  type ReadRecordsOptions,
  type RecordPage,
  type TimerName,
} from './copies-model.js';
import { type BrokerGroupInfo } from './model.js';
import { topicFromProto } from './topics-api.js';
import { leaderFirst } from './replica-view.js';

const TIMERS_PER_CALL = 1_024;
const ORIGIN_SIZE_BYTES = 8;

/**
 * Reads and appends messages exactly as they are stored, for tools that copy topics. Available as
 * `AdminClient.copies`. Unlike the other APIs, it keeps the brokers' addresses until a call fails.
 */
export class CopiesApi {
  readonly #calls: AdminCalls;
  #known: Promise<readonly BrokerGroupInfo[]> | null = null;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Describes all topics, or one, on every broker group of the cluster. The result reflects every
   * change that was acknowledged before the call.
   * @param options set `confirmed` for the target of a copy: a `SYNC_MASTER` then refuses with
   * `PRECONDITION_FAILED` unless its slave has everything in the result
   * @throws MqError if no broker group responds, or one refuses the request
   */
  async describe(
    options: {
      readonly topic?: string;
      readonly withOffsets?: boolean;
      readonly confirmed?: boolean;
      /** Needs `topic`. */
      readonly withPullers?: boolean;
    } = {},
  ): Promise<readonly BrokerGroupQueues[]> {
    const known = await this.#brokerGroups();
    const gathered = await this.#calls
      .gather('DescribeQueues', options, { groups: known, timeoutMs: CHANGE_TIMEOUT_MS })
      .catch((error: unknown) => {
        this.#known = null;
        throw error;
      });
    if (gathered.missing.length > 0) this.#known = null;
    const responses = new Map(gathered.responses.map((one) => [one.brokerGroup, one.response]));
    const states = new Map(known.map(({ name }) => [name, 'active']));
    for (const { brokerGroups } of responses.values())
      for (const { name, state } of brokerGroups) states.set(name, state);
    return [...states.keys()].sort().map((brokerGroup) => {
      const response = responses.get(brokerGroup);
      const own = response?.brokerGroups.find(({ name }) => name === brokerGroup);
      const state = (own?.state ?? states.get(brokerGroup)!) as BrokerGroupState;
      if (response === undefined && state !== 'left') this.#known = null;
      const group = known.find(({ name }) => name === brokerGroup);
      return {
        brokerGroup,
        state,
        isDown: response === undefined,
        addresses: group === undefined ? [] : leaderFirst(group),
        topics: (response?.topics ?? []).map(({ topic, cursors, ...rest }) => ({
          ...rest,
          copies: cursors,
          topic: topicFromProto(topic!),
        })),
        groupCreatedIndexes: new Map(response?.groups.map((one) => [one.name, one.createdIndex])),
      };
    });
  }

  /**
   * Reads a queue of any topic, whatever its permission. Expired messages are included.
   * @throws MqError `TOPIC_NOT_FOUND`, or `BAD_REQUEST` if the queue does not exist or a record is invalid
   */
  async read({ brokerGroup, maxCount, ...queue }: ReadRecordsOptions): Promise<RecordPage> {
    const page = await this.#call(brokerGroup, 'ReadRecords', { ...queue, countMax: maxCount });
    const records = checkedRecords(page.records);
    const { generation, minOffset, maxOffset, fromOffset, previousPosition } = page;
    return { generation, minOffset, maxOffset, fromOffset, previousPosition, records };
  }

  /** As {@link read}, but returns only the origin of each message: null if it is not a copy. */
  async readOrigins({ brokerGroup, maxCount, ...queue }: ReadRecordsOptions): Promise<{
    readonly fromOffset: number;
    readonly origins: readonly (CopyOrigin | null)[];
  }> {
    const request = { ...queue, countMax: maxCount, originsOnly: true };
    const { fromOffset, records } = await this.#call(brokerGroup, 'ReadRecords', request);
    const origins = Array.from({ length: records.length / ORIGIN_SIZE_BYTES }, (_, i) =>
      decodeOrigin(records.subarray(i * ORIGIN_SIZE_BYTES)),
    );
    return { fromOffset, origins };
  }

  /**
   * Stores copies of records and advances their progress record in one log entry. `version` is the
   * current version of that record, or 0 to create it. After any failure, read the progress with
   * {@link describe}: repeating an append never stores its records twice.
   * @returns the progress after the append
   * @throws MqError `PRECONDITION_FAILED` if the progress or the topic is not as expected,
   *   `BAD_REQUEST` for an invalid record, `TOPIC_NOT_FOUND`, `DISK_FULL`
   */
  async append({ brokerGroup, ...request }: AppendRecordsOptions): Promise<CopyProgress> {
    return (await this.#call(brokerGroup, 'AppendRecords', request)).cursor!;
  }

  /**
   * Lists the delayed messages and retries that are not due yet, by delivery time. The list has
   * every timer with an id up to `lastId` that is pending throughout the call, and no later timer.
   */
  async listTimers(options: {
    readonly brokerGroup: string;
    readonly topic?: string;
  }): Promise<{ readonly lastId: number; readonly timers: readonly PendingTimer[] }> {
    const { brokerGroup, topic } = options;
    const timers: PendingTimer[] = [];
    let lastId = Infinity;
    for (let from: TimerName | null = { dueMs: 0, id: 0 }; from !== null;) {
      const page: AdminResponse<'ListTimers'> = await this.#call(brokerGroup, 'ListTimers', {
        topic,
        from,
      });
      lastId = Math.min(lastId, page.lastId);
      for (const timer of page.timers)
        if (timer.id <= lastId) timers.push({ ...timer, origin: decodeOrigin(timer.origin) });
      from = page.next;
    }
    return { lastId, timers };
  }

  /**
   * Reads the messages of timers in pages, in the given order. Ended timers are left out. Each `dueMs`
   * is the delivery time, which includes {@link PendingTimer.clockOffsetMs}.
   */
  async *readTimers(
    brokerGroup: string,
    names: readonly TimerName[],
  ): AsyncIterable<readonly (TimerName & { readonly record: Buffer })[]> {
    for (let at = 0; at < names.length;) {
      const page = await this.#call(brokerGroup, 'ReadTimers', { timers: pageOf(names, at) });
      at += page.count;
      yield page.timers;
    }
  }

  /** Cancels timers that {@link append} stored. Other timers and ended timers are skipped. */
  async recallTimers(brokerGroup: string, names: readonly TimerName[]): Promise<void> {
    for (let at = 0; at < names.length; at += TIMERS_PER_CALL)
      await this.#call(brokerGroup, 'RecallCopiedTimers', { timers: pageOf(names, at) });
  }

  /**
   * Commits offsets of a consumer group. An offset never moves back.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`, `TOPIC_NOT_FOUND`, `ILLEGAL_OFFSET` beyond the end
   *   of a queue, or `PRECONDITION_FAILED` if the topic has another generation
   */
  async advanceOffsets(options: {
    readonly brokerGroup: string;
    readonly consumerGroup: string;
    readonly topic: string;
    readonly generation: string;
    readonly offsets: readonly QueueOffset[];
  }): Promise<void> {
    const { brokerGroup, consumerGroup: group, ...request } = options;
    await this.#call(brokerGroup, 'AdvanceOffsets', { group, ...request });
  }

  async #brokerGroups(): Promise<readonly BrokerGroupInfo[]> {
    try {
      return await (this.#known ??= this.#calls.brokerGroups());
    } catch (error) {
      this.#known = null;
      throw error;
    }
  }

  async #call<M extends CheckedMethod>(
    brokerGroup: string,
    method: M,
    request: AdminRequest<M>,
  ): Promise<AdminResponse<M>> {
    try {
      const group = (await this.#brokerGroups()).find(({ name }) => name === brokerGroup);
      return await this.#calls.call(group ?? brokerGroup, method, request);
    } catch (error) {
      this.#known = null;
      throw error;
    }
  }
}

function pageOf(names: readonly TimerName[], at: number): TimerName[] {
  return names.slice(at, at + TIMERS_PER_CALL).map(({ dueMs, id }) => ({ dueMs, id }));
}
