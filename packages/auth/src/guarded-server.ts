import { assert, type MqError } from '@raftmq/base';
import {
  HEALTH_SERVICE,
  protoMethods,
  RpcServer,
  type CallContext,
  type Health,
  type RawMethod,
  type Frame,
  type FrameContent,
  type RemotingConnection,
  type RpcServerOptions,
  type RpcStream,
} from '@raftmq/rpc';
import { failureResponse } from '@raftmq/protocol';
import {
  RemotingAuthRequest,
  GrpcAuthRequest,
  type ApiName,
  type GrpcApiMethod,
  type GrpcRequest,
} from './auth-requests.js';
import { type Authorizer } from './authorizer.js';
import { type Caller } from './caller.js';
import { NO_PERMISSIONS, type RequiredPermissions } from './permission.js';

/** Describes a gRPC service to the authorizer. */
export interface GrpcApi {
  readonly name: ApiName;
  /** The permissions that a method requires. A method without an entry cannot be served. */
  readonly needOf: (method: string) => RequiredPermissions<GrpcRequest> | undefined;
  /** Encodes the response to a rejected call. By default the call fails with a gRPC status. */
  readonly refusal?: (error: MqError, context: CallContext) => Buffer;
}

/** Handles an authorized remoting request. A rejected promise closes the connection. */
export type GuardedRemotingHandler = (
  request: Frame,
  connection: RemotingConnection,
  caller: Caller,
) => Promise<FrameContent>;

/** An RPC server that authorizes every gRPC call and remoting request before its handler runs. */
export class GuardedServer {
  /** Ports, connections and counters. Methods can be registered only through {@link open}. */
  readonly rpc: Omit<RpcServer, 'register' | 'registerProto'>;
  readonly #server: RpcServer;
  readonly #authorizer: Authorizer;

  constructor(
    authorizer: Authorizer,
    options: Omit<RpcServerOptions, 'remoting'> & { readonly remoting: GuardedRemotingHandler },
  ) {
    const { remoting } = options;
    this.#authorizer = authorizer;
    this.rpc = this.#server = new RpcServer({
      ...options,
      remoting: (request, connection) => {
        const caller = new RemotingAuthRequest(authorizer, request, connection);
        const refusal = authorizer.authorize(caller);
        return refusal === null
          ? remoting(request, connection, caller)
          : Promise.resolve(failureResponse(refusal));
      },
    });
  }

  /** Serves the methods of an API. Asserts that the API declares the permissions of each method. */
  open(api: GrpcApi, methods: readonly RawMethod[]): void {
    for (const raw of methods) {
      const method = raw.path.slice(raw.path.lastIndexOf('/') + 1);
      const need = api.needOf(method);
      assert(need !== undefined, `the ${api.name} API declares the permissions of ${method}`);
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
    const attach = (context: CallContext, request: Buffer | null): GrpcAuthRequest =>
      (context.caller = new GrpcAuthRequest(authorizer, apiMethod, context, request));
    switch (raw.kind) {
      case 'unary':
        return {
          kind: 'unary',
          path: raw.path,
          handler: (request: Buffer, context: CallContext) => {
            const refusal = authorizer.authorize(attach(context, request));
            return refusal === null ? raw.handler(request, context) : responseTo(refusal, context);
          },
        };
      case 'server-stream':
        return {
          kind: 'server-stream',
          path: raw.path,
          handler: (request, writer, context) => {
            const refusal = authorizer.authorize(attach(context, request));
            if (refusal === null) return raw.handler(request, writer, context);
            writer.write(responseTo(refusal, context));
            return Promise.resolve();
          },
        };
      case 'bidi':
        return {
          kind: 'bidi',
          path: raw.path,
          memory: raw.memory,
          handler: (stream: RpcStream<Buffer, Buffer>, context: CallContext) => {
            const authRequest = attach(context, null);
            let isRefused = false;
            const passes = (one: GrpcAuthRequest): boolean => {
              const refusal = isRefused ? null : authorizer.authorize(one);
              if (refusal === null) return !isRefused;
              isRefused = true;
              if (api.refusal === undefined) stream.fail(refusal);
              else {
                stream.write(api.refusal(refusal, context));
                stream.end();
              }
              return false;
            };
            const filtered = filterStream(stream, (message) => passes(authRequest.next(message)));
            if (passes(authRequest)) raw.handler(filtered, context);
          },
        };
    }
  }
}

/** Wraps a stream so that its listener receives only the messages that pass the check. */
function filterStream(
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
