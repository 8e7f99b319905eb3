import { noTopic, parseTopicType } from '@raftmq/protocol';
import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  CHANGE_TIMEOUT_MS,
  SUMMARY_CALL,
  notFoundOr,
  resultError,
} from './admin-calls.js';
import { type TopicInfo, type TopicStatus } from './model.js';
import { leaderFirst } from './replica-view.js';
import { mergeTopic, pageOfTopics, mergeByName } from './summaries.js';
import {
  type SummarizeTopicsOptions,
  type SummaryPage,
  type TopicDetail,
  type TopicSummary,
} from './summary-model.js';

/** Options for creating or updating a topic. */
export interface TopicOptions {
  /** Puts the queues on this broker group only. Default: every broker group. */
  readonly brokerGroup?: string | undefined;
  /**
   * RocketMQ's `readQueueNums`: consumers read at least this many queues, from `queues` to 1024.
   * Default: unchanged, or `queues` if that changes.
   */
  readonly minReadQueues?: number | undefined;
}

/** The retention limits of a topic, which apply in addition to those of the commit log. */
export interface TopicRetention {
  /** Maximum age of a message in milliseconds; 0 means no limit. */
  readonly retentionMs: number;
  /** Maximum size of the topic on each broker group in bytes; 0 means no limit. */
  readonly retentionBytes: number;
}

/** The size and the retention limits of a topic. */
export interface TopicStorage extends TopicRetention {
  /** Bytes of stored messages, summed over all broker groups and counting one replica of each. */
  readonly sizeBytes: number;
  /** Whether `sizeBytes` was estimated from samples. */
  readonly sizeEstimated: boolean;
}

/** Options of {@link TopicsApi.purge}. */
export interface PurgeTopicOptions {
  /** Drops only messages stored before this time, in Unix milliseconds. Default: all messages. */
  readonly beforeMs?: number | undefined;
  /** Counts the messages without dropping them. Default: false. */
  readonly dryRun?: boolean | undefined;
}

/** The result of {@link TopicsApi.purge}. */
export interface PurgeTopicResult {
  /** The number of messages dropped. */
  readonly messages: number;
  /** The broker groups that are down and therefore keep their messages. */
  readonly down: readonly string[];
}

const NOT_FOUND = { notFound: 'TOPIC_NOT_FOUND' } as const;

/** Manages topics. Available as `AdminClient.topics`. */
export class TopicsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists all topics, with one entry per topic and broker group. */
  list(): Promise<readonly TopicStatus[]> {
    return this.#list({});
  }

  /**
   * Lists topics with their sizes, rates and lag over all broker groups. It makes one call per broker
   * group, and reports a broker group that is down in `missing`.
   */
  async summarize(options: SummarizeTopicsOptions = {}): Promise<SummaryPage<TopicSummary>> {
    const { filter, maxAgeMs } = options;
    const { responses, missing } = await this.#calls.gather(
      'SummarizeTopics',
      { filter, maxAgeMs },
      SUMMARY_CALL,
    );
    const pacer = this.#calls.pacer();
    const lists = responses.map(({ brokerGroup, response }) => ({
      brokerGroup,
      row: response.topics,
    }));
    const rows = await pacer.run(mergeByName(lists, ({ topic }) => topic!.name, mergeTopic));
    return { ...(await pacer.run(pageOfTopics(rows, options))), missing };
  }

  /**
   * Returns the summary, the retention limits and the queues of a topic. A broker group that is down
   * is reported in `missing`.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async inspect(name: string): Promise<TopicDetail> {
    const options = { ...NOT_FOUND, ...SUMMARY_CALL };
    const { responses, missing } = await this.#calls.gather('SummarizeTopics', { name }, options);
    const shares = responses.flatMap(({ brokerGroup, response }) =>
      [...response.topics]
        .filter(({ topic }) => topic!.name === name)
        .map((row) => ({ brokerGroup, row })),
    );
    if (shares.length === 0) throw notFoundOr(noTopic(name), missing);
    const summary = mergeTopic(shares);
    const { topic, retentionMs, retentionBytes } = shares[0]!.row;
    return {
      summary,
      config: { ...topic!, type: summary.type },
      retention: { retentionMs, retentionBytes },
      queues: shares.flatMap(({ brokerGroup, row }) =>
        row.queues.map((queue) => ({
          brokerGroup,
          ...queue,
          leaving: queue.queueId >= row.topic!.queues,
        })),
      ),
      missing,
    };
  }

  /** Returns one entry per broker group that has the topic, and none if it does not exist. */
  describe(name: string): Promise<readonly TopicStatus[]> {
    return this.#list({ name });
  }

  /**
   * Creates a topic. Succeeds if the topic already exists with the same configuration.
   * @throws MqError `PRECONDITION_FAILED` if it exists with a different configuration
   */
  create(topic: TopicInfo, options: TopicOptions = {}): Promise<void> {
    return this.#put({ topic, createOnly: true }, options);
  }

  /** Creates a topic, or replaces the configuration of an existing topic. */
  createOrUpdate(topic: TopicInfo, options: TopicOptions = {}): Promise<void> {
    return this.#put({ topic }, options);
  }

  /**
   * Deletes a topic and its messages.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  delete(name: string): Promise<void> {
    return this.#calls.change('DeleteTopic', { name }, NOT_FOUND);
  }

  /**
   * Returns the size and the retention limits of a topic.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async getStorage(name: string): Promise<TopicStorage> {
    const responses = await this.#callOwners(name, 'GetTopicStorage', { topic: name });
    const { retentionMs, retentionBytes } = responses[0]!;
    return {
      retentionMs,
      retentionBytes,
      sizeBytes: responses.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      sizeEstimated: responses.some(({ sizeEstimated }) => sizeEstimated),
    };
  }

  /**
   * Sets the retention limits of a topic. Messages beyond a limit are dropped, consumed or not.
   * @throws MqError `TOPIC_NOT_FOUND`, or `BAD_REQUEST` for an invalid limit
   */
  setRetention(name: string, { retentionMs, retentionBytes }: TopicRetention): Promise<void> {
    return this.#calls.change(
      'PutTopicRetention',
      { topic: name, retentionMs, retentionBytes },
      NOT_FOUND,
    );
  }

  /**
   * Drops the messages in the queues of a topic, for all consumer groups. Delayed messages that are
   * not yet due and undecided transactions are kept.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async purge(name: string, options: PurgeTopicOptions = {}): Promise<PurgeTopicResult> {
    const { beforeMs = -1, dryRun } = options;
    const down = (await this.#calls.allBrokerGroups())
      .filter(({ isDown }) => isDown)
      .map((group) => group.name);
    const responses = await this.#callOwners(name, 'PurgeTopic', { topic: name, beforeMs, dryRun });
    return { messages: responses.reduce((sum, { messages }) => sum + messages, 0), down };
  }

  async #list(request: AdminRequest<'ListTopics'>): Promise<readonly TopicStatus[]> {
    const responses = await this.#calls.broadcast('ListTopics', request, NOT_FOUND);
    return responses.flatMap(({ brokerGroup, response }) =>
      response.topics.map(({ topic, queues, minReadQueues }) => ({
        brokerGroup,
        topic: { ...topic!, type: parseTopicType(topic!.type) ?? 'NORMAL' },
        ...(minReadQueues > 0 ? { minReadQueues } : {}),
        queues: [...queues].sort((a, b) => a.queueId - b.queueId),
      })),
    );
  }

  #put(
    request: AdminRequest<'PutTopic'>,
    { brokerGroup, minReadQueues }: TopicOptions,
  ): Promise<void> {
    return this.#calls.change(
      'PutTopic',
      {
        ...request,
        minReadQueues,
        here: brokerGroup !== undefined,
        noPermission: request.topic?.permission === 0,
      },
      { brokerGroup },
    );
  }

  /** Calls every running broker group that has the topic, even one missing from `endpoints`. */
  async #callOwners<M extends 'GetTopicStorage' | 'PurgeTopic'>(
    topic: string,
    method: M,
    request: AdminRequest<M>,
  ): Promise<readonly AdminResponse<M>[]> {
    const responses: AdminResponse<M>[] = [];
    for (const group of await this.#calls.allBrokerGroups()) {
      if (group.isDown) continue;
      const response = await this.#calls.unary(
        leaderFirst(group),
        method,
        request,
        CHANGE_TIMEOUT_MS,
      );
      const failure = resultError(response.result);
      if (failure === null) responses.push(response);
      else if (failure.code !== 'TOPIC_NOT_FOUND') throw failure;
    }
    if (responses.length === 0) throw noTopic(topic);
    return responses;
  }
}
