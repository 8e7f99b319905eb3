/*
 * A bundle: the short calls of one method that a follower receives in one turn of the event loop,
 * or while earlier bundles wait. It forwards them in one call, with one signature.
 *
 * Invariant: each call ends as if it had been forwarded alone: with the leader's response, or with
 * the `RpcError` that the call, or else the whole bundle, ended with. The only
 * difference is that the calls share the earliest of their deadlines.
 * forwarder.test.ts checks the outcomes.
 */

import { assert, type Cancellation } from '@raftmq/base';
import { FORWARDED_AGE_HEADER } from '@raftmq/auth';
import {
  BUNDLE_CALLS_MAX,
  decodeBundledResults,
  encodeCallBundle,
  type BundledCall,
} from '@raftmq/protocol';
import { RpcError, rpcStatusName, type RpcChannel } from '@raftmq/rpc';
import { PEER_SERVICE } from '../peers/peer-calls.js';
import { identityHeaders, type ApiCall } from './api-call.js';

/** The method that carries bundles. */
export const BUNDLE_PATH = `/${PEER_SERVICE}/ForwardCalls`;

/** Fewer than a leader accepts, because it starts all calls of a bundle in one turn. */
const CALLS_MAX = BUNDLE_CALLS_MAX / 4;
/** A bundle with more request bytes takes no more calls. */
const BUNDLE_BYTES_MAX = 256 * 1024;
/** A bundle has the earliest deadline of its calls, so their deadlines must be this close. */
const DEADLINE_SPREAD_MS_MAX = 100;
/** The spread is also limited to this part of the time that the first call has left. */
const DEADLINE_SPREAD_FRACTION_MAX = 0.1;
/** The client's headers that sends and acknowledgments depend on. */
const CLIENT_HEADERS = ['x-mq-client-id', 'x-mq-namespace', 'x-mq-language', 'x-mq-client-version'];

/** Gets the outcome of one call of a bundle, exactly once. Its methods must not throw. */
export interface CallListener {
  responded(response: Buffer): void;
  failed(error: unknown): void;
}

interface WaitingCall extends BundledCall {
  readonly call: ApiCall;
  /** Null once it has the outcome. */
  listener: CallListener | null;
}

/** Collects calls, and then sends them. */
export class Bundle {
  readonly address: string;
  readonly path: string;
  /** Unix milliseconds. */
  earliestDeadlineMs = Infinity;
  /** The size of the requests and their client headers. */
  sizeBytes = 0;
  #latestDeadlineMs = 0;
  readonly #spreadMs: number;
  readonly #group: string;
  readonly #calls: WaitingCall[] = [];
  #isSent = false;

  /** @param timeLeftMs until the deadline of the first call */
  constructor(address: string, path: string, group: string, timeLeftMs: number) {
    this.address = address;
    this.path = path;
    this.#group = group;
    this.#spreadMs = Math.min(DEADLINE_SPREAD_MS_MAX, DEADLINE_SPREAD_FRACTION_MAX * timeLeftMs);
  }

  hasSpaceFor({ deadlineMs }: ApiCall, request: Buffer): boolean {
    return (
      this.#calls.length < CALLS_MAX &&
      this.sizeBytes + request.length <= BUNDLE_BYTES_MAX &&
      deadlineMs - this.earliestDeadlineMs <= this.#spreadMs &&
      this.#latestDeadlineMs - deadlineMs <= this.#spreadMs
    );
  }

  /** @param nowMs on the monotonic clock */
  add(call: ApiCall, request: Buffer, nowMs: number, listener: CallListener): void {
    assert(!this.#isSent, 'no call joins a bundle that was sent');
    const last = this.#calls.at(-1);
    const isSame = last !== undefined && isSameClient(last.call, call);
    const headers = isSame ? last.headers : this.#headersOf(call);
    const ageMs = Math.round(nowMs - call.receivedAtMs);
    this.sizeBytes += request.length;
    this.earliestDeadlineMs = Math.min(this.earliestDeadlineMs, call.deadlineMs);
    this.#latestDeadlineMs = Math.max(this.#latestDeadlineMs, call.deadlineMs);
    this.#calls.push({ call, request, headers, ageMs, listener });
  }

  /**
   * Sends the calls, and resolves when all have ended. Never rejects.
   * @param open returns the channel; it is not called after a cancellation
   */
  async send(open: () => RpcChannel, deadlineMs: number, signal: Cancellation): Promise<void> {
    const calls = this.#calls;
    this.#isSent = true;
    try {
      if (signal.aborted)
        throw new RpcError('CANCELLED', 'the call was not sent', { neverBegun: true });
      const channel = open();
      if (calls.length === 1) {
        const { request, ageMs } = calls[0]!;
        const headers = Object.fromEntries(calls[0]!.headers);
        headers[FORWARDED_AGE_HEADER] = String(ageMs);
        const response = await channel.unary(this.path, request, { deadlineMs, headers, signal });
        return this.#end(0)?.responded(response);
      }
      const bundle = encodeCallBundle({ path: this.path, calls });
      for await (const part of channel.serverStream(BUNDLE_PATH, bundle, { deadlineMs, signal })) {
        for (const { index, status, content } of decodeBundledResults(part)) {
          if (status === 0) this.#end(index)?.responded(content);
          else this.#end(index)?.failed(new RpcError(rpcStatusName(status), content.toString()));
        }
      }
      if (calls.some(({ listener }) => listener !== null))
        throw new RpcError('UNAVAILABLE', 'a bundle ended before all of its results');
    } catch (error) {
      // A call that has its result keeps it.
      for (let index = 0; index < calls.length; index++) this.#end(index)?.failed(error);
    }
  }

  /** @returns the listener of a call; null if the call has ended before, or does not exist */
  #end(index: number): CallListener | null {
    const call = this.#calls[index];
    if (call === undefined) return null;
    const { listener } = call;
    call.listener = null;
    return listener;
  }

  #headersOf(call: ApiCall): Map<string, string> {
    const headers = new Map(Object.entries(identityHeaders(call, this.#group)));
    for (const name of CLIENT_HEADERS) {
      const value = call.context.header(name);
      if (value !== null) headers.set(name, value);
      this.sizeBytes += value?.length ?? 0;
    }
    return headers;
  }
}

/** Whether two calls have the same values of all headers that are forwarded. */
function isSameClient(a: ApiCall, b: ApiCall): boolean {
  return (
    a.peer === b.peer &&
    a.caller.identity === b.caller.identity &&
    a.envelope === b.envelope &&
    a.clientId === b.clientId &&
    a.namespace === b.namespace &&
    a.language === b.language &&
    a.clientVersion === b.clientVersion
  );
}
