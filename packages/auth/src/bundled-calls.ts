/*
 * The leader's side of a bundle: several forwarded calls in one call that a broker has signed.
 *
 * Invariant: a call of a bundle passes through the same guarded handler as a call that was forwarded
 * alone. Only the signature is verified once for all of them.
 */

import { MqError, type CancelSignal } from '@raftmq/base';
import {
  decodeCallBundle,
  encodeBundledResults,
  type BundledCall,
  type BundledResult,
} from '@raftmq/protocol';
import {
  type CallContext,
  type ClientConnection,
  type RawMethodOf,
  type RpcServer,
} from '@raftmq/rpc';
import { FORWARDED_AGE_HEADER } from './cluster-secret.js';

/** The context of one call of a bundle, whose sender is known to be a broker. */
export class BundledContext implements CallContext {
  caller?: unknown;
  readonly path: string;
  readonly peer: string;
  readonly deadlineMs: number | null;
  readonly connection: ClientConnection | undefined;
  readonly #bundle: CallContext;
  readonly #call: BundledCall;

  constructor(bundle: CallContext, path: string, call: BundledCall) {
    this.path = path;
    this.peer = bundle.peer;
    this.deadlineMs = bundle.deadlineMs;
    this.connection = bundle.connection;
    this.#bundle = bundle;
    this.#call = call;
  }

  get signal(): CancelSignal {
    return this.#bundle.signal;
  }

  header(name: string): string | null {
    const { headers, ageMs } = this.#call;
    return name === FORWARDED_AGE_HEADER ? String(ageMs) : (headers.get(name) ?? null);
  }

  headers(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.#call.headers);
  }

  /** Only responses with messages are watched, and those are not bundled. */
  watchResponse(): void {}

  sendInitialMetadata(): void {}
}

/**
 * Runs the calls of a bundle concurrently, and writes each result as soon as it is known. Serve it
 * to brokers only.
 *
 * @param handlers the guarded unary handlers by path
 */
export function bundleHandler(
  handlers: ReadonlyMap<string, RawMethodOf<'unary'>['handler']>,
  server: Pick<RpcServer, 'statusOf'>,
): RawMethodOf<'server-stream'>['handler'] {
  return (bytes, writer, context) =>
    new Promise((resolve) => {
      const { path, calls } = decodeCallBundle(bytes);
      const handler = handlers.get(path);
      if (handler === undefined || calls.length === 0)
        throw new MqError('BAD_REQUEST', 'a bundle must have calls of a known unary method');
      let left = calls.length;
      const results: BundledResult[] = [];
      const flush = (): void => {
        left -= results.length;
        writer.write(encodeBundledResults(results.splice(0)));
        if (left === 0) resolve();
      };
      // The calls of one log entry finish in one run of microtasks, which the next tick follows.
      const ended = (index: number, status: number, content: Buffer): void => {
        if (results.push({ index, status, content }) === 1) process.nextTick(flush);
      };
      calls.forEach((call, index) => {
        const failed = (error: unknown): void => {
          const { code, details } = server.statusOf(path, error);
          ended(index, code, Buffer.from(details));
        };
        try {
          const response = handler(call.request, new BundledContext(context, path, call));
          if (Buffer.isBuffer(response)) ended(index, 0, response);
          else response.then((content) => ended(index, 0, content), failed);
        } catch (error) {
          failed(error);
        }
      });
    });
}
