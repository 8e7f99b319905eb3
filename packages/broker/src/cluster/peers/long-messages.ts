/*
 * Encodes and decodes the peer messages with long lists in parts. Protobuf reads concatenated
 * messages as one, with their lists joined, so the bytes are those that every version reads.
 */
import { errorText, Slicer, type Steps, type SchedulingClock } from '@raftmq/base';
import {
  decodeInParts,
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
  'FindRemotingClients',
  'ListArchiveGaps',
  'ListMembers',
  'ListPullPositions',
  'ListReaders',
  'NoteRemotingGroups',
]);

const ITEMS_PER_STEP = 64;
const BYTES_PER_STEP = 4 * 1024;

/** Copies a live view, and yields to the event loop if it is long. */
export function collect<T>(clock: SchedulingClock, items: Iterable<T>): Promise<T[]> {
  return new Slicer(clock).map(items, (item) => item);
}

/** Like `protoMethods`, but the codecs of {@link LONG_METHODS} yield to the event loop. */
export function peerMethods(
  clock: SchedulingClock,
  service: string,
  handlers: ProtoHandlers,
): RawMethod[] {
  return Object.entries(handlers).flatMap(([name, handler]): RawMethod | RawMethod[] => {
    if (!LONG_METHODS.has(name) || !('unary' in handler))
      return protoMethods(service, { [name]: handler });
    const { path, request, response } = loadService(service).get(name)!;
    return {
      kind: 'unary',
      path,
      handler: async (bytes, context) => {
        const message = await decodeLong(clock, request, bytes).catch((error: unknown) => {
          throw new RpcError('INVALID_ARGUMENT', `cannot decode the message: ${errorText(error)}`);
        });
        return new Slicer(clock).run(
          encodeSteps(response, await handler.unary(message as never, context)),
        );
      },
    };
  });
}

/** Decodes a message of {@link LONG_METHODS}. Rejects with the codec's error if it is malformed. */
export function decodeLong(
  clock: SchedulingClock,
  codec: MessageCodec<object>,
  bytes: Buffer,
): Promise<object> {
  return new Slicer(clock).run(decodeInParts(codec, bytes));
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
