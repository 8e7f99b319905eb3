/*
 * The messages of the admin API, as the operations and the summaries both need them: the types and
 * encoding of responses, and consumer groups. Nothing here reads or changes the state of the broker.
 */

import { type Clock } from '@raftmq/base';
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
  const lists = Object.entries(response).filter(([, value]) => isList(value));
  const parts = [
    codec.encode({ ...response, ...Object.fromEntries(lists.map(([name]) => [name, []])) }),
  ];
  for (const [name, list] of lists as [string, Iterable<unknown>][]) {
    let part: unknown[] = [];
    for (const entry of list) {
      part.push(entry);
      if (part.length < ENTRIES_PER_PART) continue;
      parts.push(codec.encode({ [name]: part }));
      part = [];
      await new Promise<void>((resolve) => clock.setTimer(0, resolve));
    }
    parts.push(codec.encode({ [name]: part }));
  }
  return Buffer.concat(parts);
}

/** An array, or a generator. */
function isList(value: unknown): boolean {
  return Array.isArray(value) || (typeof value === 'object' && value !== null && 'next' in value);
}

export function sortedByName<T extends { readonly name: string }>(configs: Iterable<T>): T[] {
  return [...configs].sort((a, b) => (a.name < b.name ? -1 : 1));
}
