import { type OptionTable, type ParsedOptions, UsageError } from '../command.js';
import { CLIENT_OPTIONS } from '../connection.js';

/** Flags of all benchmarks. */
export const LOAD_OPTIONS: OptionTable = {
  ...CLIENT_OPTIONS,
  protocol: { value: 'NAME', doc: 'client protocol; only grpc is supported', default: 'grpc' },
  duration: { value: 'DURATION', doc: 'how long to run', default: '30s' },
  watch: {
    value: 'WHAT',
    doc: '"brokers" reports their CPU use and event loop pauses, which wakes them every millisecond; "nothing" does not',
    choices: ['brokers', 'nothing'],
    default: 'brokers',
  },
  json: { doc: 'print the result as one line of JSON at the end' },
};

/** Flags of benchmarks that send. */
export const SEND_OPTIONS: OptionTable = {
  size: { value: 'BYTES', doc: 'message body size', default: '1024' },
  concurrency: { value: 'N', doc: 'requests in flight', default: '64' },
  batch: { value: 'N', doc: 'messages per request', default: '1' },
  rate: {
    value: 'R',
    doc: 'messages per second on a fixed schedule; 0 = as fast as possible',
    default: '0',
  },
};

/** Flags of benchmarks that read a backlog. */
export const READ_OPTIONS: OptionTable = {
  topic: { value: 'NAME', doc: 'topic; created if it does not exist', default: 'bench' },
  group: { value: 'NAME', doc: 'consumer group', default: 'bench' },
  count: { value: 'N', doc: 'stop after this many messages; 0 = no limit', default: '0' },
};

/** The parameters of a benchmark. */
export interface LoadOptions {
  readonly durationMs: number;
  readonly sizeBytes: number;
  readonly concurrency: number;
  readonly batch: number;
  /** Messages per second; 0 = closed loop. */
  readonly rate: number;
}

/** @throws UsageError for a value that is out of range */
export function readLoadOptions(options: ParsedOptions, sizeBytesMin: number): LoadOptions {
  options.choice('protocol', ['grpc']);
  const load = {
    durationMs: options.durationMs('duration', 100, 24 * 3_600_000),
    sizeBytes: options.integer('size', sizeBytesMin, 4 * 1024 * 1024),
    concurrency: options.integer('concurrency', 1, 10_000),
    batch: options.integer('batch', 1, 4_096),
    rate: options.integer('rate', 0, 10_000_000),
  };
  if (load.batch * load.sizeBytes > 32 * 1024 * 1024) {
    throw new UsageError('--batch times --size exceeds the request limit of 32 MiB');
  }
  return load;
}
