/*
 * The last hour of rates and lag, so that the console's charts begin before the first login.
 *
 * The leader takes a sample at every multiple of the interval, so that those of all broker groups
 * can be added up, and sends it to the other replicas, so that it outlives the leader. Samples are
 * only in memory. They are computed in short slices, from counters that exist anyway.
 */

import {
  errorText,
  gauge,
  PeriodicTask,
  Slicer,
  type Clock,
  type Logger,
  type Meter,
  type ProbedMetric,
  type Steps,
} from '@raftmq/base';
import { type peerProto } from '@raftmq/rpc';
import { type PeerCalls } from '../../../cluster/peers/peer-calls.js';
import { groupProgress, type ProgressSource } from '../../common/consumer-progress.js';
import { ReadBudget } from '../../common/filtered-backlog.js';
import { rateOf, RECENT, type Traffic } from '../../common/traffic.js';
import { groupBy, total } from './group-summary.js';
import { ROWS_PER_KIND_MAX, SAMPLE_INTERVAL_MS, SampleTable } from './sample-table.js';

const PEER_TIMEOUT_MS = 2_000;
/** Shortly after a multiple of the interval, this window starts at the previous one. */
const WINDOW = { spanMs: SAMPLE_INTERVAL_MS + RECENT.stepMs, stepMs: RECENT.stepMs };
/** A timer can fire slightly before its time on the wall clock. */
const DELAY_MS = 50;

type Row = peerProto.SampleRow;

interface TrafficHistoryOptions {
  readonly progress: ProgressSource;
  readonly traffic: Traffic;
  readonly peers: Pick<PeerCalls, 'askOthers'>;
  readonly leads: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Takes and keeps the samples of one broker group. */
export class TrafficHistory {
  readonly task: PeriodicTask;
  readonly samples = new SampleTable();
  readonly #options: TrafficHistoryOptions;

  constructor(options: TrafficHistoryOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.task = new PeriodicTask({
      clock,
      intervalMs: () => SAMPLE_INTERVAL_MS - (clock.wallMs() % SAMPLE_INTERVAL_MS) + DELAY_MS,
      run: () => this.#sample(),
      onError: (error) => logger.warn({ error: errorText(error) }, 'traffic sample failed'),
    });
  }

  metrics(): ProbedMetric[] {
    const help =
      "Series of rates and lag that this replica keeps for the console's charts. At the limit, the least recently active one is dropped.";
    return [gauge('raftmq_traffic_history_series', help, () => this.samples.seriesCount)];
  }

  async #sample(): Promise<void> {
    const { leads, peers, clock } = this.#options;
    const steps = takeSample(this.#options);
    const slicer = new Slicer(clock);
    while (this.task.isStarted && leads()) {
      const step = steps.next();
      if (step.done === true) {
        this.samples.add(step.value);
        await peers.askOthers('NoteSample', step.value, PEER_TIMEOUT_MS);
        return;
      }
      if (slicer.isDue) await slicer.pause();
    }
  }
}

function* takeSample({
  progress,
  traffic,
  clock,
}: TrafficHistoryOptions): Steps<peerProto.NoteSampleRequest> {
  const timeMs = Math.round(clock.wallMs() / SAMPLE_INTERVAL_MS) * SAMPLE_INTERVAL_MS;
  const rate = (meter: Meter | undefined): number => rateOf(meter, WINDOW, clock.wallMs());
  const all = {
    subject: 'cluster',
    inRate: rate(traffic.sent),
    outRate: rate(traffic.received),
    lag: 0,
  };
  const groups = new TopRows();
  const topics = new TopRows();
  const budget = new ReadBudget();
  const maxLags = new Map<string, number>();
  for (const group of progress.tables.groups.keys()) {
    const row = { subject: `group ${group}`, inRate: 0, outRate: 0, lag: 0 };
    const queues = yield* groupProgress(progress, group, budget);
    for (const [topic, own] of groupBy(queues, (queue) => queue.topic)) {
      const lag = total(own, (queue) => queue.lag);
      if (lag > (maxLags.get(topic) ?? 0)) maxLags.set(topic, lag);
      row.lag += lag;
      row.inRate += rate(traffic.topic(topic)?.sent);
      row.outRate += rate(traffic.reader(topic, group)?.received);
    }
    all.lag += row.lag;
    groups.add(row);
    yield;
  }
  for (const topic of progress.tables.topics.keys()) {
    yield;
    const meters = traffic.topic(topic);
    const lag = maxLags.get(topic) ?? 0;
    if (meters === undefined && lag === 0) continue;
    const outRate = total(meters?.readers.values() ?? [], ({ received }) => rate(received));
    topics.add({ subject: `topic ${topic}`, inRate: rate(meters?.sent), outRate, lag });
  }
  const rows = [all, ...groups.trimmed(), ...topics.trimmed()];
  return { timeMs, rows, complete: groups.isComplete && topics.isComplete };
}

/** The messages that were sent or delivered in one interval, or are waiting. */
const weightOf = ({ inRate, outRate, lag }: Row): number =>
  ((inRate + outRate) * SAMPLE_INTERVAL_MS) / 1_000 + lag;

/** Selects the rows with the most messages, and never sorts more than a few hundred. */
class TopRows {
  isComplete = true;
  readonly #rows: Row[] = [];

  add(row: Row): void {
    if (weightOf(row) > 0 && this.#rows.push(row) >= 2 * ROWS_PER_KIND_MAX) this.trimmed();
  }

  trimmed(): readonly Row[] {
    const dropped = this.#rows.sort((a, b) => weightOf(b) - weightOf(a)).splice(ROWS_PER_KIND_MAX);
    this.isComplete &&= dropped.length === 0;
    return this.#rows;
  }
}
