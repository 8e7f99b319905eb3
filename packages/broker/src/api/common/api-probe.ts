import { type Clock, Histogram, counterMetrics, countersOf, type ProbedMetric } from '@raftmq/base';
import { statusCode, type messageType } from '@raftmq/protocol';
import { Traffic } from './traffic.js';
import { TopicCounts } from '../../leader/common/topic-counts.js';
import { RefusedClients } from '@raftmq/rpc';

/** A value of the label `message_type`. */
export type TypeLabel = Lowercase<keyof typeof messageType>;

/** RocketMQ's buckets for the size of a message. */
const SIZE_BOUNDS_BYTES = [1, 4, 512, 1_024, 2_048, 4_096].map((kiB) => kiB * 1_024);
/** RocketMQ's buckets for all remoting requests, and for those that create a topic or group. */
export const RESPONSE_BOUNDS_MS = [1, 3, 5, 7, 10, 100, 1_000, 2_000, 3_000];
export const CREATION_BOUNDS_MS = [10, 100, 1_000, 3_000, 5_000];
const RECORDED_BOUNDS_MS = [...RESPONSE_BOUNDS_MS, 5_000];

const COUNTERS = {
  settingsPushed: [
    'raftmq_api_settings_pushed_total',
    'Settings sent to consumers whose group had changed.',
  ],
  telemetryIgnored: ['raftmq_api_telemetry_ignored_total', 'Telemetry commands that were ignored.'],
  telemetryRefused: [
    'raftmq_api_telemetry_refused_total',
    'Telemetry streams closed because of an invalid command or a limit.',
  ],
  receiveForwarderSilent: [
    'raftmq_api_receive_forwarder_silent_total',
    'Receives whose messages were released because the replica that had forwarded them did not respond.',
  ],
  receiveAborted: [
    'raftmq_api_receive_aborted_total',
    'Receives whose messages were released because the client had disconnected.',
  ],
  receiveLost: [
    'raftmq_api_receive_lost_total',
    'Receive responses that may not have reached their client.',
  ],
  followerReads: [
    'raftmq_follower_read_messages_total',
    'Messages that this replica delivered from its own disk as a follower or slave.',
  ],
  popUnknownLimit: [
    'raftmq_pop_unknown_limit_messages_total',
    'Messages delivered in POP mode to a client that did not report its maxReconsumeTimes.',
  ],
  popAcksRefused: [
    'raftmq_pop_acks_refused_total',
    'POP acknowledgments refused because the client had lowered its maxReconsumeTimes or did not confirm it. The messages are delivered again.',
  ],
} as const;

/** The requests of one method, counted by status code. */
export interface MethodProbe {
  readonly method: string;
  readonly byCode: Map<number, number>;
  /** From arrival to response, including the wait of long polls. */
  readonly durations: Histogram;
  /** The same durations by response code, for remoting methods. */
  readonly byResponse: Map<number, Histogram>;
}

export function apiCounterMetrics({ counts }: ApiProbe): ProbedMetric[] {
  return counterMetrics(COUNTERS, counts);
}

/** Request counters of all APIs: plain fields that are read when metrics are scraped. */
export class ApiProbe {
  readonly methods = new Map<string, MethodProbe>();
  readonly counts = countersOf(COUNTERS);
  readonly traffic: Traffic;
  /** Messages stored, by topic and message type. */
  readonly stored = new TopicCounts(SIZE_BOUNDS_BYTES);
  /** Messages delivered, by topic and consumer group. */
  readonly delivered = new TopicCounts();
  /** Unexpected errors; see `reportFailure`. */
  unexpectedErrors = 0;
  bodiesConverted = 0;
  bodiesFailed = 0;
  /** The remoting clients that take this broker for a NameServer. */
  readonly routeQueries = new RefusedClients<{ readonly host: string }>();

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.traffic = new Traffic(clock);
  }

  method(name: string): MethodProbe {
    let probe = this.methods.get(name);
    if (probe === undefined) {
      probe = {
        method: name,
        byCode: new Map(),
        durations: Histogram.ofLatency(),
        byResponse: new Map(),
      };
      this.methods.set(name, probe);
    }
    return probe;
  }

  sent(topic: string, count: number, sizeBytes: number, type: TypeLabel = 'normal'): void {
    this.traffic.countSent(topic, count, sizeBytes);
    this.stored.add(topic, type, count, sizeBytes)?.add(sizeBytes / count);
  }

  /** @param count 0 = the call found nothing */
  received(topic: string, group: string, count: number, sizeBytes: number): void {
    this.traffic.countReceived(topic, group, count, sizeBytes);
    this.delivered.add(topic, group, count, sizeBytes);
  }
}

/** Counts one completed request. */
export function countCall(probe: MethodProbe, code: number, tookMs: number): void {
  probe.byCode.set(code, (probe.byCode.get(code) ?? 0) + 1);
  probe.durations.add(tookMs);
}

/** Counts sends that were refused by their headers. They have no duration. */
export function countRefusedEarly({ byCode }: MethodProbe, count: number): void {
  const code = statusCode.TOO_MANY_REQUESTS;
  byCode.set(code, (byCode.get(code) ?? 0) + count);
}

/** Adds the response code of a remoting request to {@link countCall}. */
export function countResponse({ byResponse }: MethodProbe, code: number, tookMs: number): void {
  if (!byResponse.has(code)) byResponse.set(code, new Histogram(RECORDED_BOUNDS_MS));
  byResponse.get(code)!.add(tookMs);
}
