import { setTimeout as sleep } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import { groupOptions, type GroupOptions } from '@raftmq/protocol';
import { type adminProto, type ProtoInput } from '@raftmq/rpc';
import {
  type AdminCalls,
  type AdminRequest,
  CHANGE_TIMEOUT_MS,
  requireRunning,
  SUMMARY_CALL,
} from './admin-calls.js';
import {
  type ConsumerGroupInfo,
  type ConsumerGroupStatus,
  type ResetQueue,
  type ResetTarget,
  type MetadataChange,
  type MissingBrokerGroup,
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

/** The first unconsumed message of an ordered queue. */
export interface QueueHead {
  /** The broker group of the queue. */
  readonly brokerGroup: string;
  /** The topic. */
  readonly topic: string;
  /** The number of the queue. */
  readonly queueId: number;
  /** The offset in the queue. */
  readonly queueOffset: number;
  /** The ID of the message. */
  readonly messageId: string;
  /** How long it has been the first, in milliseconds. */
  readonly waitingMs: number;
  /** The number of later messages in its queue. */
  readonly behind: number;
  /** Whether the consumer may hold it in a batch, of which a later message is the one that fails. */
  readonly mayBeInBatch: boolean;
}

/** The result of {@link ConsumerGroupsApi.queueHeads}. */
export interface QueueHeads {
  /** The one that has waited longest first; at most 256 per broker group. */
  readonly heads: readonly QueueHead[];
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** The result of {@link ConsumerGroupsApi.skip}. */
export interface SkipResult {
  /** False if the group had already passed the message, so that nothing has changed. */
  readonly skipped: boolean;
  /** The remoting members that do not have their new position yet. They get it with their next pull. */
  readonly unreachedClients: readonly string[];
}

/** Options of {@link ConsumerGroupsApi.retryNow}. */
export interface RetryNowOptions {
  /** The most retries to make due per second. Default: 100. */
  readonly perSecond?: number | undefined;
  /** Called after each batch with the number of retries that are due so far. */
  readonly onProgress?: ((count: number) => void) | undefined;
  /** Ends the work after the current batch. The other retries keep their wait. */
  readonly signal?: AbortSignal | undefined;
}

/** A consumer group that was created on first use may be missing from some broker groups. */
const NO_GROUP_OR_TOPIC = ['CONSUMER_GROUP_NOT_FOUND', 'TOPIC_NOT_FOUND'] as const;
const RESET_TARGETS = { beginning: 0, end: 1, timestamp: 2, offset: 3 } as const;
/** A Java consumer needs up to 30 s to continue after a reset, and 5 s more to commit. */
const SKIP_WAIT_MS = 90_000;
const SKIP_POLL_MS = 2_000;
const BATCHES_PER_SECOND = 4;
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

  /**
   * Creates a consumer group, or replaces the configuration of an existing one. The attributes of
   * `GroupOptions` that are absent keep their values.
   */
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

  /**
   * Lists the first unconsumed message of each ordered queue, which {@link skip} can skip.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`
   */
  async queueHeads(name: string): Promise<QueueHeads> {
    const options = { ...NOT_FOUND, timeoutMs: CHANGE_TIMEOUT_MS };
    const { responses, missing } = await this.#calls.gather(
      'ListQueueHeads',
      { group: name },
      options,
    );
    const heads = responses.flatMap(({ brokerGroup, response }) =>
      response.heads.map((head) => ({ brokerGroup, ...head })),
    );
    return { heads: heads.sort((a, b) => b.waitingMs - a.waitingMs), missing };
  }

  /**
   * Turns the message that blocks an ordered queue into a dead letter. The queue continues with the
   * next message. A repeated or late call changes nothing.
   * @param message from {@link queueHeads}, or a later one in the batch of an orderly remoting consumer.
   * The call then waits until the consumer has processed the messages before it.
   * @throws MqError `PRECONDITION_FAILED` if the queue is not ordered, if the message does not block
   * it, or if the earlier messages are not consumed within 90 seconds; `DISK_FULL`
   */
  async skip(
    name: string,
    message: Omit<QueueHead, 'waitingMs' | 'behind' | 'mayBeInBatch'>,
  ): Promise<SkipResult> {
    const { brokerGroup, topic, queueId, queueOffset, messageId } = message;
    const request = { group: name, topic, queueId, queueOffset, messageId };
    for (const endMs = performance.now() + SKIP_WAIT_MS; ; await sleep(SKIP_POLL_MS)) {
      const { skipped, unreachedClients, waiting } = await this.#calls.callAcrossElection(
        brokerGroup,
        'SkipMessage',
        request,
      );
      if (!waiting) return { skipped, unreachedClients };
      if (performance.now() > endMs)
        throw new MqError(
          'PRECONDITION_FAILED',
          `nothing was skipped, because ${name} has not consumed the messages before ${messageId}; one of them may fail too, so skip that one first`,
        );
    }
  }

  /**
   * Makes the waiting retries of a consumer group due. The early delivery uses up no attempt. A
   * message that fails again waits as usual.
   * @returns the number of retries. It omits a batch whose response was lost in a failover.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND`, `DISK_FULL`; `HA_NOT_AVAILABLE` if a broker group is down
   */
  async retryNow(name: string, options: RetryNowOptions = {}): Promise<number> {
    const { perSecond = 100, onProgress, signal } = options;
    if (!(perSecond > 0))
      throw new MqError('BAD_REQUEST', `perSecond is ${perSecond}; it must be positive`);
    const groups = await this.#calls.brokerGroups();
    requireRunning(groups);
    const owners = await this.#calls.broadcast('ListGroups', { name }, { ...NOT_FOUND, groups });
    const cursors = new Map(owners.map(({ brokerGroup }) => [brokerGroup, '']));
    const countMax = Math.min(Math.ceil(perSecond / BATCHES_PER_SECOND), 1_000);
    let total = 0;
    // The broker groups take turns, because an entry that is set again moves to the end.
    for (const [brokerGroup, cursor] of cursors) {
      if (signal?.aborted === true) break;
      const startMs = performance.now();
      const to = groups.find((one) => one.name === brokerGroup)!;
      const request = { group: name, cursor, countMax };
      const response = await this.#calls.callAcrossElection(to, 'RetryNow', request);
      cursors.delete(brokerGroup);
      if (response.cursor !== '') cursors.set(brokerGroup, response.cursor);
      total += response.count;
      onProgress?.(total);
      await sleep(Math.max(0, startMs + (1_000 * response.count) / perSecond - performance.now()));
    }
    return total;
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
    ...groupOptions.given(group),
  };
}

/** Fields that have their default value are omitted. */
function fromProto(group: adminProto.Group): ConsumerGroupInfo {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom, consumeFromTimestampMs } = group;
  const waitsMs = retryPolicy?.waitsMs ?? [];
  const options: Pick<adminProto.Group, keyof GroupOptions> = group;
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
    ...groupOptions.changed(options),
  };
}
