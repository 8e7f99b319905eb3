/*
 * Reads a response with thousands of rows without blocking the event loop, and without holding all
 * decoded rows at once.
 */
import { type adminProto, type MessageCodec, splitMessage } from '@raftmq/rpc';
import { callFailure } from '../status-error.js';
import { Pacer } from './pacer.js';

/** The list field of each method whose rows are decoded while they are read. */
const LONG_LISTS = { SummarizeTopics: 'topics', SummarizeGroups: 'groups' } as const;
/** The number of the field `result`, the only other field of these responses. */
const RESULT_FIELD = 1;
const ROWS_PER_PART = 32;
const SLICE_MS = 0.5;

type WithIterables<T> = {
  readonly [Field in keyof T]: T[Field] extends readonly (infer Row)[] ? Iterable<Row> : T[Field];
};

/** The responses of the admin service by method, as {@link decodeResponse} returns them. */
export type AdminResponses = {
  readonly [M in keyof adminProto.Admin]: M extends keyof typeof LONG_LISTS
    ? WithIterables<adminProto.Admin[M]['response']>
    : adminProto.Admin[M]['response'];
};

/** Paces the work on one list. See `AdminClientOptions.polling`. */
export function listPacer(isPolling: boolean): Pacer {
  return new Pacer(SLICE_MS, isPolling);
}

/** Decodes a response. Reading a long list throws an MqError if a row is malformed. */
export function decodeResponse(method: string, codec: MessageCodec<object>, bytes: Buffer): object {
  if (!Object.hasOwn(LONG_LISTS, method)) return codec.decode(bytes);
  const list = LONG_LISTS[method as keyof typeof LONG_LISTS];
  const { head, parts } = splitMessage(bytes, RESULT_FIELD, ROWS_PER_PART);
  function* rows(): Iterator<unknown> {
    try {
      for (const part of parts) yield* (codec.decode(part) as Record<string, unknown[]>)[list]!;
    } catch (error) {
      throw callFailure(error);
    }
  }
  return { ...codec.decode(head), [list]: { [Symbol.iterator]: rows } };
}
