import { DurationHistogram, type Clock } from '@raftmq/base';
import { Traffic } from './traffic.js';

/** The requests of one method, counted by status code. */
export interface MethodProbe {
  readonly method: string;
  readonly byCode: Map<number, number>;
  /** From arrival to response, including the wait of long polls. */
  readonly durations: DurationHistogram;
}

/** Request counters of all APIs: plain fields that are read when metrics are scraped. */
export class ApiProbe {
  readonly methods = new Map<string, MethodProbe>();
  readonly traffic: Traffic;
  /** Messages stored and delivered, by topic. Only existing topics get an entry. */
  readonly inByTopic = new Map<string, number>();
  readonly outByTopic = new Map<string, number>();
  /** Unexpected errors; see `reportUnexpected`. */
  unexpectedErrors = 0;
  receiveAborted = 0;
  receiveLost = 0;
  bodiesConverted = 0;
  bodiesFailed = 0;
  telemetryIgnored = 0;
  /** Settings pushed to consumers because their group's configuration changed. */
  settingsPushed = 0;
  telemetryRefused = 0;
  /** Messages that this replica read for remoting consumers as a follower or slave. */
  followerReads = 0;

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.traffic = new Traffic(clock);
  }

  method(name: string): MethodProbe {
    let probe = this.methods.get(name);
    if (probe === undefined) {
      probe = { method: name, byCode: new Map(), durations: new DurationHistogram() };
      this.methods.set(name, probe);
    }
    return probe;
  }

  /** Drops the counters of deleted topics, which would otherwise accumulate. */
  keepTopics(exists: (topic: string) => boolean): void {
    for (const counts of [this.inByTopic, this.outByTopic]) {
      for (const topic of counts.keys()) if (!exists(topic)) counts.delete(topic);
    }
    this.traffic.keepTopics(exists);
  }

  sent(topic: string, count: number, sizeBytes: number): void {
    this.traffic.countSent(topic, count, sizeBytes);
    this.inByTopic.set(topic, (this.inByTopic.get(topic) ?? 0) + count);
  }

  /** @param count 0 = the call found nothing */
  received(topic: string, group: string, count: number, sizeBytes: number): void {
    this.traffic.countReceived(topic, group, count, sizeBytes);
    if (count > 0) this.outByTopic.set(topic, (this.outByTopic.get(topic) ?? 0) + count);
  }
}

/** Counts one completed request. */
export function countCall(probe: MethodProbe, code: number, tookMs: number): void {
  probe.byCode.set(code, (probe.byCode.get(code) ?? 0) + 1);
  probe.durations.add(tookMs);
}
