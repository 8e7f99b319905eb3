/** What a descriptor says about one field; only what this file needs. */
export interface FieldShape {
  readonly number: number;
  readonly type: string;
  readonly label: string;
}

const VARINT = 0;
const FIXED64 = 1;
export const BYTES = 2;
const FIXED32 = 5;
const LENGTH_DELIMITED = ['TYPE_STRING', 'TYPE_BYTES', 'TYPE_MESSAGE'];

export function wireTypeOf(type: string): number {
  if (LENGTH_DELIMITED.includes(type)) return BYTES;
  if (type === 'TYPE_DOUBLE' || type === 'TYPE_FIXED64' || type === 'TYPE_SFIXED64') return FIXED64;
  if (type === 'TYPE_FLOAT' || type === 'TYPE_FIXED32' || type === 'TYPE_SFIXED32') return FIXED32;
  return VARINT;
}

/** Throws a plain Error when bytes cannot be a message of one type. */
type WireCheck = (bytes: Buffer) => void;

/**
 * Builds the wire format check of one message type. Without it, the generic codec silently
 * truncates fields that run past the end of the message, and accepts wrong wire types. Checks only
 * the top level; unknown fields only have to be complete.
 *
 * @param descriptor a DescriptorProto from proto-loader
 */
export function wireCheckOf(descriptor: object): WireCheck {
  const expected = new Map<number, { readonly wireType: number; readonly packable: boolean }>();
  for (const { number, type, label } of (descriptor as { field?: readonly FieldShape[] }).field ??
    []) {
    const wireType = wireTypeOf(type);
    expected.set(number, { wireType, packable: label === 'LABEL_REPEATED' && wireType !== BYTES });
  }
  return (bytes) => {
    let at = 0;
    while (at < bytes.length) {
      const tag = readVarint(bytes, at);
      at = tag.end;
      const field = Math.floor(tag.value / 8);
      const wireType = tag.value % 8;
      const shape = expected.get(field);
      const fits =
        shape === undefined ||
        shape.wireType === wireType ||
        (shape.packable && wireType === BYTES);
      if (field === 0 || !fits) throw new Error(`field ${field} has wire type ${wireType}`);
      at = skip(bytes, at, wireType);
      if (at > bytes.length) throw new Error(`field ${field} runs past the end of the message`);
    }
  };
}

/**
 * Splits an encoded message into shorter messages of the same type, without decoding it.
 * @returns the field `headField`, and all other fields in their order, `fieldsPerPart` at a time
 * @throws a plain Error if a field is incomplete
 */
export function splitMessage(
  bytes: Buffer,
  headField: number,
  fieldsPerPart: number,
): { readonly head: Buffer; readonly parts: readonly Buffer[] } {
  const heads: Buffer[] = [];
  const parts: Buffer[] = [];
  let from = 0;
  let count = 0;
  for (let at = 0; at < bytes.length;) {
    const tag = readVarint(bytes, at);
    const field = Math.floor(tag.value / 8);
    const end = skip(bytes, tag.end, tag.value % 8);
    if (end > bytes.length) throw new Error(`field ${field} runs past the end of the message`);
    if (field === headField) {
      heads.push(bytes.subarray(at, end));
      if (at > from) parts.push(bytes.subarray(from, at));
      [from, count] = [end, 0];
    } else if (++count === fieldsPerPart || end === bytes.length) {
      parts.push(bytes.subarray(from, end));
      [from, count] = [end, 0];
    }
    at = end;
  }
  return { head: Buffer.concat(heads), parts };
}

export function skip(bytes: Buffer, at: number, wireType: number): number {
  switch (wireType) {
    case VARINT:
      return readVarint(bytes, at).end;
    case FIXED64:
      return at + 8;
    case BYTES: {
      const size = readVarint(bytes, at);
      return size.end + size.value;
    }
    case FIXED32:
      return at + 4;
    default:
      throw new Error(`wire type ${wireType} is not supported`);
  }
}

export function readVarint(
  bytes: Buffer,
  at: number,
): { readonly value: number; readonly end: number } {
  let value = 0;
  let factor = 1;
  for (let size = 0; size < 10; size++) {
    const byte = bytes[at++];
    if (byte === undefined) throw new Error('truncated varint');
    value += (byte & 0x7f) * factor;
    if (byte < 0x80) return { value, end: at };
    factor *= 0x80;
  }
  throw new Error('varint longer than 10 bytes');
}
