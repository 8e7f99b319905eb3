import { MqError } from '@raftmq/base';
import {
  checkTopicName,
  DEFAULT_QUOTA,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  TRACE_TOPIC,
  type QuotaKind,
  type QuotaLimit,
} from '@raftmq/protocol';
import { BinaryReader, BinaryWriter } from '../../state/common/binary.js';

/** The limits that a quota sets. Infinity overrides a limit of the default quota. */
export type Limits = Readonly<Partial<Record<QuotaLimit, number>>>;

const FORMAT_VERSION = 1;
const NAME_LENGTH_MAX = 128;
const LIMIT_MAX = 2 ** 48;

export function quotaKey(kind: QuotaKind, name: string): string {
  return `quota/${kind}/${name}`;
}

export function encodeLimits(limits: Limits): Buffer {
  const writer = new BinaryWriter();
  writer.byte(FORMAT_VERSION);
  QUOTA_LIMITS.forEach((limit, number) => {
    const max = limits[limit];
    if (max === undefined) return;
    writer.byte(number);
    writer.varint(max === Infinity ? 0 : max + 1);
  });
  return writer.finish();
}

/**
 * Skips the limits that a newer version has added.
 * @throws MqError if the value is malformed or has another format version
 */
export function decodeLimits(value: Buffer): Limits {
  const reader = new BinaryReader(value, 0, value.length, 'a quota record');
  if (reader.byte() !== FORMAT_VERSION) reader.fail('has an unknown format version');
  const limits: Partial<Record<QuotaLimit, number>> = {};
  while (reader.remainingBytes > 0) {
    const [limit, stored] = [QUOTA_LIMITS[reader.byte()], reader.varint()];
    if (limit !== undefined) limits[limit] = stored === 0 ? Infinity : stored - 1;
  }
  return limits;
}

/** @throws MqError BAD_REQUEST or ILLEGAL_TOPIC if no quota can have this kind and name */
export function checkQuotaName(kind: string, name: string): QuotaKind {
  const known = QUOTA_KINDS.find((one) => one === kind);
  if (known === undefined)
    throw new MqError('BAD_REQUEST', `the kind of a quota must be ${QUOTA_KINDS.join(', ')}`);
  if (name === DEFAULT_QUOTA) return known;
  if (known === 'topic' && name !== TRACE_TOPIC) checkTopicName(name);
  const pattern = known === 'namespace' ? /^[\w|-]+$/ : /^[^\p{C}/,*]+$/u;
  if (name.length > NAME_LENGTH_MAX || !pattern.test(name))
    throw new MqError(
      'BAD_REQUEST',
      `${JSON.stringify(name.slice(0, NAME_LENGTH_MAX))} is not the name of a ${known}; give one exact name, or ${DEFAULT_QUOTA} for the default quota`,
    );
  return known;
}

/** @throws MqError BAD_REQUEST if a quota of this kind cannot have this limit or this value */
export function checkLimit(kind: QuotaKind, name: string, max: number): QuotaLimit {
  const limit = QUOTA_LIMITS.find((one) => one === name);
  if (limit === undefined)
    throw new MqError('BAD_REQUEST', `the limits of a quota are ${QUOTA_LIMITS.join(', ')}`);
  if (kind === 'topic' && (limit === 'topics' || limit === 'groups'))
    throw new MqError(
      'BAD_REQUEST',
      `the limit ${limit} applies to a user or a namespace, not to a topic`,
    );
  const min = limit.endsWith('PerSecond') ? 1 : 0;
  if (max !== Infinity && !(Number.isInteger(max) && max >= min && max <= LIMIT_MAX))
    throw new MqError(
      'BAD_REQUEST',
      `the limit ${limit} is ${max}; it must be an integer from ${min} to ${LIMIT_MAX}, or unlimited`,
    );
  return limit;
}
