import { brokerDefaults } from '@raftmq/protocol';
import {
  type CommandContext,
  type OptionTable,
  type ParsedOptions,
  UsageError,
} from '../command.js';
import { CLIENT_OPTIONS, clientOptionsOf } from '../connection.js';
import { type LoadEnd, type SendPace } from './loads.js';
import { RECEIVE_BATCH_MAX } from './receiver.js';
import { MESSAGE_FIELDS, type MessageField } from './send-template.js';
import { type RequestShape } from './sender.js';
import { topicNames, type TargetOptions } from './target.js';

const MIB = 1024 * 1024;
const MAX_TOPICS = 10_000;
/** A sender keeps one encoded request for each topic. */
const MAX_TEMPLATES_MIB = 256;

/** The flags that select the topics. */
export function topicOptions(defaultName: string): OptionTable {
  return {
    topic: { value: 'NAME', doc: 'topic; created if it does not exist', default: defaultName },
    topics: {
      value: 'N',
      doc: 'spread the load over this many topics, named NAME-0, NAME-1 and so on',
      default: '1',
    },
    queues: {
      value: 'N',
      doc: `queues of each topic on each broker group; without it, new topics get ${brokerDefaults.queuesPerTopic}`,
    },
  };
}

/** Flags of all benchmarks. */
export const LOAD_OPTIONS: OptionTable = {
  ...CLIENT_OPTIONS,
  protocol: { value: 'NAME', doc: 'client protocol; only grpc is supported', default: 'grpc' },
  headers: {
    value: 'CLIENT',
    doc: '"java" sends the headers of the official Java SDK and gets its body digest; "raftmq" does so for @raftmq/client',
    choices: ['java', 'raftmq'],
    default: 'java',
  },
  duration: { value: 'DURATION', doc: 'how long to run', default: '30s' },
  count: { value: 'N', doc: 'stop after this many messages; 0 = no limit', default: '0' },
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
  fields: {
    value: 'LIST',
    doc: 'what a message has besides its body, separated by commas, or "none"',
    default: MESSAGE_FIELDS.join(),
  },
  concurrency: { value: 'N', doc: 'requests in flight', default: '64' },
  batch: { value: 'N', doc: 'messages per request', default: '1' },
  rate: {
    value: 'R',
    doc: 'messages per second on a fixed schedule; 0 = as fast as possible',
    default: '0',
  },
};

/** Flags of benchmarks that acknowledge. */
export const ACK_OPTIONS: OptionTable = {
  'ack-batch': {
    value: 'N',
    doc: `messages per acknowledgment request, 1 .. ${RECEIVE_BATCH_MAX}; the official SDKs use 1`,
    default: '1',
  },
};

/**
 * @param group the consumer group, or '' for a producer
 * @throws UsageError for a value that is out of range, as do the other functions in this file
 */
export async function readTargetOptions(
  { options, output }: CommandContext,
  group: string,
): Promise<TargetOptions> {
  options.choice('protocol', ['grpc']);
  const topics = topicNames(options.text('topic'), options.integer('topics', 1, MAX_TOPICS));
  return {
    topics,
    queues: options.has('queues') ? options.integer('queues', 1, 1_024) : null,
    group,
    headers: options.choice('headers', ['java', 'raftmq']),
    onCreate: (topic) =>
      output.note(`creating the topic ${topic}${topics.length > 1 ? ' and others' : ''}`),
    connection: await clientOptionsOf(options),
  };
}

export function readLoadEnd({ options, signal }: CommandContext): LoadEnd {
  return {
    durationMs: options.durationMs('duration', 100, 24 * 3_600_000),
    count: options.integer('count', 0, 1e12),
    signal,
  };
}

export function readAckBatch(options: ParsedOptions): number {
  return options.integer('ack-batch', 1, RECEIVE_BATCH_MAX);
}

export function readSendOptions(
  options: ParsedOptions,
  sizeBytesMin: number,
): RequestShape & SendPace {
  const load = {
    sizeBytes: options.integer('size', sizeBytesMin, 16 * MIB),
    fields: readFields(options.text('fields')),
    concurrency: options.integer('concurrency', 1, 10_000),
    batch: options.integer('batch', 1, 4_096),
    rate: options.integer('rate', 0, 10_000_000),
  };
  const requestBytes = load.batch * load.sizeBytes;
  if (requestBytes > 32 * MIB) {
    throw new UsageError('--batch times --size exceeds the request limit of 32 MiB');
  }
  if (options.integer('topics', 1, MAX_TOPICS) * requestBytes > MAX_TEMPLATES_MIB * MIB) {
    throw new UsageError(
      `--topics times --batch times --size exceeds ${MAX_TEMPLATES_MIB} MiB; lower one of them`,
    );
  }
  return load;
}

function readFields(text: string): MessageField[] {
  if (text === 'none') return [];
  return text.split(',').map((word) => {
    const field = MESSAGE_FIELDS.find((known) => known === word);
    if (field !== undefined) return field;
    throw new UsageError(
      `--fields is "${text}"; it must be "none", or a list of ${MESSAGE_FIELDS.join(', ')}`,
    );
  });
}
