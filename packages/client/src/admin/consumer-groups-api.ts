import { type adminProto, type ProtoInput } from '@raftmq/rpc';
import {
  type AdminCalls,
  type AdminRequest,
  CHANGE_TIMEOUT_MS,
  SUMMARY_CALL,
} from './admin-calls.js';
import {
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type ResetQueue,
  type ResetTarget,
  type MetadataChange,
} from './model.js';
import { known, mergeGroup, openMessageOf, pageOfGroups, mergeByName } from './summaries.js';
import {
  type ConsumerGroupDetail,
  type ConsumerGroupSummary,
  type InspectGroupOptions,
  type SummarizeGroupsOptions,
  type SummaryPage,
} from './summary-model.js';

/** Options of {@link ConsumerGroupsApi.resetOffsets}. */
export interface ResetOffsetsOptions {
  /** The consumer group whose offsets are reset. */
  readonly consumerGroup: string;
  /** The topic in which they are reset. */
  readonly topic: string;
  /** The new position. */
  readonly target: ResetTarget;
  /** Resets this queue only. Default: all queues. */
  readonly queueId?: number | undefined;
  /** Resets on this broker group only. Default: every broker group that has the topic. */
  readonly brokerGroup?: string | undefined;
  /** Returns the result without changing anything. Default: false. */
  readonly dryRun?: boolean | undefined;
}

/** Options of {@link ConsumerGroupsApi.deleteOffsets}. */
export interface DeleteOffsetsOptions {
  /** The consumer group whose offsets are deleted. */
  readonly consumerGroup: string;
  /** The topic in which they are deleted. */
  readonly topic: string;
  /** Returns the result without changing anything. Default: false. */
  readonly dryRun?: boolean | undefined;
}

/** A consumer offset that was deleted. */
export interface DeletedOffset {
  /** The broker group of the queue. */
  readonly brokerGroup: string;
  /** The number of the queue. */
  readonly queueId: number;
  /** The offset. */
  readonly committedOffset: number;
  /** The messages that the group had not consumed. */
  readonly lag: number;
}

/** A consumer group that was created on first use may be missing from some broker groups. */
const NO_GROUP_OR_TOPIC = ['CONSUMER_GROUP_NOT_FOUND', 'TOPIC_NOT_FOUND'] as const;
const RESET_TARGETS = { beginning: 0, end: 1, timestamp: 2, offset: 3 } as const;
const NOT_FOUND = { notFound: 'CONSUMER_GROUP_NOT_FOUND' } as const;
const OPTIONAL = { ...NOT_FOUND, isOptional: true };

/** Manages consumer groups. Available as `AdminClient.consumerGroups`. */
export class ConsumerGroupsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists all consumer groups, with one entry per consumer group and broker group. */
  list(): Promise<readonly ConsumerGroupStatus[]> {
    return this.#list({});
  }

  /**
   * Lists consumer groups with their lag, rates, members and diagnosis over all broker groups. It
   * makes one call per broker group, and reports a broker group that is down in `missing`.
   */
  async summarize(
    options: SummarizeGroupsOptions = {},
  ): Promise<SummaryPage<ConsumerGroupSummary>> {
    const { topic, filter, maxAgeMs } = options;
    const { responses, missing } = await this.#calls.gather(
      'SummarizeGroups',
      { topic, filter, maxAgeMs },
      SUMMARY_CALL,
    );
    const context = {
      missing: missing.map(({ brokerGroup }) => brokerGroup),
      stalledAfterMs: undefined,
      tags: [],
    };
    const pacer = this.#calls.pacer();
    const lists = responses.map(({ brokerGroup, response }) => ({
      brokerGroup,
      row: response.groups,
    }));
    const rows = await pacer.run(
      mergeByName(
        lists,
        ({ group }) => group!.name,
        (parts) => mergeGroup(parts, context),
      ),
    );
    return { ...(await pacer.run(pageOfGroups(rows, options))), missing };
  }

  /**
   * Explains why a consumer group lags. Returns its diagnosis, its queues, and its in-flight and
   * retrying messages. A broker group that is down is reported in `missing`.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async inspect(name: string, options: InspectGroupOptions = {}): Promise<ConsumerGroupDetail> {
    const { limit = 100, stalledAfterMs } = options;
    const { responses, missing } = await this.#calls.gather(
      'InspectGroup',
      { group: name, countMax: limit, stalledAfterMs },
      { ...NOT_FOUND, ...SUMMARY_CALL },
    );
    const parts = responses.map(({ brokerGroup, response }) => ({
      brokerGroup,
      row: response.summary!,
    }));
    return {
      summary: mergeGroup(parts, {
        missing: missing.map(({ brokerGroup }) => brokerGroup),
        stalledAfterMs,
        tags: responses.flatMap(({ response }) => response.unmatchedTags),
      }),
      config: fromProto(parts[0]!.row.group!),
      queues: responses.flatMap(({ brokerGroup, response }) =>
        response.queues
          .map(({ progress, lagMs, clientId }) => ({
            brokerGroup,
            ...progress!,
            lagMs: known(lagMs),
            clientId: clientId || null,
          }))
          .sort(byQueue),
      ),
      conflicts: responses.flatMap(({ brokerGroup, response }) =>
        response.conflicts.map((conflict) => ({ brokerGroup, ...conflict })),
      ),
      openMessages: responses
        .flatMap(({ brokerGroup, response }) =>
          response.openMessages.map((message) => openMessageOf(brokerGroup, message)),
        )
        .sort((a, b) => b.openMs - a.openMs || byQueue(a, b) || a.queueOffset - b.queueOffset)
        .slice(0, limit),
      missing,
    };
  }

  /**
   * Returns one entry per broker group that has the consumer group, and none if it does not exist.
   * Unlike `list`, it also reports subscription conflicts.
   */
  describe(name: string): Promise<readonly ConsumerGroupStatus[]> {
    return this.#list({ name });
  }

  /**
   * Returns the configuration of all consumer groups, or of one. The broker groups share it, so one
   * available broker group is enough.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async configs(name?: string): Promise<readonly ConsumerGroupInfo[]> {
    const { responses } = await this.#calls.gather('ListGroups', { name }, NOT_FOUND);
    const all = responses.flatMap(({ response }) => response.groups);
    return [...new Map(all.map(({ group }) => [group!.name, fromProto(group!)])).values()];
  }

  /**
   * Creates a consumer group. Succeeds if it already exists with the same configuration.
   * @throws MqError `PRECONDITION_FAILED` if it exists with a different configuration
   */
  create(config: ConsumerGroupInfo): Promise<MetadataChange> {
    return this.#calls.change('PutGroup', { group: toProto(config), createOnly: true });
  }

  /** Creates a consumer group, or replaces the configuration of an existing consumer group. */
  createOrUpdate(config: ConsumerGroupInfo): Promise<MetadataChange> {
    return this.#calls.change('PutGroup', { group: toProto(config) });
  }

  /**
   * Changes the given fields and keeps the others. It reads the configuration and writes it back,
   * so it can overwrite a concurrent change.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async update(
    name: string,
    changes: Partial<Omit<ConsumerGroupInfo, 'name'>>,
  ): Promise<MetadataChange> {
    const [current] = await this.configs(name);
    return this.createOrUpdate({ ...current!, ...changes });
  }

  /**
   * Deletes a consumer group and its offsets.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`, or `PRECONDITION_FAILED` while it has members or
   * the broker groups cannot reach each other; `HA_NOT_AVAILABLE` if a broker group is down
   */
  async delete(name: string): Promise<MetadataChange> {
    // The dry run keeps one broker group from deleting what another one refuses to delete.
    await this.#calls.delete('DeleteGroup', { name, dryRun: true }, NOT_FOUND);
    return this.#calls.delete('DeleteGroup', { name }, NOT_FOUND);
  }

  /**
   * Moves the offsets of a consumer group forward or backward. Running members continue from the
   * new position, and the receipt handles of their in-flight messages become invalid.
   * @returns one entry per broker group and queue
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND` or `TOPIC_NOT_FOUND` if no broker group has both, or
   * `ILLEGAL_OFFSET`; `HA_NOT_AVAILABLE` if a broker group is down and none is named
   */
  async resetOffsets(options: ResetOffsetsOptions): Promise<readonly ResetQueue[]> {
    const { consumerGroup, topic, target, queueId = -1, brokerGroup, dryRun } = options;
    const value =
      target.kind === 'timestamp'
        ? target.timestampMs
        : target.kind === 'offset'
          ? target.offset
          : 0;
    const responses = await this.#calls.broadcast(
      'ResetOffset',
      { group: consumerGroup, topic, queueId, target: RESET_TARGETS[target.kind], value, dryRun },
      { brokerGroup, notFound: NO_GROUP_OR_TOPIC, timeoutMs: CHANGE_TIMEOUT_MS },
    );
    return responses.flatMap(({ brokerGroup: name, response: { queues, unreachedClients } }) => {
      const unreached = unreachedClients.length === 0 ? {} : { unreachedClients };
      return queues.map((queue) => ({ brokerGroup: name, ...queue, ...unreached }));
    });
  }

  /**
   * Deletes the offsets of a consumer group in a topic to which it no longer subscribes. The topic then
   * counts neither for its lag nor for retention. If the group reads it again, it starts like a new group.
   * @returns one entry per broker group and queue; none if the group had no offsets there
   * @throws MqError `PRECONDITION_FAILED` while a member may read the topic;
   * `CONSUMER_GROUP_NOT_FOUND` or `TOPIC_NOT_FOUND` if no broker group has both; `HA_NOT_AVAILABLE`
   * if a broker group is down
   */
  async deleteOffsets(options: DeleteOffsetsOptions): Promise<readonly DeletedOffset[]> {
    const { consumerGroup: group, topic, dryRun = false } = options;
    const call = (dryRun: boolean) =>
      this.#calls.broadcast(
        'DeleteOffsets',
        { group, topic, dryRun },
        { notFound: NO_GROUP_OR_TOPIC, timeoutMs: CHANGE_TIMEOUT_MS },
      );
    // The dry run keeps one broker group from deleting what another one refuses to delete.
    const checked = await call(true);
    return (dryRun ? checked : await call(false)).flatMap(({ brokerGroup, response }) =>
      response.queues.map(({ queueId, committedOffset, lag }) => ({
        brokerGroup,
        queueId,
        committedOffset,
        lag,
      })),
    );
  }

  async #list(request: AdminRequest<'ListGroups'>): Promise<readonly ConsumerGroupStatus[]> {
    const responses = await this.#calls.broadcast('ListGroups', request, OPTIONAL);
    return responses.flatMap(({ brokerGroup, response }) =>
      response.groups.map((entry) => ({
        brokerGroup,
        group: fromProto(entry.group!),
        progress: [...entry.progress].sort(byQueue),
        conflicts: entry.conflicts,
      })),
    );
  }
}

function byQueue(...[a, b]: Pick<adminProto.GroupProgress, 'topic' | 'queueId'>[]): number {
  return a!.topic.localeCompare(b!.topic) || a!.queueId - b!.queueId;
}

function toProto(group: ConsumerGroupInfo): ProtoInput<adminProto.Group> {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom, consumeEnabled } = group;
  return {
    name,
    fifo,
    maxAttempts,
    ...(retryPolicy === undefined ? {} : { retryPolicy }),
    consumeFrom: consumeFrom?.kind ?? '',
    consumeFromTimestampMs: consumeFrom?.kind === 'timestamp' ? consumeFrom.timestampMs : 0,
    paused: consumeEnabled === false,
    liteWildcard: group.liteWildcard === true,
  };
}

/** Fields that have their default value are omitted. */
function fromProto(group: adminProto.Group): ConsumerGroupInfo {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom, consumeFromTimestampMs } = group;
  const waitsMs = retryPolicy?.waitsMs ?? [];
  return {
    name,
    fifo,
    maxAttempts,
    ...(retryPolicy === null
      ? {}
      : {
          retryPolicy:
            waitsMs.length > 0
              ? { kind: 'list', waitsMs }
              : {
                  kind: 'exponential',
                  initialMs: retryPolicy.initialMs,
                  maxMs: retryPolicy.maxMs,
                  multiplier: retryPolicy.multiplier,
                },
        }),
    ...(consumeFrom === 'last' ? { consumeFrom: { kind: 'last' } } : {}),
    ...(consumeFrom === 'timestamp'
      ? { consumeFrom: { kind: 'timestamp', timestampMs: consumeFromTimestampMs } }
      : {}),
    ...(group.paused ? { consumeEnabled: false } : {}),
    ...(group.liteWildcard ? { liteWildcard: true } : {}),
  };
}
