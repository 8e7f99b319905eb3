/* The fields of a compact header, in sequence: name size (2 bytes), name, value size (4), value. */

import { readUInt16, readUInt32 } from '@raftmq/base';

/** Longer strings and further fields are not cached. */
const KNOWN_BYTES_MAX = 128;
const KNOWN_FIELDS_MAX = 32;
/** Up to this size, a loop builds a string faster than `Buffer.toString`. */
const LOOP_BYTES_MAX = 12;

/**
 * Decodes the fields of one request type. Most names and many values repeat from the previous
 * request, and comparing bytes with those costs less than half as much as creating new strings.
 */
export class CompactFields {
  readonly #names: string[] = [];
  readonly #values: string[] = [];

  /** @returns null unless they fill `bytes[at, end)` exactly */
  read(bytes: Buffer, at: number, end: number): Record<string, string> | null {
    const fields: Record<string, string> = {};
    for (let i = 0; at < end; i++) {
      if (at + 2 > end) return null;
      const nameEnd = at + 2 + readUInt16(bytes, at);
      if (nameEnd + 4 > end) return null;
      const valueEnd = nameEnd + 4 + readUInt32(bytes, nameEnd);
      if (valueEnd > end) return null;
      const name = textAt(bytes, at + 2, nameEnd, this.#names, i);
      fields[name] = textAt(bytes, nameEnd + 4, valueEnd, this.#values, i);
      at = valueEnd;
    }
    return fields;
  }
}

function textAt(bytes: Buffer, from: number, end: number, known: string[], i: number): string {
  const last = known[i];
  if (last?.length === end - from && isText(bytes, from, last)) return last;
  const text = shortText(bytes, from, end) ?? bytes.toString('utf8', from, end);
  if (i < KNOWN_FIELDS_MAX) known[i] = end - from <= KNOWN_BYTES_MAX ? text : '';
  return text;
}

/** Whether these bytes are ASCII, and those of `text`. */
function isText(bytes: Buffer, from: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const byte = bytes[from + i]!;
    if (byte !== text.charCodeAt(i) || byte >= 0x80) return false;
  }
  return true;
}

function shortText(bytes: Buffer, from: number, end: number): string | null {
  if (end - from > LOOP_BYTES_MAX) return null;
  let text = '';
  for (let at = from; at < end; at++) {
    if (bytes[at]! >= 0x80) return null;
    text += String.fromCharCode(bytes[at]!);
  }
  return text;
}
