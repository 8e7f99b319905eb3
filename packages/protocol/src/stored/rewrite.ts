/*
 * The one way to copy a stored message. The mirror, restores, migrations, retries and dead-letter
 * resends all call {@link copyStoredMessage}.
 *
 * Invariant: a copy differs from its original only in what the caller names. The body is never
 * decompressed, and properties keep their bytes and their order.
 */

import { isSafeInt64, MqError, readUInt32 } from '@raftmq/base';
import { bodyCrc } from '../model/body-digest.js';
import { nameLimits } from '../model/limits.js';
import { type CopyOrigin, storedOriginField, writeOrigin } from './origin.js';
import { NAME_END, PROPERTIES_SIZE_BYTES_MAX, VALUE_END } from './properties.js';
import {
  isStoredMessage,
  propertiesLengthAt,
  storedBody,
  storedBodyCrc,
  storedBodySizeBytes,
  storedBodyStart,
  storedProperties,
  storedSysFlag,
} from './stored-fields.js';
import { type StoredHost } from './stored-host.js';
import { sysFlag } from './stored-message.js';

/** What differs between a copy and its original. Whatever is left out stays as it is. */
export interface CopyChanges {
  /** The full name of the copy's topic. */
  readonly topic?: string;
  readonly storeHost?: StoredHost;
  readonly reconsumeTimes?: number;
  /** Where the copy came from. The original's own origin is never inherited. */
  readonly origin?: CopyOrigin;
  /** Properties to set. A null value removes the property. */
  readonly properties?: Readonly<Record<string, string | null>> | undefined;
}

/**
 * Copies a stored message. The queue, offset, position and store timestamp of the copy are set when
 * it is placed in the log.
 *
 * @param record exactly one record in the stored layout
 * @throws MqError MESSAGE_PROPERTIES_TOO_LARGE only if `changes.properties` makes the properties
 *   exceed 32,767 bytes; ILLEGAL_TOPIC if the topic name is too long
 */
export function copyStoredMessage(record: Buffer, changes: CopyChanges): Buffer {
  const bodyAt = storedBodyStart(record);
  const topicAt = bodyAt + storedBodySizeBytes(record);
  const propertiesAt = propertiesLengthAt(record);
  const flags = storedSysFlag(record);
  const hostEnd = bodyAt - 16;
  const hostAt = hostEnd - hostSizeBytes(flags, sysFlag.STORE_HOST_IPV6);
  const host = changes.storeHost?.bytes ?? record.subarray(hostAt, hostEnd);
  const topic =
    changes.topic === undefined
      ? record.subarray(topicAt + 1, propertiesAt)
      : Buffer.from(changes.topic);
  if (topic.length > nameLimits.topicLengthMax)
    throw new MqError(
      'ILLEGAL_TOPIC',
      `the topic name has ${topic.length} bytes; the limit is ${nameLimits.topicLengthMax}`,
    );
  const properties =
    changes.properties === undefined
      ? record.subarray(propertiesAt + 2)
      : changedProperties(record, changes.properties);
  const copy = Buffer.concat([
    record.subarray(0, hostAt),
    host,
    record.subarray(hostEnd, topicAt),
    Buffer.of(topic.length),
    topic,
    Buffer.of(properties.length >>> 8, properties.length & 0xff),
    properties,
  ]);
  copy.writeInt32BE(copy.length, 0);
  const hostFlag = host.length > 8 ? sysFlag.STORE_HOST_IPV6 : 0;
  copy.writeInt32BE((flags & ~sysFlag.STORE_HOST_IPV6) | hostFlag, 36);
  if (changes.reconsumeTimes !== undefined)
    copy.writeInt32BE(changes.reconsumeTimes, hostAt + host.length);
  writeOrigin(storedOriginField(copy), changes.origin);
  return copy;
}

/**
 * Checks a record that does not come from this broker's log, so that reading its fields is safe.
 *
 * @throws MqError BAD_REQUEST if the bytes are not exactly one stored message with an intact body
 */
export function checkStoredMessage(record: Buffer): void {
  const fault = faultOf(record);
  if (fault !== null)
    throw new MqError(
      'BAD_REQUEST',
      `a record of ${record.length} bytes is not a stored message: ${fault}`,
    );
}

/**
 * Splits the records that another server has sent into views of `bytes`.
 *
 * @throws like {@link checkStoredMessage}
 */
export function checkedRecords(bytes: Buffer): Buffer[] {
  const records: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += records.at(-1)!.length) {
    const record = bytes.subarray(at, at + (at + 4 > bytes.length ? 4 : readUInt32(bytes, at)));
    checkStoredMessage(record);
    records.push(record);
  }
  return records;
}

function faultOf(record: Buffer): string | null {
  if (record.length < 40 || !isStoredMessage(record)) return 'its magic number is wrong';
  if (record.readUInt32BE(0) !== record.length) return 'its size field is wrong';
  const bodyAt = storedBodyStart(record);
  if (bodyAt > record.length) return 'it ends before its body';
  const topicAt = bodyAt + record.readUInt32BE(bodyAt - 4);
  if (topicAt >= record.length) return 'it ends inside its body';
  const propertiesAt = topicAt + 1 + record[topicAt]! + 2;
  if (propertiesAt > record.length) return 'it ends inside its topic';
  if (propertiesAt + record.readInt16BE(propertiesAt - 2) !== record.length)
    return 'the size of its properties is wrong';
  const bornMs = record.readBigInt64BE(40);
  if (!Number.isSafeInteger(Number(bornMs))) return `its born time ${bornMs} is out of range`;
  const storeTimeAt = 48 + hostSizeBytes(storedSysFlag(record), sysFlag.BORN_HOST_IPV6);
  if (![20, 28, storeTimeAt].every((at) => isSafeInt64(record, at)))
    return 'its offset, position or store time is out of range';
  return bodyCrc(storedBody(record)) === storedBodyCrc(record)
    ? null
    : 'its body does not match its checksum';
}

function hostSizeBytes(flags: number, ipv6Bit: number): number {
  return (flags & ipv6Bit) === 0 ? 8 : 20;
}

function changedProperties(record: Buffer, changes: Record<string, string | null>): Buffer {
  const parts: Buffer[] = [];
  const valueEnd = Buffer.from(VALUE_END);
  for (const cursor = storedProperties(record); cursor.next();) {
    if (Object.hasOwn(changes, record.toString('utf8', cursor.nameStart, cursor.nameEnd))) continue;
    parts.push(record.subarray(cursor.nameStart, cursor.valueEnd), valueEnd);
  }
  for (const [name, value] of Object.entries(changes))
    if (value !== null) parts.push(Buffer.from(name + NAME_END + value + VALUE_END));
  const properties = Buffer.concat(parts);
  if (properties.length <= PROPERTIES_SIZE_BYTES_MAX) return properties;
  throw new MqError(
    'MESSAGE_PROPERTIES_TOO_LARGE',
    `all properties of the copy take ${properties.length} bytes; the limit is ${PROPERTIES_SIZE_BYTES_MAX}`,
  );
}
