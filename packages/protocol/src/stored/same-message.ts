import {
  storedBodyCrc,
  storedBodySizeBytes,
  storedPropertiesText,
  storedSender,
} from './stored-fields.js';
import { propertyName, VALUE_END } from './properties.js';
import { type PreparedMessage } from './stored-message.js';

/**
 * What deduplication compares besides the message id, because two clients can generate equal ids.
 */
interface Identity {
  readonly sender: number;
  readonly bodyCrc: number;
  readonly bodySizeBytes: number;
  readonly properties: string;
}

/**
 * The properties that may differ between retries of one send. The broker computes `TIMER_OUT_MS`
 * from its clock each time that it handles a request with a relative delay.
 */
const CHANGING = [
  propertyName.TRACE_CONTEXT,
  propertyName.BORN_HOST,
  propertyName.TIMER_OUT_MS,
].map((name) => `${name}\x01`);

/** Whether a sent message is a duplicate of the stored one, rather than only sharing its id. */
export function isStoredAs(record: Buffer, sent: PreparedMessage): boolean {
  const stored = {
    sender: storedSender(record),
    bodyCrc: storedBodyCrc(record),
    bodySizeBytes: storedBodySizeBytes(record),
    properties: storedPropertiesText(record),
  };
  return isSame(stored, identityOf(sent));
}

/** Whether two messages are attempts of the same send. */
export function isSentAgain(first: PreparedMessage, second: PreparedMessage): boolean {
  return isSame(identityOf(first), identityOf(second));
}

function identityOf(message: PreparedMessage): Identity {
  const { sender, bodyCrc, body, properties } = message;
  return { sender, bodyCrc, bodySizeBytes: body.length, properties };
}

function isSame(a: Identity, b: Identity): boolean {
  return (
    a.sender === b.sender &&
    a.bodyCrc === b.bodyCrc &&
    a.bodySizeBytes === b.bodySizeBytes &&
    lasting(a.properties) === lasting(b.properties)
  );
}

/** The properties that a retry keeps, sorted, because protobuf does not define the order of a map. */
function lasting(properties: string): string {
  const pieces = properties.split(VALUE_END).sort();
  return pieces.filter((piece) => !CHANGING.some((name) => piece.startsWith(name))).join(VALUE_END);
}
