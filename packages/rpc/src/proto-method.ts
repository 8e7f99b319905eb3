import { assert, errorText } from '@raftmq/base';
import {
  type ProtoHandler,
  type ProtoHandlers,
  type RawMethod,
  type RpcStream,
  type StreamListener,
  type StreamWriter,
} from './call.js';
import { loadService, type MessageCodec, type ProtoMethod } from './load.js';
import { RpcError } from './status.js';

/**
 * Methods of a service that work on decoded messages.
 * @param serviceName in full, such as `raftmq.namesrv.v1.NameServer`
 */
export function protoMethods(serviceName: string, handlers: ProtoHandlers): RawMethod[] {
  const service = loadService(serviceName);
  return Object.entries(handlers).map(([name, handler]) => {
    const method = service.get(name);
    assert(method !== undefined, `${serviceName} has the method ${name}`);
    return protoMethod(method, handler);
  });
}

/**
 * Wraps a handler of decoded messages in the generic codec. A malformed request ends the call with
 * INVALID_ARGUMENT; the connection stays open.
 */
function protoMethod(method: ProtoMethod, handler: ProtoHandler): RawMethod {
  const { path, request, response } = method;
  if ('unary' in handler) {
    const { unary } = handler;
    return {
      kind: 'unary',
      path,
      handler: async (bytes, context) =>
        response.encode(await unary(decode(request, bytes) as never, context)),
    };
  }
  if ('serverStream' in handler) {
    const { serverStream } = handler;
    return {
      kind: 'server-stream',
      path,
      handler: (bytes, writer, context) =>
        serverStream(
          decode(request, bytes) as never,
          new EncodingWriter(writer, response),
          context,
        ),
    };
  }
  const { bidi } = handler;
  return {
    kind: 'bidi',
    path,
    handler: (stream, context) =>
      bidi(
        new CodecStream<never, object>(stream, request as MessageCodec<never>, response),
        context,
      ),
  };
}

function decode<T>(codec: MessageCodec<T>, bytes: Buffer): T {
  try {
    return codec.decode(bytes);
  } catch (error) {
    throw new RpcError('INVALID_ARGUMENT', `cannot decode the message: ${errorText(error)}`);
  }
}

class EncodingWriter<Out> implements StreamWriter<Out> {
  readonly #writer: StreamWriter<Buffer>;
  readonly #codec: MessageCodec<Out>;

  constructor(writer: StreamWriter<Buffer>, codec: MessageCodec<Out>) {
    this.#writer = writer;
    this.#codec = codec;
  }

  get closed(): boolean {
    return this.#writer.closed;
  }

  get pending(): number {
    return this.#writer.pending;
  }

  get pendingBytes(): number {
    return this.#writer.pendingBytes;
  }

  write(message: Out): boolean {
    return this.#writer.write(this.#codec.encode(message));
  }

  drained(): Promise<void> {
    return this.#writer.drained();
  }
}

/** A stream of messages over a stream of bytes. */
export class CodecStream<In, Out> extends EncodingWriter<Out> implements RpcStream<In, Out> {
  readonly #stream: RpcStream<Buffer, Buffer>;
  readonly #incoming: MessageCodec<In>;

  constructor(
    stream: RpcStream<Buffer, Buffer>,
    incoming: MessageCodec<In>,
    outgoing: MessageCodec<Out>,
  ) {
    super(stream, outgoing);
    this.#stream = stream;
    this.#incoming = incoming;
  }

  listen(listener: StreamListener<In>): void {
    this.#stream.listen({
      message: (bytes) => listener.message(decode(this.#incoming, bytes)),
      ended: () => listener.ended?.(),
      closed: (failure) => listener.closed(failure),
    });
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  end(): void {
    this.#stream.end();
  }

  fail(error: Error): void {
    this.#stream.fail(error);
  }
}
