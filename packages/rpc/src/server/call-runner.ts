import {
  assert,
  clientMessageOf,
  errorText,
  isMqError,
  LogRateLimiter,
  logWithheldMessage,
  type Logger,
  type MqError,
  systemScheduler,
  type WorkClass,
} from '@raftmq/base';
import { type RawMethod, type RawMethodOf } from '../call.js';
import { type ServerCall, type ServerHandlers, type StatusResponse } from './server-call.js';
import {
  defaultErrorStatus,
  isAssertionFailure,
  isRpcError,
  rpcStatus,
  statusDetails,
  type RpcStatus,
} from '../status.js';

/** Counters of the calls of a server; read at scrape. */
export interface RpcServerProbe {
  calls: number;
  /** Calls that ended with a status other than OK, set by a handler. */
  callsFailed: number;
  /** Calls whose handler threw an unexpected error. */
  foreignErrors: number;
}

interface CallRunnerOptions {
  /** Default: `clients`. */
  readonly workClassOf?: (path: string) => WorkClass;
  readonly logger: Logger;
  /** Status of a call whose handler threw an MqError. */
  readonly errorStatus: ((error: MqError) => RpcStatus) | undefined;
  /** The wrong-port hint for callers of unknown services. */
  readonly hint: (() => string) | undefined;
}

const LOG_INTERVAL_MS = 1_000;

/** Runs the handlers of a server's methods, and converts their errors to gRPC statuses. */
export class CallRunner implements ServerHandlers {
  readonly probe: RpcServerProbe = { calls: 0, callsFailed: 0, foreignErrors: 0 };
  readonly methods = new Map<string, RawMethod>();
  readonly #workClassOf: (path: string) => WorkClass;
  readonly #logger: Logger;
  readonly #errorStatus: (error: MqError) => RpcStatus;
  readonly #hint: (() => string) | undefined;
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);

  constructor({ logger, errorStatus, hint, workClassOf = () => 'clients' }: CallRunnerOptions) {
    this.#workClassOf = workClassOf;
    this.#logger = logger;
    this.#errorStatus = errorStatus ?? defaultErrorStatus;
    this.#hint = hint;
  }

  /** Adds a method. A path is registered once (asserted). */
  register(method: RawMethod): void {
    assert(!this.methods.has(method.path), `${method.path} is registered once`);
    this.methods.set(method.path, method);
  }

  unknownStatus(path: string): StatusResponse {
    const details = `this server has no method ${path}`;
    const service = path.slice(0, path.lastIndexOf('/') + 1);
    // A caller of a known service is on the right port, but has a newer or older version.
    const isKnown = [...this.methods.keys()].some((known) => known.startsWith(service));
    const hint = isKnown || this.#hint === undefined ? '' : `. ${this.#hint()}`;
    return { code: rpcStatus.UNIMPLEMENTED, details: details + hint };
  }

  runUnary({ path, handler }: RawMethodOf<'unary'>, request: Buffer, call: ServerCall): void {
    this.#begin(path);
    try {
      const result = handler(request, call);
      if (Buffer.isBuffer(result)) call.respond(result);
      else
        result.then(
          (response) => call.respond(response),
          (error: unknown) => call.fail(error as Error),
        );
    } catch (error) {
      call.fail(error as Error);
    }
  }

  runServerStream(
    { path, handler }: RawMethodOf<'server-stream'>,
    request: Buffer,
    call: ServerCall,
  ): void {
    this.#begin(path);
    try {
      handler(request, call, call).then(
        () => call.end(),
        (error: unknown) => call.fail(error as Error),
      );
    } catch (error) {
      call.fail(error as Error);
    }
  }

  runBidi({ path, handler }: RawMethodOf<'bidi'>, call: ServerCall): void {
    this.#begin(path);
    try {
      handler(call, call);
    } catch (error) {
      call.fail(error as Error);
    }
  }

  #begin(path: string): void {
    this.probe.calls++;
    systemScheduler.enter(this.#workClassOf(path));
  }

  /** Converts an error to a status. Unexpected errors are logged here and nowhere else. */
  statusOf(path: string, error: unknown): StatusResponse {
    this.probe.callsFailed++;
    if (isRpcError(error))
      return { code: rpcStatus[error.status], details: statusDetails(error.message) };
    if (isMqError(error)) {
      logWithheldMessage(this.#logger, path, error);
      const details = statusDetails(clientMessageOf(error));
      return { code: rpcStatus[this.#errorStatus(error)], details };
    }
    this.probe.foreignErrors++;
    if (isAssertionFailure(error)) {
      process.nextTick(() => {
        throw error;
      });
    }
    const suppressed = this.#logRateLimiter.pass(performance.now());
    if (suppressed !== null) {
      const stack = error instanceof Error ? error.stack : undefined;
      this.#logger.error({ path, error: errorText(error), stack, suppressed }, 'handler failed');
    }
    return {
      code: rpcStatus.INTERNAL,
      details: 'internal server error; see the server log',
    };
  }
}
