import { errorText, schedulerOf, Slicer, type Steps } from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { type Fence, isSameVersion, METADATA, VALUE_BYTES_MAX } from '@raftmq/broker-store/schema';
import { fifoBrokerGroup } from '@raftmq/protocol';
import { DeliveryQueues } from '../../state/lite/delivery-queues.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { LITE_PARTS_MAX, liteMark, litePartName } from '../placement/lite-progress.js';
import { ALL_GROUPS } from '../placement/placement-records.js';
import { type Placement } from '../placement/placement.js';
import { type LeaderContext } from '../common/context.js';

export interface MovedLiteTopicsOptions extends LeaderContext {
  readonly placement: Placement;
  readonly cluster: Pick<ClusterMetadata, 'publish' | 'settle'>;
  readonly consumeQueues: Pick<ConsumeQueueStore, 'minOffset' | 'maxOffset' | 'read'>;
}

/** The delay before a scan grows with the number of lite topics, which bounds its fraction of CPU. */
const PAUSE_MS = 200;
const LITE_TOPICS_PER_PAUSE_MS = 10;
const MARKS_PER_PART = 1_024;

/** Publishes which consumer groups have finished the lite topics that this broker group has lost. */
export class MovedLiteTopics {
  readonly #options: MovedLiteTopicsOptions;
  readonly #queues: DeliveryQueues;
  /** The topics with a pending scan, and whether another scan must follow it. */
  readonly #pending = new Map<string, boolean>();

  constructor(options: MovedLiteTopicsOptions) {
    this.#options = options;
    this.#queues = new DeliveryQueues(options.consumeQueues, options.tables.lite);
  }

  /** Schedules a scan, if the topic is of type LITE. */
  check(topic: string): void {
    const { tables, clock, leadership } = this.#options;
    if (tables.topics.get(topic)?.config.type !== 'LITE' || !leadership.serves) return;
    const isPending = this.#pending.has(topic);
    this.#pending.set(topic, true);
    if (isPending) return;
    const pauseMs = PAUSE_MS + Math.floor(tables.lite.count(topic) / LITE_TOPICS_PER_PAUSE_MS);
    clock.setTimer(pauseMs, () => void this.#run(topic));
  }

  async #run(topic: string): Promise<void> {
    this.#pending.set(topic, false);
    try {
      await this.#publish(topic);
    } catch (error) {
      this.#options.logger.debug(
        { error: errorText(error) },
        'failed to publish lite topic progress; will retry',
      );
      this.#pending.set(topic, true);
    }
    const isDue = this.#pending.get(topic) === true;
    this.#pending.delete(topic);
    if (isDue) this.check(topic);
  }

  async #publish(topic: string): Promise<void> {
    const { tables, placement, cluster, clock, leadership, logger } = this.#options;
    const { metadata } = tables;
    const { term } = leadership.role;
    const moves = placement.of(topic);
    if (!leadership.serves || moves?.isFenced !== true) return;
    const { version: move, deletion } = moves.record;
    const isGone = isSameVersion(moves.finished(metadata.brokerGroup, ALL_GROUPS), move);
    const buckets = isGone ? [] : await new Slicer(clock).run(this.#marks(topic, moves.own.list));
    const total = buckets.reduce((count, { length }) => count + length, 0);
    let parts = 1;
    while (parts < LITE_PARTS_MAX && parts * MARKS_PER_PART < total) parts *= 2;
    for (let index = 0; index < LITE_PARTS_MAX; index++) {
      let value: Buffer | null = null;
      if (!isGone && index < parts) {
        if (index > 0) await schedulerOf(clock).wait('background');
        const marks = new Set(buckets.filter((_, i) => i % parts === index).flat());
        value = METADATA.encode('finished', { move, lite: { parts, marks } });
        if (value.length > VALUE_BYTES_MAX) {
          value = null;
          logger.warn({ topic }, 'too many lite topics moved; they wait until older ones expire');
        }
      }
      if (term !== leadership.role.term || placement.of(topic)?.record !== moves.record) return;
      const key = METADATA.key('finished', topic, metadata.brokerGroup, litePartName(index));
      const known = metadata.value(key);
      if (value === null ? known !== null : known?.equals(value) !== true)
        await cluster.publish([newRecord(metadata, key, value, deletion)]);
    }
  }

  /** @returns the marks, by their remainder when divided by {@link LITE_PARTS_MAX} */
  *#marks(topic: string, fences: readonly Fence[]): Steps<number[][]> {
    const { tables } = this.#options;
    const readers = tables.readersOf(topic);
    const buckets = Array.from({ length: LITE_PARTS_MAX }, (): number[] => []);
    const add = (mark: number): number => buckets[mark % LITE_PARTS_MAX]!.push(mark);
    for (const { move, owners, ends } of fences) {
      for (const lite of tables.lite.topicsOf(topic)) {
        yield;
        const end = ends[lite.queueId] ?? 0;
        const isKept = fifoBrokerGroup(lite.name, owners) === tables.metadata.brokerGroup;
        if (isKept || !(yield* this.#hasMessage(lite, 0, end))) continue;
        add(liteMark(move, ALL_GROUPS, lite.name));
        for (const { config, deliveries } of readers) {
          const { committedOffset } = deliveries.progress(topic, lite.id);
          if (!(yield* this.#hasMessage(lite, committedOffset, end)))
            add(liteMark(move, config.name, lite.name));
        }
      }
    }
    return buckets;
  }

  /** Whether the lite topic has a stored message in a range of its parent's queue. */
  *#hasMessage(lite: LiteTopicRow, fromOffset: number, endOffset: number): Steps<boolean> {
    let at = Math.max(fromOffset, this.#options.consumeQueues.minOffset(lite.topic, lite.queueId));
    if (lite.endOffset <= endOffset) return at < lite.endOffset;
    // The lite topic has returned to this broker group since.
    while (at < endOffset) {
      const slice = this.#queues.read(lite.topic, lite.id, at, 1);
      if (slice.count > 0 || slice.fromOffset <= at) return slice.fromOffset < endOffset;
      at = slice.fromOffset;
      yield;
    }
    return false;
  }
}
