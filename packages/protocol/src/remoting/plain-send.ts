/*
 * The fast path of a single remoting send: one scan of its properties gives its record plan.
 *
 * Invariant: if `readPlainRemotingSend` accepts a request, the general path (`decodeSendParts`,
 * `remotingMessage`, `prepareStoredMessage`, `writeStoredMessage`) accepts it too, and writes the
 * same record. This file reports no errors.
 */

import { protocolLimits } from '../model/limits.js';
import { type PublishMessage } from '../model/message.js';
import {
  isOrdinaryName,
  isSameRange,
  kindsOf,
  pieceKind,
  PLAIN_LIST_MAX,
  PlainSend,
  RecordPlans,
  textKind,
} from '../stored/plain-records.js';
import { NAME_END, propertyName, VALUE_END } from '../stored/properties.js';
import { canonicalIpv4Host, type StoredHost } from '../stored/stored-host.js';
import { sysFlag } from '../stored/stored-message.js';
import {
  chosenQueueOf,
  parseProperties,
  REFUSED_FLAG_BITS,
  REGION,
  remotingMessage,
  type SendHeader,
} from './send.js';

/** The broker appends this property to those of the client. */
const REGION_PROPERTY = propertyName.REGION + NAME_END + REGION;
const NAME_END_BYTE = NAME_END.charCodeAt(0);
const VALUE_END_BYTE = VALUE_END.charCodeAt(0);
/** Longer properties take the general path. */
const PROPERTIES_LENGTH_MAX = 2048;

/** The properties whose values become pieces, in stored order, and the kinds of those pieces. */
const OWN_NAMES = [propertyName.UNIQ_KEY, propertyName.TAGS, propertyName.KEYS];
const OWN_KINDS = [pieceKind.ID, pieceKind.TAG, pieceKind.FIRST_KEY];
const ID = 0;
/** Java clients set it on every message. It is not stored. */
const WAIT = 'WAIT';

/** A valid send of one normal, uncompressed message. */
class PlainRemotingSend extends PlainSend {
  readonly messageId: string;
  readonly chosenQueueId: number | undefined;
  protected readonly bornHost: StoredHost;
  readonly #header: SendHeader;
  readonly #body: Buffer;
  readonly #peer: string;

  constructor(texts: Buffer, header: SendHeader, body: Buffer, peer: string) {
    super(plans, texts, body);
    this.messageId = header.properties.slice(values[2 * ID], values[2 * ID + 1]);
    this.chosenQueueId = chosenQueueOf(header);
    this.bornHost = canonicalIpv4Host(peer)!;
    this.#header = header;
    this.#body = body;
    this.#peer = peer;
  }

  messages(): readonly PublishMessage[] {
    const header = this.#header;
    const properties = parseProperties(header.properties).set(propertyName.REGION, REGION);
    return [remotingMessage({ flag: 0, body: this.#body, properties }, header, this.#peer, '')];
  }
}

const plans = new RecordPlans();
/** The ranges of the values of {@link OWN_NAMES}, as pairs of start and end; 0 if missing. */
const values = new Int32Array(2 * OWN_NAMES.length);
/** For each other property: where it starts, where its name ends, and where it ends. */
const others = new Int32Array(3 * PLAIN_LIST_MAX);

/**
 * Reads and validates a send, except for its topic.
 *
 * @param peer `host:port` of the client
 * @returns null unless it is a first attempt from an IPv4 address with one uncompressed message
 *   that has an id, no flag, and only printable ASCII properties without a meaning to the broker
 */
export function readPlainRemotingSend(
  header: SendHeader,
  body: Buffer,
  peer: string,
  bodySizeBytesMax: number,
): PlainRemotingSend | null {
  const { properties } = header;
  const special =
    header.sysFlag & (sysFlag.COMPRESSED | sysFlag.TRANSACTION_MASK | REFUSED_FLAG_BITS);
  if (header.isBatch || (special | header.flag | header.retries) !== 0) return null;
  if (
    body.length === 0 ||
    body.length > Math.min(bodySizeBytesMax, protocolLimits.bodySizeBytesMax)
  )
    return null;
  if (properties.length > PROPERTIES_LENGTH_MAX || canonicalIpv4Host(peer) === null) return null;
  const texts = Buffer.from(properties + REGION_PROPERTY);
  // Only ASCII has as many bytes as characters.
  if (texts.length !== properties.length + REGION_PROPERTY.length) return null;
  const otherCount = findProperties(texts, properties);
  if (otherCount < 0 || !hasPlainId()) return null;
  plans.beginRequest();
  plans.beginRecord(0, body.length, header.bornTimestampMs);
  for (let i = 0; i < OWN_KINDS.length; i++)
    if (values[2 * i] !== 0) plans.piece(OWN_KINDS[i]!, values[2 * i]!, values[2 * i + 1]!);
  for (let i = 0; i < otherCount; i++)
    plans.piece(pieceKind.USER_NAME, others[3 * i]!, others[3 * i + 2]!);
  plans.piece(pieceKind.USER_NAME, properties.length, texts.length);
  plans.endRecord();
  return new PlainRemotingSend(texts, header, body, peer);
}

/**
 * Fills {@link values} and {@link others}.
 * @returns the number of other properties; -1 if a property is malformed, repeated or special
 */
function findProperties(texts: Buffer, properties: string): number {
  const { length } = properties;
  let count = 0;
  values.fill(0);
  for (let start = 0, end = 0; start < length; start = end + 1) {
    let nameEnd = start;
    while (nameEnd < length && texts[nameEnd] !== NAME_END_BYTE) nameEnd++;
    for (end = nameEnd + 1; end < length && texts[end] !== VALUE_END_BYTE;) end++;
    if (end === nameEnd + 1 || kindsOf(texts, nameEnd + 1, end) & textKind.NOT_PRINTABLE) return -1;
    const own = ownIndex(properties, start, nameEnd);
    if (own >= 0) {
      if (values[2 * own] !== 0) return -1;
      values[2 * own] = nameEnd + 1;
      values[2 * own + 1] = end;
      continue;
    }
    if (isName(properties, start, nameEnd, WAIT)) continue;
    if (!isOrdinaryName(texts, start, nameEnd)) return -1;
    for (let i = 0; i < count; i++)
      if (isSameRange(texts, start, nameEnd, others[3 * i]!, others[3 * i + 1]!)) return -1;
    if (count === PLAIN_LIST_MAX) return -1;
    others[3 * count] = start;
    others[3 * count + 1] = nameEnd;
    others[3 * count++ + 2] = end;
  }
  return count;
}

function ownIndex(properties: string, start: number, end: number): number {
  for (let i = 0; i < OWN_NAMES.length; i++)
    if (isName(properties, start, end, OWN_NAMES[i]!)) return i;
  return -1;
}

function isName(properties: string, start: number, end: number, name: string): boolean {
  return end - start === name.length && properties.startsWith(name, start);
}

/** Whether there is an id within the limit. */
function hasPlainId(): boolean {
  const idBytes = values[2 * ID + 1]! - values[2 * ID]!;
  return idBytes > 0 && idBytes <= protocolLimits.messageIdSizeBytesMax;
}
