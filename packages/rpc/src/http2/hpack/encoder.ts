/* Encodes headers without the dynamic table, so that all connections can share constant blocks. */

/** Index of names in the static table that we write. */
export const staticName = { STATUS: 8, CONTENT_TYPE: 31 } as const;

/** A dynamic table size update to 0, placed at the start of a block. */
export const NO_TABLE = Buffer.from([0x20]);

/** An indexed field of the static table. */
export function indexedField(index: number): Buffer {
  return Buffer.from([0x80 | index]);
}

/**
 * A literal field without indexing. The strings are too short to be worth Huffman coding.
 *
 * @param name a static index, or the name in lower case
 * @param value characters up to 0xff
 */
export function literalField(name: number | string, value: string): Buffer {
  const start = typeof name === 'number' ? integer(0, 4, name) : [0, ...string(name)];
  return Buffer.from([...start, ...string(value)]);
}

function string(text: string): number[] {
  return [...integer(0, 7, text.length), ...Buffer.from(text, 'latin1')];
}

/** A number with its first bits behind `head` in the first byte (RFC 7541, 5.1). */
function integer(head: number, prefixBits: number, value: number): number[] {
  const max = 2 ** prefixBits - 1;
  if (value < max) return [head | value];
  const bytes = [head | max];
  let rest = value - max;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push(0x80 | (rest % 0x80));
  bytes.push(rest);
  return bytes;
}
