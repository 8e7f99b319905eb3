import { DurationHistogram, type Clock } from '@raftmq/base';
import { Traffic } from './traffic.js';

/** Calls of one method by the code they were answered with. */
export interface MethodProbe {
  readonly method: string;
  readonly byCode: Map<number, number>;
  /** From arrival to answer. Long polls count their waiting. */
  readonly durations: DurationHistogram;
}

/** Counters of the front door: plain fields, read when metrics are scraped. */
export class ApiProbe {
  readonly methods = new Map<string, MethodProbe>();
  readonly traffic: Traffic;
  /** Messages taken in and handed out, by topic; only topics that exist get a row. */
  readonly inByTopic = new Map<string, number>();
  readonly outByTopic = new Map<string, number>();
  /** Failures that no rule foresaw; each is logged with its cause. */
  unexpectedErrors = 0;
  receiveAborted = 0;
  receiveLost = 0;
  telemetryIgnored = 0;
  /** Settings that nobody asked for, because a group changed. */
  settingsPushed = 0;
  telemetryRefused = 0;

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

  /** Drops the counts of topics that are gone: over the months they are many. */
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

/** Counts one answered call. */
export function countCall(probe: MethodProbe, code: number, tookMs: number): void {
  probe.byCode.set(code, (probe.byCode.get(code) ?? 0) + 1);
  probe.durations.add(tookMs);
}
