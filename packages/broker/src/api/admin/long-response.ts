import { type Clock } from '@raftmq/base';
import { type ProtoMethod } from '@raftmq/rpc';

/** Entries of a list that are written in one go: under a millisecond of work. */
const ENTRIES_PER_PART = 64;

/**
 * Writes an answer whose lists may be long, and lets the event loop turn between their parts. Parts of one protobuf message
 * make that message when they stand one behind the other, and a list grows with each.
 * @param answer its lists may be made while they are written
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
