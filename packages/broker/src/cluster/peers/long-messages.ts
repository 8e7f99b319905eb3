/*
 * Encodes and decodes the peer messages with long lists in parts. Protobuf reads concatenated
 * messages as one, with their lists joined, so the bytes are those that every version reads.
 */
import { setImmediate } from 'node:timers/promises';
import { eachInSteps, errorText, runYielding, type Steps } from '@raftmq/base';
import {
  loadService,
  protoMethods,
  RpcError,
  type MessageCodec,
  type ProtoHandlers,
  type RawMethod,
} from '@raftmq/rpc';

/** The messages of these methods have only lists, numbers, flags and strings at their top level. */
export const LONG_METHODS: ReadonlySet<string> = new Set([
  'AttachSlave',
  'ClientsLost',
  'FindClassicClients',
  'ListMembers',
  'ListPullPositions',
  'ListReaders',
  'NoteRemotingGroups',
]);

const ITEMS_PER_STEP = 64;
const BYTES_PER_STEP = 4 * 1024;
const [VARINT, LENGTH_DELIMITED] = [0, 2];

const run = <T>(steps: Steps<T>): Promise<T> => runYielding(steps, () => setImmediate());

/** Copies a live view, and yields to the event loop if it is long. */
export async function collect<T>(items: Iterable<T>): Promise<T[]> {
  const all: T[] = [];
  await run(eachInSteps(items, ITEMS_PER_STEP, (item) => void all.push(item)));
  return all;
}

/** Like `protoMethods`, but the codecs of {@link LONG_METHODS} yield to the event loop. */
export function peerMethods(service: string, handlers: ProtoHandlers): RawMethod[] {
  return Object.entries(handlers).flatMap(([name, handler]): RawMethod | RawMethod[] => {
    if (!LONG_METHODS.has(name) || !('unary' in handler))
      return protoMethods(service, { [name]: handler });
    const { path, request, response } = loadService(service).get(name)!;
    return {
      kind: 'unary',
      path,
      handler: async (bytes, context) => {
        const message = await decodeLong(request, bytes).catch((error: unknown) => {
          throw new RpcError('INVALID_ARGUMENT', `cannot decode the message: ${errorText(error)}`);
        });
        return run(encodeSteps(response, await handler.unary(message as never, context)));
      },
    };
  });
}

/** Decodes a message of {@link LONG_METHODS}. Rejects with the codec's error if it is malformed. */
export function decodeLong(codec: MessageCodec<object>, bytes: Buffer): Promise<object> {
  return run(decodeSteps(codec, bytes));
}

function* encodeSteps(codec: MessageCodec<object>, message: object): Steps<Buffer> {
  const parts: Buffer[] = [];
  for (const [name, value] of Object.entries(message) as [string, unknown][]) {
    if (!Array.isArray(value)) {
      parts.push(codec.encode({ [name]: value }));
      continue;
    }
    // An item may have a long list of its own, so each part is sized by the one before it.
    for (let at = 0, count = 1; at < value.length;) {
      const part = codec.encode({ [name]: value.slice(at, at + count) });
      parts.push(part);
      at += count;
      count = Math.min(ITEMS_PER_STEP, Math.ceil((count * BYTES_PER_STEP) / part.length));
      yield;
    }
  }
  return Buffer.concat(parts);
}

function* decodeSteps(codec: MessageCodec<object>, bytes: Buffer): Steps<object> {
  let end = partEnd(bytes, 0);
  const message = codec.decode(bytes.subarray(0, end)) as Record<string, unknown>;
  for (let at = end; at < bytes.length; at = end) {
    yield;
    end = partEnd(bytes, at);
    const part = codec.decode(bytes.subarray(at, end)) as Record<string, unknown>;
    for (const [name, value] of Object.entries(part)) {
      if (!Array.isArray(value)) message[name] = value || message[name];
      else for (const item of value) (message[name] as unknown[]).push(item);
    }
  }
  return message;
}

/** The first boundary between fields after one step's bytes. The codec checks the fields. */
function partEnd(bytes: Buffer, from: number): number {
  let at = from;
  const varint = (): number => {
    let value = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = bytes[at++] ?? 0;
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) break;
    }
    return value;
  };
  while (at < bytes.length && at < from + BYTES_PER_STEP) {
    const [wireType, value] = [varint() % 8, varint()];
    if (wireType === LENGTH_DELIMITED) at += value;
    else if (wireType !== VARINT) return bytes.length;
  }
  return Math.min(at, bytes.length);
}
