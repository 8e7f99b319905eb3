/*
 * The only RPC server of brokers and NameServers. No handler runs before the `Authorizer` has
 * allowed its request. With enforcement, the server also ends streams and long polls whose user has
 * lost access, and keeps the requests of unauthenticated connections small.
 */

import { assert, systemClock, type CancelSignal, type MqError } from '@raftmq/base';
import {
  HEALTH_SERVICE,
  MethodMemory,
  protoMethods,
  RpcServer,
  type CallContext,
  type CallScreen,
  type Frame,
  type FrameContent,
  type Health,
  type PendingResponse,
  type RawMethod,
  type RawMethodOf,
  type RemotingConnection,
  type RpcServerOptions,
  type RpcStream,
  type StreamWriter,
} from '@raftmq/rpc';
import { failureResponse } from '@raftmq/protocol';
import {
  RemotingAuthRequest,
  GrpcAuthRequest,
  type CheckedRequest,
  type GrpcApiMethod,
  type GrpcRequest,
} from './auth-requests.js';
import { type Authorizer } from './authorizer.js';
import { bundleHandler } from './bundled-calls.js';
import { BROKER_TOKEN_HEADER } from './cluster-secret.js';
import { type RequiredPermissions } from './permission.js';
import { isWatchedPoll, serveWatchedPoll } from './remoting-polls.js';
import { auditedHandler, auditedMethod, type GrpcAudit } from './audited-requests.js';
import { type ApiName, type Caller } from './caller.js';
import { countedMethod, countedRequest, type CallPools } from './counted-calls.js';
import { holdMisreadFailure } from './misread-failures.js';

/** Describes a gRPC service to the authorizer. */
export interface GrpcApi {
  readonly name: ApiName;
  /** The permissions that a method requires. A method without an entry cannot be served. */
  readonly needOf: (method: string) => RequiredPermissions<GrpcRequest> | undefined;
  /** How the audit log records a method; null if it does not. It records every change. */
  readonly auditOf?: (method: string) => GrpcAudit | null;
  /** The methods that explain or end the lack of a leader, and so cannot need current users. */
  readonly acceptOutdatedUsers?: readonly string[];
  /** Encodes the response to a rejected call. By default the call fails with a gRPC status. */
  readonly refusal?: (error: MqError, context: CallContext) => Buffer;
  /**
   * Runs when a user's message on a stream is rejected, before the stream gets its `refusal`. It may
   * write to the stream.
   */
  readonly messageRefused?: (
    error: MqError,
    request: GrpcRequest,
    stream: RpcStream<Buffer, Buffer>,
  ) => void;
}

/**
 * Handles an authorized remoting request. A rejected promise closes the connection.
 *
 * @param signal aborted when the connection ends, or when a long poll loses its permission
 */
export type GuardedRemotingHandler = (
  request: Frame,
  connection: RemotingConnection,
  caller: Caller,
  signal: CancelSignal,
) => Promise<FrameContent>;

const MIB = 1024 * 1024;

/** Remoting requests carry no deadline, and clients wait 3 s by default. */
const REMOTING_HOLD_MS = 2_500;
/** Subtracted from a deadline, so that the caller gets a retryable status instead of a timeout. */
const DEADLINE_MARGIN_MS = 200;

function timeLeftMs({ deadlineMs }: CallContext): number {
  return (deadlineMs ?? Infinity) - Date.now() - DEADLINE_MARGIN_MS;
}

type Responder = (error: MqError, context: CallContext) => Buffer;
type StreamHandler = RawMethodOf<'server-stream'>['handler'];

/** An RPC server that authorizes every gRPC call and remoting request before its handler runs. */
export class GuardedServer {
  /** Ports, connections and counters. Methods can be registered only through {@link open}. */
  readonly rpc: Omit<RpcServer, 'register' | 'registerProto'>;
  readonly #server: RpcServer;
  readonly #authorizer: Authorizer;
  readonly #remoting: GuardedRemotingHandler;
  readonly #calls: CallPools | undefined;
  readonly #unaryHandlers = new Map<string, RawMethodOf<'unary'>['handler']>();
  /** For calls without valid credentials, whose bodies only a public method parses. */
  readonly #refusedMemory = new MethodMemory(16 * MIB, 64 * 1024);
  /** For calls whose credentials cannot be checked yet. A message of the largest size fits. */
  readonly #uncheckedMemory = new MethodMemory(32 * MIB, 16 * MIB);

  constructor(
    authorizer: Authorizer,
    options: Omit<RpcServerOptions, 'remoting'> & {
      readonly remoting: GuardedRemotingHandler;
      /** The memory for the calls of Normal users. A server whose calls do not wait needs none. */
      readonly calls?: CallPools;
    },
  ) {
    this.#authorizer = authorizer;
    const calls = (this.#calls = authorizer.isEnforced ? options.calls : undefined);
    const audited = auditedHandler(authorizer.audit, options.remoting);
    this.#remoting =
      calls === undefined
        ? audited
        : (request, connection, caller, signal) =>
            countedRequest(calls, request, caller, () =>
              audited(request, connection, caller, signal),
            );
    this.rpc = this.#server = new RpcServer({
      ...options,
      remoting: (request, connection) => {
        const caller = new RemotingAuthRequest(authorizer, request, connection, connection.peer);
        const held = authorizer.hold(caller, request.sizeBytes, () => REMOTING_HOLD_MS);
        const response =
          held === null
            ? this.#serveRemoting(request, connection, caller)
            : held.then(() => this.#serveRemoting(request, connection, caller));
        return holdMisreadFailure(systemClock, request, connection.signal, response);
      },
    });
  }

  /** Serves the methods of an API. Asserts that the API declares the permissions of each method. */
  open(api: GrpcApi, methods: readonly RawMethod[]): void {
    for (const raw of methods) {
      const method = raw.path.slice(raw.path.lastIndexOf('/') + 1);
      const need = api.needOf(method);
      assert(need !== undefined, `the ${api.name} API declares the permissions of ${method}`);
      const audit = api.auditOf?.(method) ?? null;
      const served = audit === null ? raw : auditedMethod(this.#authorizer.audit, raw, audit);
      const acceptsOutdatedUsers = api.acceptOutdatedUsers?.includes(method) ?? false;
      const apiMethod = {
        api: api.name,
        method,
        need,
        acceptsOutdatedUsers,
        isAudited: audit?.recordsClients ?? false,
        isChange: audit?.isChange ?? false,
      };
      const guarded = this.#guarded(served, api, apiMethod);
      if (guarded.kind === 'unary') this.#unaryHandlers.set(guarded.path, guarded.handler);
      this.#server.register(guarded);
    }
  }

  /** Serves the method at `path` in which brokers forward several unary calls at once. */
  openBundles(path: string): void {
    const handler = bundleHandler(this.#unaryHandlers, this.#server);
    this.open({ name: 'peer', needOf: () => 'broker' }, [{ kind: 'server-stream', path, handler }]);
  }

  /** Serves gRPC's health checks. */
  openHealth({ handlers }: Health): void {
    this.open({ name: 'health', needOf: () => 'anyone' }, protoMethods(HEALTH_SERVICE, handlers));
  }

  #serveRemoting(
    request: Frame,
    connection: RemotingConnection,
    caller: RemotingAuthRequest,
  ): Promise<FrameContent> {
    const authorizer = this.#authorizer;
    const refusal = authorizer.authorize(caller);
    if (refusal !== null) return Promise.resolve(failureResponse(refusal));
    // The connection may have ended while the request was held.
    if (connection.signal.aborted) return Promise.resolve({ code: 1 });
    if (!isWatchedPoll(request, caller))
      return this.#remoting(request, connection, caller, connection.signal);
    return serveWatchedPoll(request, caller, connection.signal, (signal) =>
      this.#remoting(request, connection, caller, signal),
    );
  }

  #guarded(method: RawMethod, api: GrpcApi, apiMethod: GrpcApiMethod): RawMethod {
    const authorizer = this.#authorizer;
    const responseTo: Responder = (error, context) => {
      if (api.refusal === undefined) throw error;
      return api.refusal(error, context);
    };
    const raw = this.#calls === undefined ? method : countedMethod(this.#calls, method, responseTo);
    const attach = (context: CallContext, request: Buffer | null): GrpcAuthRequest =>
      (context.caller = new GrpcAuthRequest(authorizer, apiMethod, context, request));
    const screen = authorizer.isEnforced ? this.#screen(apiMethod, responseTo) : undefined;
    const { path } = raw;
    switch (raw.kind) {
      case 'unary': {
        const serve = (caller: GrpcAuthRequest): Buffer | PendingResponse => {
          const refusal = authorizer.authorize(caller);
          const { bytes, context } = caller;
          return refusal === null ? raw.handler(bytes, context) : responseTo(refusal, context);
        };
        const handler = (request: Buffer, context: CallContext): Buffer | PendingResponse => {
          const caller = attach(context, request);
          const held = authorizer.hold(caller, request.length, () => timeLeftMs(context));
          return held === null ? serve(caller) : held.then(async () => await serve(caller));
        };
        return { kind: 'unary', path, screen, handler };
      }
      case 'server-stream': {
        const handler: StreamHandler = (request, writer, context) => {
          const caller = attach(context, request);
          const serve = (): Promise<void> => this.#serveStream(raw.handler, api, caller, writer);
          const held = authorizer.hold(caller, request.length, () => timeLeftMs(context));
          return held?.then(serve) ?? serve();
        };
        return { kind: 'server-stream', path, screen, handler };
      }
      case 'bidi': {
        const handler = (stream: RpcStream<Buffer, Buffer>, context: CallContext): void => {
          const caller = attach(context, null);
          const serve = (): void => {
            const guarded = this.#guardedStream(stream, api, caller);
            if (guarded !== null) raw.handler(guarded, context);
          };
          const held = authorizer.hold(caller, 0, () => timeLeftMs(context));
          if (held === null) serve();
          else held.then(serve).catch((error: unknown) => stream.fail(error as Error));
        };
        return { kind: 'bidi', path, screen, memory: raw.memory, handler };
      }
    }
  }

  /** Checks the credentials in the headers, before the body of a call is read. */
  #screen(apiMethod: GrpcApiMethod, responseTo: Responder): CallScreen {
    const authorizer = this.#authorizer;
    const callerOf = (context: CallContext): CheckedRequest =>
      new GrpcAuthRequest(authorizer, apiMethod, context, null);
    return {
      memory: (context) => {
        // The signature of a broker covers the body, so a token stands in for it here.
        const isBroker = authorizer.secret?.isToken(context.header(BROKER_TOKEN_HEADER)) === true;
        if (isBroker) context.connection?.authenticated();
        const failure = isBroker ? null : authorizer.authenticate(callerOf(context));
        if (failure === null) return null;
        return failure === 'not_ready' ? this.#uncheckedMemory : this.#refusedMemory;
      },
      refusal(context) {
        const error = authorizer.authorize(callerOf(context));
        return error === null ? null : responseTo(error, context);
      },
    };
  }

  #serveStream(
    handler: StreamHandler,
    api: GrpcApi,
    caller: GrpcAuthRequest,
    writer: StreamWriter<Buffer>,
  ): Promise<void> {
    const authorizer = this.#authorizer;
    const { bytes, context } = caller;
    const refusal = authorizer.authorize(caller);
    if (refusal !== null) {
      if (api.refusal === undefined) throw refusal;
      writer.write(api.refusal(refusal, context));
      return Promise.resolve();
    }
    if (!authorizer.isEnforced) return handler(bytes, writer, context);
    const done = handler(bytes, writer, context);
    const stop = authorizer.watchCall(caller, (error) =>
      context.terminate?.(api.refusal?.(error, context) ?? error),
    );
    done.then(stop, stop);
    return done;
  }

  /** @returns a stream that delivers only authorized messages; null if the call is refused */
  #guardedStream(
    stream: RpcStream<Buffer, Buffer>,
    api: GrpcApi,
    caller: GrpcAuthRequest,
  ): RpcStream<Buffer, Buffer> | null {
    const authorizer = this.#authorizer;
    let isRefused = false;
    let stop = (): void => undefined;
    const refuse = (error: MqError): void => {
      isRefused = true;
      if (api.refusal === undefined) return stream.fail(error);
      stream.write(api.refusal(error, caller.context));
      stream.end();
    };
    const passes = (isOpening: boolean): boolean => {
      if (isRefused) return false;
      const refusal = authorizer.authorize(caller);
      if (refusal !== null && !isOpening && caller.failure === null)
        api.messageRefused?.(refusal, caller, stream);
      if (refusal !== null) refuse(refusal);
      // The stream keeps needing the permissions of the last message that had any.
      else if (authorizer.isEnforced && (isOpening || caller.neededPermissions().length > 0)) {
        stop();
        stop = caller.watch(caller.neededPermissions(), refuse);
      }
      return !isRefused;
    };
    if (stream.closed || !passes(true)) return null;
    return filterStream(
      stream,
      (message) => {
        caller.next(message);
        const hasPassed = passes(false);
        caller.dropMessage();
        return hasPassed;
      },
      () => stop(),
    );
  }
}

/** Wraps a stream so that its listener receives only the messages that pass the check. */
function filterStream(
  stream: RpcStream<Buffer, Buffer>,
  passes: (message: Buffer) => boolean,
  closed: () => void,
): RpcStream<Buffer, Buffer> {
  return {
    listen: (listener) =>
      stream.listen({
        message(message) {
          if (passes(message)) listener.message(message);
        },
        ended: () => listener.ended?.(),
        closed(failure) {
          closed();
          listener.closed(failure);
        },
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
