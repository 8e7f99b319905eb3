import { type adminProto } from '@raftmq/rpc';
import {
  noTopic,
  parseTopicType,
  type TopicAttributes,
  topicAttributes,
  type TopicLimits,
} from '@raftmq/protocol';
import {
  type AdminCalls,
  type AdminRequest,
  CHANGE_TIMEOUT_MS,
  SUMMARY_CALL,
} from './admin-calls.js';
import {
  type TopicInfo,
  type TopicStatus,
  type MetadataChange,
  type MissingBrokerGroup,
} from './model.js';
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
}

/** The retention limits of a topic. */
export type TopicRetention = TopicLimits;

/** The size and the retention limits of a topic. */
export interface TopicStorage extends TopicRetention {
  /** Bytes of stored messages, summed over all broker groups and counting one replica of each. */
  readonly sizeBytes: number;
  /** Whether `sizeBytes` was estimated from samples. */
  readonly sizeEstimated: boolean;
  /** The broker groups that did not respond, and are not counted in `sizeBytes`. */
  readonly missing: readonly MissingBrokerGroup[];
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
  /** The broker groups that did not respond, and may therefore keep their messages. */
  readonly missing: readonly MissingBrokerGroup[];
}

const NOT_FOUND = { notFound: 'TOPIC_NOT_FOUND' } as const;
const OPTIONAL = { ...NOT_FOUND, isOptional: true };
const STORAGE_CALL = { ...NOT_FOUND, timeoutMs: CHANGE_TIMEOUT_MS };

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
    const parts = responses.flatMap(({ brokerGroup, response }) =>
      [...response.topics]
        .filter(({ topic }) => topic!.name === name)
        .map((row) => ({ brokerGroup, row })),
    );
    if (parts.length === 0) throw noTopic(name);
    const summary = mergeTopic(parts);
    const { topic, retentionMs, retentionBytes } = parts[0]!.row;
    const tiers = { logBytes: 0, archiveBytes: 0, s3Bytes: 0 };
    for (const { row } of parts) {
      tiers.logBytes += row.tiers!.logBytes;
      tiers.archiveBytes += row.tiers!.archiveBytes;
      tiers.s3Bytes += row.tiers!.s3Bytes;
    }
    return {
      summary,
      config: topicFromProto(topic!),
      retention: { retentionMs, retentionBytes },
      defaultRetentionMs: Math.min(...parts.map(({ row }) => row.defaultRetentionMs)),
      tiers,
      queues: parts.flatMap(({ brokerGroup, row }) =>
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
  create(topic: TopicInfo, options: TopicOptions = {}): Promise<MetadataChange> {
    return this.#put({ topic, createOnly: true }, options);
  }

  /** Creates a topic, or changes an existing one. Optional attributes that are absent keep their values. */
  createOrUpdate(topic: TopicInfo, options: TopicOptions = {}): Promise<MetadataChange> {
    return this.#put({ topic }, options);
  }

  /**
   * Deletes a topic and its messages.
   * @throws MqError `TOPIC_NOT_FOUND`; `HA_NOT_AVAILABLE` if a broker group is down, or
   * `PRECONDITION_FAILED` if the broker groups cannot reach each other
   */
  delete(name: string): Promise<MetadataChange> {
    return this.#calls.delete('DeleteTopic', { name }, NOT_FOUND);
  }

  /**
   * Returns the size and the retention limits of a topic.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async getStorage(name: string): Promise<TopicStorage> {
    const { responses, missing } = await this.#calls.gather(
      'GetTopicStorage',
      { topic: name },
      STORAGE_CALL,
    );
    const { retentionMs, retentionBytes } = responses[0]!.response;
    return {
      retentionMs,
      retentionBytes,
      sizeBytes: responses.reduce((sum, { response }) => sum + response.sizeBytes, 0),
      sizeEstimated: responses.some(({ response }) => response.sizeEstimated),
      missing,
    };
  }

  /**
   * Sets the retention limits of a topic. Messages beyond a limit are dropped, consumed or not.
   * @throws MqError `TOPIC_NOT_FOUND`; `BAD_REQUEST` for an invalid limit
   */
  setRetention(
    name: string,
    { retentionMs, retentionBytes }: TopicRetention,
  ): Promise<MetadataChange> {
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
    const { responses, missing } = await this.#calls.gather(
      'PurgeTopic',
      { topic: name, beforeMs, dryRun },
      STORAGE_CALL,
    );
    return {
      messages: responses.reduce((sum, { response }) => sum + response.messages, 0),
      missing,
    };
  }

  async #list(request: AdminRequest<'ListTopics'>): Promise<readonly TopicStatus[]> {
    const responses = await this.#calls.broadcast('ListTopics', request, OPTIONAL);
    return responses.flatMap(({ brokerGroup, response }) =>
      response.topics.map(({ topic, queues }) => ({
        brokerGroup,
        topic: topicFromProto(topic!),
        queues: [...queues].sort((a, b) => a.queueId - b.queueId),
      })),
    );
  }

  #put(request: AdminRequest<'PutTopic'>, { brokerGroup }: TopicOptions): Promise<MetadataChange> {
    return this.#calls.change(
      'PutTopic',
      {
        ...request,
        here: brokerGroup !== undefined,
        noPermission: request.topic?.permission === 0,
      },
      { brokerGroup },
    );
  }
}

/** @internal */
export function topicFromProto(topic: adminProto.Topic): TopicInfo {
  const { name, type, queues, permission } = topic;
  const attributes: Pick<adminProto.Topic, keyof TopicAttributes> = topic;
  return {
    name,
    type: parseTopicType(type) ?? 'NORMAL',
    queues,
    permission,
    ...topicAttributes.changed(attributes),
  };
}
