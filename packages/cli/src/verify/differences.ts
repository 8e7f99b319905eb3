import { createHash } from 'node:crypto';
import { decodeStoredMessage, propertyName, sysFlag, type StoredMessage } from '@raftmq/protocol';

const COMPRESSION_BITS = sysFlag.COMPRESSED | sysFlag.COMPRESSION_MASK;

const FIELDS: Readonly<Record<string, (message: StoredMessage) => unknown>> = {
  id: (message) => message.messageId,
  compression: (message) => message.sysFlag & COMPRESSION_BITS,
  'system flags': (message) => message.sysFlag & ~(COMPRESSION_BITS | sysFlag.STORE_HOST_IPV6),
  flag: (message) => message.flag,
  'born time': (message) => message.bornTimestampMs,
  'born host': (message) => message.bornHost,
  'retry count': (message) => message.reconsumeTimes,
};

/**
 * Names the fields in which a copy differs from its original. The topic, the position, and the time
 * and host of storage belong to a cluster, and are not compared.
 */
export function differences(originalRecord: Buffer, copyRecord: Buffer): string[] {
  const original = decodeStoredMessage(originalRecord);
  const copy = decodeStoredMessage(copyRecord);
  const names = Object.keys(FIELDS).filter(
    (name) => FIELDS[name]!(original) !== FIELDS[name]!(copy),
  );
  if (!original.body.equals(copy.body)) names.push('body');
  for (const name of new Set([...original.properties.keys(), ...copy.properties.keys()]))
    if (
      name !== propertyName.UNIQ_KEY &&
      original.properties.get(name) !== copy.properties.get(name)
    )
      names.push(`property ${name}`);
  return names;
}

/** A hash of the fields that {@link differences} compares. */
export function fingerprint(record: Buffer): string {
  const message = decodeStoredMessage(record);
  const fields = Object.values(FIELDS).map((field) => field(message));
  const text = JSON.stringify([fields, [...message.properties].sort()]);
  return createHash('sha256').update(text).update(message.body).digest('base64');
}
