/* What a remoting consumer needs in a message, and a stored record may lack. */

import { type Allocator, heapAllocator, readUInt16, writeInt16, writeInt32 } from '@raftmq/base';
import { encodeOffsetMessageId } from '../stored/offset-message-id.js';
import { parseStoredHost } from '../stored/stored-host.js';
import {
  propertyName,
  NAME_END,
  PROPERTIES_SIZE_BYTES_MAX,
  VALUE_END,
} from '../stored/properties.js';
import {
  hasStoredRegion,
  storedMessageId,
  storedProperty,
  storedStoreHost,
  storedPhysicalOffset,
  propertiesLengthAt,
} from '../stored/stored-fields.js';
import { unsealStoredMessage } from '../stored/record-checksum.js';
import { GENERATED_ID_PREFIX, REGION } from './send.js';

const GENERATED_START = Buffer.from(propertyName.UNIQ_KEY + NAME_END + GENERATED_ID_PREFIX);
const REGION_PROPERTY = propertyName.REGION + NAME_END + REGION + VALUE_END;
const REGION_BYTES = Buffer.from(REGION_PROPERTY);
const NOTHING = Buffer.alloc(0);

/**
 * The ID that a remoting consumer sees. A producer that sets no ID learns only the offset message
 * ID, so that is shown, also in retries and dead letters.
 */
export function shownMessageId(record: Buffer): string | null {
  if (!hasGeneratedId(record)) return storedMessageId(record);
  return (
    storedProperty(record, propertyName.ORIGIN_MESSAGE_ID) ??
    encodeOffsetMessageId(parseStoredHost(storedStoreHost(record)), storedPhysicalOffset(record))
  );
}

/**
 * The records with their {@link shownMessageId} and a region, without which the Java client drops
 * the trace of a consumption. A record that has no space for them stays as it is.
 *
 * @param target is asked once, for the memory of the result
 * @returns all records in one Buffer; null if none of them changes
 */
export function consumerRecords(records: readonly Buffer[], target: Allocator): Buffer | null {
  const lengthsAt = records.map(propertiesLengthAt);
  const additions = records.map((record, i) => additionTo(record, lengthsAt[i]!));
  if (additions.every((added) => added === NOTHING)) return null;
  const joined = target.allocate(
    records.reduce((total, { length }, i) => total + length + additions[i]!.length, 0),
  );
  for (let i = 0, at = 0; i < records.length; i++) {
    const record = records[i]!;
    const added = additions[i]!;
    const sizeBytes = record.length + added.length;
    joined.set(record, at);
    if (added !== NOTHING) {
      const lengthAt = lengthsAt[i]!;
      joined.set(added, at + record.length);
      writeInt32(joined, sizeBytes, at);
      writeInt16(joined, sizeBytes - lengthAt - 2, at + lengthAt);
      unsealStoredMessage(joined, at);
    }
    at += sizeBytes;
  }
  return joined;
}

/** Like {@link consumerRecords}, for one record. @returns `record` itself if it does not change */
export function consumerRecord(record: Buffer): Buffer {
  return consumerRecords([record], heapAllocator) ?? record;
}

/** The bytes to append to the properties of a record. */
function additionTo(record: Buffer, lengthAt: number): Buffer {
  const hasRegion =
    hasAt(record, record.length - REGION_BYTES.length, REGION_BYTES) ||
    hasStoredRegion(record, lengthAt);
  let added = hasRegion ? NOTHING : REGION_BYTES;
  // Of two properties with one name, clients take the last.
  if (hasGeneratedId(record, lengthAt)) {
    const id = propertyName.UNIQ_KEY + NAME_END + shownMessageId(record) + VALUE_END;
    added = Buffer.concat([added, Buffer.from(id)]);
  }
  if (added === NOTHING) return NOTHING;
  // A record that Apache RocketMQ wrote may lack the final separator.
  if (record[record.length - 1] !== VALUE_END.charCodeAt(0))
    added = Buffer.concat([Buffer.from(VALUE_END), added]);
  const sizeBytes = readUInt16(record, lengthAt) + added.length;
  return sizeBytes > PROPERTIES_SIZE_BYTES_MAX ? NOTHING : added;
}

/** The ID is the first property of a record that got one from the broker. */
function hasGeneratedId(record: Buffer, lengthAt = propertiesLengthAt(record)): boolean {
  return hasAt(record, lengthAt + 2, GENERATED_START);
}

/** For a few bytes, this is faster than a native comparison. */
function hasAt(record: Buffer, at: number, bytes: Buffer): boolean {
  for (let i = 0; i < bytes.length; i++) if (record[at + i] !== bytes[i]) return false;
  return true;
}
