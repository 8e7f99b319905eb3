/* What a remoting consumer needs in a message, and a stored record may lack. */

import { encodeOffsetMessageId } from '../stored/offset-message-id.js';
import { parseStoredHost } from '../stored/stored-host.js';
import { propertyName, NAME_END, VALUE_END } from '../stored/properties.js';
import {
  storedMessageId,
  storedProperty,
  storedStoreHost,
  storedPhysicalOffset,
  propertiesLengthAt,
} from '../stored/stored-fields.js';
import { sealStoredMessage } from '../stored/record-checksum.js';
import { recordOfDelivery } from '../stored/stored-copy.js';
import { GENERATED_ID_PREFIX, REGION } from './send.js';

const GENERATED_START = Buffer.from(propertyName.UNIQ_KEY + NAME_END + GENERATED_ID_PREFIX);
const REGION_PROPERTY = propertyName.REGION + NAME_END + REGION + VALUE_END;
const REGION_END = Buffer.from(REGION_PROPERTY);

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
 * A record with its {@link shownMessageId} and a region, without which the Java client drops the
 * trace of a consumption.
 * @returns `record` itself if it has both, or has no space for them
 */
export function consumerRecord(record: Buffer): Buffer {
  const hasRegion =
    hasAt(record, record.length - REGION_END.length, REGION_END) ||
    storedProperty(record, propertyName.REGION) !== null;
  let added = hasRegion ? '' : REGION_PROPERTY;
  // Of two properties with one name, clients take the last.
  if (hasGeneratedId(record))
    added += propertyName.UNIQ_KEY + NAME_END + shownMessageId(record) + VALUE_END;
  const copy = added === '' ? null : recordOfDelivery(record, added);
  if (copy === null) return record;
  sealStoredMessage(copy, 0);
  return copy;
}

/** The ID is the first property of a record that got one from the broker. */
function hasGeneratedId(record: Buffer): boolean {
  return hasAt(record, propertiesLengthAt(record) + 2, GENERATED_START);
}

/** For a few bytes, this is faster than a native comparison. */
function hasAt(record: Buffer, at: number, bytes: Buffer): boolean {
  for (let i = 0; i < bytes.length; i++) if (record[at + i] !== bytes[i]) return false;
  return true;
}
