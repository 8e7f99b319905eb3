import { isMqError, BoundedMap } from '@raftmq/base';
import {
  type ConsumerGroupSummary,
  type HistorySample,
  type TopicSummary,
  type TrafficStats,
} from '@raftmq/client';
import { type Caller } from './caller.js';

/** A topic, a consumer group, or the whole cluster. */
export type Subject = `topic ${string}` | `group ${string}` | 'cluster';

/** One sample. A value is null if it is unknown, for example while a broker group is down. */
export interface HistoryPoint {
  /** The time of the sample, in Unix milliseconds. */
  readonly timeMs: number;
  /** Messages sent per second; for a consumer group, to the topics that it reads. */
  readonly sentPerSecond: number | null;
  /** Messages delivered per second. */
  readonly consumedPerSecond: number | null;
  /** Unacknowledged messages; for a topic, those of the group that lags most. */
  readonly lag: number | null;
  /** The age of the oldest unacknowledged message. Only consumer groups have it. */
  readonly lagMs: number | null;
}

/** The part of a caller with which samples are read. */
type Source = Pick<Caller, 'admin' | 'lists'>;

/** The values of a {@link HistoryPoint}, in its order; NaN if unknown. */
type Values = readonly [number, number, number, number];
type Reading = readonly [Subject, Values];

const FIELDS = 4;
export const MAX_POINTS = 720;
/** How many of the busiest topics, and of the most lagging groups, are always sampled. */
const TOP = 50;
/** Each of these costs a call per sample. */
const MAX_WATCHED = 10;
const WATCH_MS = 60_000;
export const MAX_SERIES = 150;
/** A call that the user may not make is repeated rarely, because each refusal is audited. */
const REFUSED_MS = 300_000;
/** A chart must not draw a line across a longer time without samples. */
const MAX_GAP_MS = 60_000;
/** The interval of the samples that the brokers keep. */
const PAST_INTERVAL_MS = 30_000;
const UNKNOWN = { sentPerSecond: null, consumedPerSecond: null, lag: null, lagMs: null };
/** A list with a longer interval than the samples is long. */
const LONG_INTERVAL_MS = 5_000;

const ofCluster = (stats: TrafficStats): Values => [stats.inRate, stats.outRate, stats.lag, NaN];
const ofTopic = (topic: TopicSummary): Values => [topic.inRate, topic.outRate, topic.maxLag, NaN];
const ofGroup = ({ inRate, outRate, lag, lagMs }: ConsumerGroupSummary): Values => [
  inRate,
  outRate,
  lag,
  lagMs ?? NaN,
];

const isRefusal = (error: unknown): boolean =>
  isMqError(error) && (error.code === 'UNAUTHORIZED' || error.code === 'FORBIDDEN');

/** A total that lacks a broker group would be a false drop in a chart, so it is left out. */
async function readOne({ admin, lists }: Source, subject: Subject): Promise<Reading[]> {
  const name = subject.slice('topic '.length);
  if (subject === 'cluster') {
    const stats = await admin.cluster.stats(lists.freshness);
    return stats.missing.length > 0 ? [] : [[subject, ofCluster(stats)]];
  }
  if (subject.startsWith('topic ')) {
    const { summary, missing } = await admin.topics.inspect(name);
    return missing.length > 0 ? [] : [[subject, ofTopic(summary)]];
  }
  const { summary, missing } = await admin.consumerGroups.inspect(name, { limit: 1 });
  return missing.length > 0 ? [] : [[subject, ofGroup(summary)]];
}

/** The readings of a list, and how long they may be reused. */
interface ListReadings {
  readonly readings: Reading[];
  readonly intervalMs: number;
}

async function readTopics({ lists }: Source): Promise<ListReadings> {
  const list = await lists.topics.page({ sort: 'rate', limit: TOP });
  const items = list.missing.length > 0 ? [] : list.items;
  const readings = items.map((one): Reading => [`topic ${one.name}`, ofTopic(one)]);
  return { readings, intervalMs: lists.topics.intervalMs };
}

async function readGroups({ lists }: Source): Promise<ListReadings> {
  const list = await lists.groups.page({ sort: 'lag', limit: TOP });
  const items = list.missing.length > 0 ? [] : list.items;
  const readings = items.map((one): Reading => [`group ${one.name}`, ofGroup(one)]);
  return { readings, intervalMs: lists.groups.intervalMs };
}

async function readPast({ admin }: Source, subject: Subject): Promise<readonly HistorySample[]> {
  const name = subject.slice('topic '.length);
  const options = subject.startsWith('topic ') ? { topic: name } : { consumerGroup: name };
  return (await admin.cluster.history(subject === 'cluster' ? {} : options)).samples;
}

const rounded = (value: number): number => Math.round(value * 100) / 100;
const isKnown = (point: HistoryPoint): boolean => point.sentPerSecond !== null;

/** Adds the brokers' samples where the console has none, and marks the remaining gaps. */
function withPast(own: readonly HistoryPoint[], past: readonly HistorySample[]): HistoryPoint[] {
  // A broker's sample describes the interval that it ends.
  const intervalOf = ({ timeMs }: { timeMs: number }): number =>
    Math.ceil(timeMs / PAST_INTERVAL_MS);
  const covered = new Set(own.filter(isKnown).map(intervalOf));
  const added = past.filter((sample) => !covered.has(intervalOf(sample)));
  const filled = new Set(added.map(intervalOf));
  const all: HistoryPoint[] = [
    ...own.filter((point) => !filled.has(intervalOf(point))),
    ...added.map(({ timeMs, inRate, outRate, lag }) => ({
      timeMs,
      sentPerSecond: rounded(inRate),
      consumedPerSecond: rounded(outRate),
      lag,
      lagMs: null,
    })),
  ].sort((a, b) => a.timeMs - b.timeMs);
  // During an outage, the legend must not show an old sample as the current value.
  if (own.length === 0 && all.length > 0) all.push({ ...UNKNOWN, timeMs: Date.now() });
  return all.flatMap((point, i) => {
    const previousMs = (all[i - 1] ?? point).timeMs;
    return point.timeMs - previousMs > MAX_GAP_MS
      ? [{ ...UNKNOWN, timeMs: previousMs + 1 }, point]
      : point;
  });
}

/**
 * The latest samples of what one user may see. Its size does not depend on the number of topics
 * and groups: at the limit, the series that was updated least recently is dropped.
 */
export class History {
  readonly #timesMs = new Float64Array(MAX_POINTS);
  /** Ring buffers, indexed like `#timesMs`. */
  readonly #series = new Map<Subject, Float64Array>();
  readonly #watchedUntilMs = new BoundedMap<Subject, number>(MAX_WATCHED);
  readonly #refusedUntilMs = new Map<string, number>();
  /** The brokers' samples of the subjects that were loaded last. */
  readonly #past = new BoundedMap<
    Subject,
    { atMs: number; samples: Promise<readonly HistorySample[]> }
  >(MAX_WATCHED);
  /** The subjects that the cluster returned for the latest sample. */
  #current = new Set<Subject>();
  #count = 0;
  #sampling: Promise<void> | null = null;
  /** Whether the reader may not see the totals of the cluster, so that they are not requested. */
  isRestricted = false;

  get seriesCount(): number {
    return this.#series.size;
  }

  /** Adds a point to every series. It never fails: what cannot be read is unknown. */
  sample(source: Source): Promise<void> {
    return (this.#sampling ??= this.#sample(source).finally(() => (this.#sampling = null)));
  }

  async #sample(source: Source): Promise<void> {
    const nowMs = Date.now();
    const attempt = async (call: string, read: () => Promise<Reading[]>): Promise<Reading[]> => {
      if (nowMs < (this.#refusedUntilMs.get(call) ?? 0)) return [];
      return read().catch((error: unknown) => {
        if (isRefusal(error)) this.#refusedUntilMs.set(call, nowMs + REFUSED_MS);
        return [];
      });
    };
    // A long list may be older than a sample, so the watched subjects are read singly.
    const reused: Reading[] = [];
    const list = (call: string, read: typeof readTopics): Promise<Reading[]> =>
      attempt(call, async () => {
        const { readings, intervalMs } = await read(source);
        if (intervalMs <= LONG_INTERVAL_MS) return readings;
        reused.push(...readings);
        return [];
      });
    const lists = await Promise.all([
      this.isRestricted ? [] : attempt('cluster', () => readOne(source, 'cluster')),
      list('topics', readTopics),
      list('groups', readGroups),
    ]);
    const readings = new Map(lists.flat());
    const others = [...this.#watchedUntilMs]
      .filter(([subject, untilMs]) => untilMs > nowMs && !readings.has(subject))
      .map(([subject]) => readOne(source, subject).catch(() => []));
    const more = (await Promise.all(others)).flat();
    const slot = this.#count++ % MAX_POINTS;
    this.#timesMs[slot] = nowMs;
    for (const series of this.#series.values())
      series.fill(NaN, slot * FIELDS, (slot + 1) * FIELDS);
    this.#current = new Set();
    for (const reading of [...reused, ...readings, ...more]) this.#record(reading);
  }

  #record([subject, values]: Reading): void {
    const series = this.#series.get(subject) ?? new Float64Array(MAX_POINTS * FIELDS).fill(NaN);
    series.set(values, ((this.#count - 1) % MAX_POINTS) * FIELDS);
    this.#series.delete(subject);
    this.#series.set(subject, series);
    this.#current.add(subject);
    if (this.#series.size <= MAX_SERIES) return;
    this.#series.delete([...this.#series.keys()].find((one) => one !== 'cluster')!);
  }

  /**
   * Returns the points of a subject, oldest first, and includes it in the next samples.
   * @throws MqError if the subject does not exist, or the user may not see it
   */
  async read(source: Source, subject: Subject): Promise<HistoryPoint[]> {
    if (this.#count === 0) await this.sample(source);
    if (!this.#current.has(subject)) {
      const readings = await readOne(source, subject).catch((error: unknown) => {
        // The past remains readable during an outage.
        if (isMqError(error) && error.retryable) return [];
        throw error;
      });
      for (const reading of readings) this.#record(reading);
    }
    this.#watch(subject);
    const past = await this.#pastOf(source, subject);
    return withPast(this.#pointsOf(subject), past);
  }

  /** While a broker group does not respond, the previous result remains. */
  #pastOf(source: Source, subject: Subject): Promise<readonly HistorySample[]> {
    const last = this.#past.get(subject);
    const atMs = Date.now();
    if (last !== undefined && atMs < last.atMs + PAST_INTERVAL_MS) return last.samples;
    const previous = last?.samples ?? [];
    const samples = readPast(source, subject).then(
      (loaded) => (loaded.length > 0 ? loaded : previous),
      (error: unknown) => (isRefusal(error) ? [] : previous),
    );
    this.#past.renew(subject, { atMs, samples });
    return samples;
  }

  #pointsOf(subject: Subject): HistoryPoint[] {
    const series = this.#series.get(subject);
    if (series === undefined) return [];
    const points: HistoryPoint[] = [];
    for (let index = Math.max(0, this.#count - MAX_POINTS); index < this.#count; index++) {
      const slot = index % MAX_POINTS;
      const at = (field: number): number | null => {
        const value = series[slot * FIELDS + field]!;
        return Number.isNaN(value) ? null : rounded(value);
      };
      if (points.length === 0 && at(0) === null) continue;
      points.push({
        timeMs: this.#timesMs[slot]!,
        sentPerSecond: at(0),
        consumedPerSecond: at(1),
        lag: at(2),
        lagMs: at(3),
      });
    }
    return points;
  }

  #watch(subject: Subject): void {
    if (subject === 'cluster') return;
    this.#watchedUntilMs.renew(subject, Date.now() + WATCH_MS);
  }
}
