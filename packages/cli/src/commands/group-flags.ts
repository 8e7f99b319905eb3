import { type ConsumerGroupInfo } from '@raftmq/client';
import { type OptionTable, type ParsedOptions, UsageError } from '../command.js';
import { durationMsOf, timeOf } from '../times.js';

type RetryPolicy = NonNullable<ConsumerGroupInfo['retryPolicy']>;
type ConsumeFrom = NonNullable<ConsumerGroupInfo['consumeFrom']>;

/** Consumer group settings, shared by `group create` and `group update`. */
export const GROUP_OPTIONS: OptionTable = {
  'retry-waits': {
    value: 'LIST',
    doc: 'delays before each retry, such as 1s,5s,30s; the last one repeats',
  },
  'retry-exponential': {
    value: 'INITIAL,MAX,FACTOR',
    doc: 'exponential backoff, such as 5s,2h,2',
  },
  'retry-policy': {
    value: 'JSON',
    doc: 'the retry policy in RocketMQ JSON format, of type EXPONENTIAL or CUSTOMIZED',
  },
  'consume-from': {
    value: 'first|last|TIME',
    doc: 'start position in a topic that the group has not consumed yet',
    choices: ['first', 'last'],
  },
  'consume-enable': {
    value: 'true|false',
    doc: 'false pauses delivery to the group; long polls keep waiting',
    choices: ['true', 'false'],
  },
  'lite-wildcard': {
    value: 'true|false',
    doc: 'true: the members share all lite topics, without subscribing to them',
    choices: ['true', 'false'],
  },
};

/** Returns the settings that the flags give. The others are omitted. */
export function groupChanges(options: ParsedOptions): {
  retryPolicy?: RetryPolicy;
  consumeFrom?: ConsumeFrom;
  consumeEnabled?: boolean;
  liteWildcard?: boolean;
} {
  const retryPolicy = retryPolicyOf(options);
  return {
    ...(retryPolicy === null ? {} : { retryPolicy }),
    ...(options.has('consume-from') ? { consumeFrom: consumeFromOf(options) } : {}),
    ...(options.has('consume-enable') ? { consumeEnabled: options.flag('consume-enable') } : {}),
    ...(options.has('lite-wildcard') ? { liteWildcard: options.flag('lite-wildcard') } : {}),
  };
}

/** Describes a retry policy in one line. */
export function retryPolicyText(policy: RetryPolicy | undefined): string {
  if (policy === undefined) return "retries after RocketMQ's default delays, 1 s to 2 h";
  if (policy.kind === 'list') return `retries after ${policy.waitsMs.map(seconds).join(', ')}`;
  const { initialMs, maxMs, multiplier } = policy;
  return `retries after ${seconds(initialMs)}, times ${multiplier}, up to ${seconds(maxMs)}`;
}

/** Describes a group's start position. */
export function consumeFromText(consumeFrom: ConsumeFrom | undefined): string {
  if (consumeFrom?.kind === 'timestamp') return new Date(consumeFrom.timestampMs).toISOString();
  return consumeFrom?.kind === 'last' ? 'after the last message' : 'at the first message';
}

function retryPolicyOf(options: ParsedOptions): RetryPolicy | null {
  const given = ['retry-waits', 'retry-exponential', 'retry-policy'].filter((name) =>
    options.has(name),
  );
  if (given.length > 1) throw new UsageError(`use only one of --${given.join(', --')}`);
  if (options.has('retry-waits')) {
    const waitsMs = options.text('retry-waits').split(',');
    return { kind: 'list', waitsMs: waitsMs.map((wait) => duration('retry-waits', wait)) };
  }
  if (options.has('retry-exponential')) {
    const [initial = '', max = '', factor = '', ...rest] = options
      .text('retry-exponential')
      .split(',');
    const multiplier = Number(factor);
    if (rest.length > 0 || factor === '' || !(multiplier >= 1)) {
      throw new UsageError('--retry-exponential takes three values, such as 5s,2h,2');
    }
    const initialMs = duration('retry-exponential', initial);
    return {
      kind: 'exponential',
      initialMs,
      maxMs: duration('retry-exponential', max),
      multiplier,
    };
  }
  return options.has('retry-policy') ? policyOfJson(options.text('retry-policy')) : null;
}

interface JsonPolicy {
  readonly type?: unknown;
  readonly exponentialRetryPolicy?: {
    readonly initial?: unknown;
    readonly max?: unknown;
    readonly multiplier?: unknown;
  };
  readonly customizedRetryPolicy?: { readonly next?: unknown };
}

function policyOfJson(text: string): RetryPolicy {
  let json: JsonPolicy | null = null;
  try {
    json = JSON.parse(text) as JsonPolicy | null;
  } catch {
    // Reported below, together with the expected format.
  }
  const { initial, max, multiplier } = json?.exponentialRetryPolicy ?? {};
  const next = json?.customizedRetryPolicy?.next;
  if (
    json?.type === 'EXPONENTIAL' &&
    typeof initial === 'number' &&
    typeof max === 'number' &&
    typeof multiplier === 'number'
  ) {
    return { kind: 'exponential', initialMs: initial, maxMs: max, multiplier };
  }
  if (
    json?.type === 'CUSTOMIZED' &&
    Array.isArray(next) &&
    next.every((wait) => typeof wait === 'number')
  ) {
    return { kind: 'list', waitsMs: next };
  }
  throw new UsageError(
    '--retry-policy takes {"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":MS,"max":MS,"multiplier":N}} ' +
      'or {"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[MS,…]}}',
  );
}

function consumeFromOf(options: ParsedOptions): ConsumeFrom {
  const word = options.text('consume-from');
  if (word === 'first' || word === 'last') return { kind: word };
  const timestampMs = timeOf(word, Date.now());
  if (timestampMs !== null) return { kind: 'timestamp', timestampMs };
  throw new UsageError(
    `--consume-from is "${word}"; it must be first, last, or a time such as 2026-01-31T12:00:00Z or 30m (ago)`,
  );
}

function duration(flag: string, text: string): number {
  const ms = durationMsOf(text.trim());
  if (ms !== null) return ms;
  throw new UsageError(`--${flag}: "${text}" is not a duration such as 500ms, 30s, 5m or 2h`);
}

function seconds(waitMs: number): string {
  return waitMs % 1000 === 0 ? `${waitMs / 1000} s` : `${waitMs} ms`;
}
