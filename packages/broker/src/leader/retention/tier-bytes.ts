import {
  errorText,
  gauge,
  Slicer,
  withLabels,
  type Logger,
  type ProbedMetric,
  type SchedulingClock,
} from '@raftmq/base';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type TopicUsage, type UsageMeter } from './topic-usage.js';

interface TierBytesOptions {
  readonly tables: Pick<Tables, 'topics' | 'archive'>;
  readonly meter: UsageMeter;
  readonly isLeader: () => boolean;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
}

/** The space of a topic on one replica, and in the bucket. `archiveBytes` includes index parts. */
type TopicTiers = Readonly<Record<'logBytes' | 'archiveBytes' | 's3Bytes', number>>;

const TOPICS_MAX = 1_000;
const INTERVAL_MIN_MS = 30_000;
/** The pause after a measurement of all topics, as a multiple of its duration. */
const PAUSE_FACTOR = 100;
/** With more archive files, a size from queue entries would read the index part of each one. */
const EXACT_FILES_MAX = 32;
const NO_READERS = { consumedEnds: [], hasBacklog: false, lags: new Map<string, number>() };

/** Reports each topic's bytes in the log, the archive and S3. */
export class TierBytes {
  readonly #options: TierBytesOptions;
  #largest: readonly TopicUsage[] = [];
  #dueAtMs = -Infinity;
  #isPrepared = false;

  constructor(options: TierBytesOptions) {
    this.#options = options;
  }

  async of(topic: TopicRow): Promise<TopicTiers> {
    return tiersOf((await this.#measure([topic]))[0]!);
  }

  /** The estimated size of a topic in a large archive, before compression; null for any other topic. */
  async archivedSizeOf(topic: TopicRow): Promise<number | null> {
    if (this.#options.tables.archive.catalog.files.length <= EXACT_FILES_MAX) return null;
    const { sizeBytes, logBytes } = (await this.#measure([topic]))[0]!;
    return sizeBytes > logBytes ? Math.round(sizeBytes) : null;
  }

  /** Call it regularly. A new leader reads the totals of the archive, so that no request waits for that. */
  prepare(): void {
    const wasPrepared = this.#isPrepared;
    this.#isPrepared = this.#options.isLeader();
    if (this.#isPrepared && !wasPrepared) void this.#measureOrWarn([]);
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_topic_stored_bytes',
        'Estimated bytes of the 1,000 largest topics in each tier (log, archive, s3); reported by the leader. A scrape starts a measurement for later scrapes, at most every 30 s.',
        () =>
          this.#lastMeasured().flatMap((usage) => {
            const { logBytes: log, archiveBytes: archive, s3Bytes: s3 } = tiersOf(usage);
            const topic = usage.topic.config.name;
            return Object.entries({ log, archive, s3 }).map(([tier, value]) => ({
              labels: { topic, tier },
              value,
            }));
          }),
        ['topic', 'tier'],
      ),
    ]);
  }

  #lastMeasured(): readonly TopicUsage[] {
    const { isLeader, clock } = this.#options;
    if (!isLeader()) this.#largest = [];
    else if (clock.monotonicMs() >= this.#dueAtMs) void this.#refresh();
    return this.#largest;
  }

  async #refresh(): Promise<void> {
    const { tables, clock } = this.#options;
    const startMs = clock.monotonicMs();
    this.#dueAtMs = Infinity;
    const usages = await this.#measureOrWarn(tables.topics.values());
    this.#largest = usages
      .filter(({ sizeBytes }) => sizeBytes > 0)
      .sort((a, b) => b.sizeBytes - a.sizeBytes)
      .slice(0, TOPICS_MAX);
    const endMs = clock.monotonicMs();
    this.#dueAtMs = endMs + Math.max(INTERVAL_MIN_MS, (endMs - startMs) * PAUSE_FACTOR);
  }

  #measureOrWarn(topics: Iterable<TopicRow>): Promise<TopicUsage[]> {
    return this.#measure(topics).catch((error: unknown) => {
      this.#options.logger.warn(
        { error: errorText(error) },
        'failed to measure the stored bytes of topics; will retry',
      );
      return [];
    });
  }

  async #measure(topics: Iterable<TopicRow>): Promise<TopicUsage[]> {
    const retained = Array.from(topics, (topic) => ({ topic, ...NO_READERS }));
    return new Slicer(this.#options.clock).run(this.#options.meter.measure(retained));
  }
}

function tiersOf({ localBytes, logBytes, s3Bytes }: TopicUsage): TopicTiers {
  return {
    logBytes,
    archiveBytes: Math.round(localBytes - logBytes),
    s3Bytes: Math.round(s3Bytes),
  };
}
