import { assert, type MqError } from '@raftmq/base';
import {
  HEALTH_SERVICE,
  protoMethods,
  RpcServer,
  type CallContext,
  type Health,
  type RawMethod,
  type RemotingHandler,
  type RpcServerOptions,
  type RpcStream,
} from '@raftmq/rpc';
import { failureResponse } from '@raftmq/protocol';
import {
  RemotingAuthRequest,
  GrpcAuthRequest,
  type GrpcApiMethod,
  type GrpcRequest,
} from './auth-requests.js';
import { type ApiName, type Authorizer } from './authorizer.js';
import { NO_PERMISSIONS, type RequiredPermissions } from './permission.js';

/** A gRPC service, to the gate. */
export interface GrpcApi {
  readonly name: ApiName;
  /** By the name of a method; undefined = nobody has said, and it cannot be opened. */
  readonly needOf: (method: string) => RequiredPermissions<GrpcRequest> | undefined;
  /** The one answer to a call that is refused. Left out: it ends with the error's gRPC status. */
  readonly refusal?: (error: MqError, context: CallContext) => Buffer;
}

/** The server of a broker or a NameServer: nothing gets to a handler without passing the gate, in either protocol. */
export class GuardedServer {
  /** Ports, connections and counters; methods come in by {@link open} alone. */
  readonly rpc: Omit<RpcServer, 'register' | 'registerProto'>;
  readonly #server: RpcServer;
  readonly #authorizer: Authorizer;

  constructor(
    authorizer: Authorizer,
    options: RpcServerOptions & { readonly remoting: RemotingHandler },
  ) {
    const { remoting } = options;
    this.#authorizer = authorizer;
    this.rpc = this.#server = new RpcServer({
      ...options,
      remoting: (request, connection) => {
        const refusal = authorizer.refusalOf(new RemotingAuthRequest(request, connection.peer));
        return refusal === null
          ? remoting(request, connection)
          : Promise.resolve(failureResponse(refusal));
      },
    });
  }

  /** Serves methods of a door, which knows what each of them needs (asserted). */
  open(api: GrpcApi, methods: readonly RawMethod[]): void {
    for (const raw of methods) {
      const method = raw.path.slice(raw.path.lastIndexOf('/') + 1);
      const need = api.needOf(method);
      assert(need !== undefined, `the door ${api.name} says what ${method} needs`);
      this.#server.register(this.#guarded(raw, api, { api: api.name, method, need }));
    }
  }

  /** Serves gRPC's health checks. */
  openHealth({ handlers }: Health): void {
    const methods = protoMethods(HEALTH_SERVICE, handlers);
    this.open({ name: 'health', needOf: () => NO_PERMISSIONS }, methods);
  }

  #guarded(raw: RawMethod, api: GrpcApi, apiMethod: GrpcApiMethod): RawMethod {
    const authorizer = this.#authorizer;
    const responseTo = (error: MqError, context: CallContext): Buffer => {
      if (api.refusal === undefined) throw error;
      return api.refusal(error, context);
    };
    switch (raw.kind) {
      case 'unary':
        return {
          kind: 'unary',
          path: raw.path,
          handler: (request: Buffer, context: CallContext) => {
            const refusal = authorizer.refusalOf(
              new GrpcAuthRequest(authorizer, apiMethod, context, request),
            );
            return refusal === null ? raw.handler(request, context) : responseTo(refusal, context);
          },
        };
      case 'server-stream':
        return {
          kind: 'server-stream',
          path: raw.path,
          handler: (request, writer, context) => {
            const refusal = authorizer.refusalOf(
              new GrpcAuthRequest(authorizer, apiMethod, context, request),
            );
            if (refusal === null) return raw.handler(request, writer, context);
            writer.write(responseTo(refusal, context));
            return Promise.resolve();
          },
        };
      case 'bidi':
        return {
          kind: 'bidi',
          path: raw.path,
          handler: (stream: RpcStream<Buffer, Buffer>, context: CallContext) => {
            const attempt = new GrpcAuthRequest(authorizer, apiMethod, context, null);
            let isRefused = false;
            const passes = (one: GrpcAuthRequest): boolean => {
              const refusal = isRefused ? null : authorizer.refusalOf(one);
              if (refusal === null) return !isRefused;
              isRefused = true;
              if (api.refusal === undefined) stream.fail(refusal);
              else {
                stream.write(api.refusal(refusal, context));
                stream.end();
              }
              return false;
            };
            const sifted = sift(stream, (message) => passes(attempt.next(message)));
            if (passes(attempt)) raw.handler(sifted, context);
          },
        };
    }
  }
}

/** The same stream, whose listener hears only of messages that pass. */
function sift(
  stream: RpcStream<Buffer, Buffer>,
  passes: (message: Buffer) => boolean,
): RpcStream<Buffer, Buffer> {
  return {
    listen: (listener) =>
      stream.listen({
        message(message) {
          if (passes(message)) listener.message(message);
        },
        ended: () => listener.ended?.(),
        closed: (failure) => listener.closed(failure),
      }),
    write: (message) => stream.write(message),
    drained: () => stream.drained(),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    end: () => stream.end(),
    fail: (error) => stream.fail(error),
    get pending() {
      return stream.pending;
    },
    get pendingBytes() {
      return stream.pendingBytes;
    },
    get closed() {
      return stream.closed;
    },
  };
}
