/*
 * The messages of the admin API, as the operations and the summaries both need them: the types and
 * encoding of responses, and consumer groups. Nothing here reads or changes the state of the broker.
 */

import { type Clock, Slicer } from '@raftmq/base';
import { type ProtoMethod, type adminProto, type ProtoComplete } from '@raftmq/rpc';

type Response<M extends keyof adminProto.Admin> = adminProto.Admin[M]['response'];

/** Every field of a response. A list may be a generator, which is encoded in parts. */
type Fields<T> = {
  readonly [Field in keyof T]: T[Field] extends readonly (infer Element)[]
    ? Iterable<ProtoComplete<Element>>
    : ProtoComplete<T[Field]> | undefined;
};

/** What a handler returns: its response without the result. */
export type Reply<M extends keyof adminProto.Admin> =
  Response<M> extends adminProto.AdminResult ? void : Fields<Omit<Response<M>, 'result'>>;

/** List entries per part; encoding them takes less than a millisecond. */
const ENTRIES_PER_PART = 64;
/** Values at all levels per part. The lists of an entry with more are split too. */
const VALUES_PER_PART = 4_096;

/**
 * Encodes a response with long lists in parts, yielding to the event loop between them. Protobuf
 * merges concatenated messages and appends their repeated fields.
 * @param response its lists may be generators
 */
export async function writeLongResponse(
  codec: ProtoMethod['response'],
  response: object,
  clock: Clock,
): Promise<Buffer> {
  return Buffer.concat(
    await partsOf((part) => codec.encode(part), response, new Slicer(clock), ENTRIES_PER_PART),
  );
}

type Encode = (message: object) => Buffer;

async function partsOf(
  encode: Encode,
  message: object,
  slicer: Slicer,
  entriesMax: number,
): Promise<Buffer[]> {
  const lists = Object.entries(message).filter(([, value]) => isList(value));
  const parts = [encode({ ...message, ...Object.fromEntries(lists.map(([name]) => [name, []])) })];
  for (const [name, list] of lists as [string, Iterable<object>][]) {
    let part: object[] = [];
    let partValues = 0;
    for (const entry of list) {
      const values = countValues(entry, VALUES_PER_PART);
      const isLong = values > VALUES_PER_PART;
      if (!isLong) part.push(entry);
      partValues += values;
      if (part.length < entriesMax && partValues < VALUES_PER_PART) continue;
      parts.push(encode({ [name]: part }));
      [part, partValues] = [[], 0];
      if (slicer.isDue) await slicer.pause();
      if (isLong) parts.push(await longEntry((one) => encode({ [name]: [one] }), entry, slicer));
    }
    parts.push(encode({ [name]: part }));
  }
  return parts;
}

/** @param encode returns the field of one entry: its tag, its length and its content */
async function longEntry(encode: Encode, entry: object, slicer: Slicer): Promise<Buffer> {
  const tag = encode({}).subarray(0, -1);
  // The message type does not have this list.
  if (tag.length === 0) return tag;
  const contentOf: Encode = (part) => {
    const field = encode(part).subarray(tag.length);
    return field.subarray(field.findIndex((byte) => byte < 0x80) + 1);
  };
  const parts = await partsOf(contentOf, entry, slicer, Infinity);
  const varint: number[] = [];
  let left = parts.reduce((total, { length }) => total + length, 0);
  for (; left >= 0x80; left >>>= 7) varint.push((left & 0x7f) | 0x80);
  return Buffer.concat([tag, Buffer.of(...varint, left), ...parts]);
}

/** Stops counting above `countMax`. */
function countValues(value: unknown, countMax: number): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 1;
  const inner: unknown[] = Array.isArray(value) ? value : Object.values(value);
  let count = 1;
  for (let i = 0; i < inner.length && count <= countMax; i++)
    count += countValues(inner[i], countMax - count);
  return count;
}

/** An array, or a generator. */
function isList(value: unknown): boolean {
  return (
    Array.isArray(value) || typeof (value as Partial<Iterator<unknown>> | null)?.next === 'function'
  );
}

/** The topics or consumer groups that are listed, ordered by name. */
export async function sortedByName<T extends { readonly name: string }>(
  configs: Iterable<T>,
  isListed: (name: string) => boolean,
  clock: Clock,
): Promise<T[]> {
  const listed: T[] = [];
  await new Slicer(clock).each([...configs], (one) => isListed(one.name) && listed.push(one));
  return listed.sort((a, b) => (a.name < b.name ? -1 : 1));
}
