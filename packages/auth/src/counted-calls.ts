/*
 * Counts each call of a Normal user in that user's share of memory, from its authorization until its
 * response. `GuardedServer` wraps every handler, so a new method is counted without a declaration.
 *
 * Three kinds of calls count elsewhere: a send in `send_bytes`, a stream of requests in the table
 * that its method names, and a forwarded call at the broker that the client called.
 */

import { type MqError, type SharedPool, type ShareUser } from '@raftmq/base';
import { failureResponse } from '@raftmq/protocol';
import {
  type CallContext,
  type Frame,
  type FrameContent,
  type PendingResponse,
  type RawMethod,
} from '@raftmq/rpc';
import { callerOf, shareUserOf, type Caller } from './caller.js';
import { isOffsetQuery } from './misread-failures.js';
import { isPoll } from './remoting-polls.js';

/** What a call is charged in addition to its request. */
const CALL_BYTES = 1024;
/** What a long call must leave free in its user's share, as a part of what the user holds. */
const HEADROOM_FRACTION = 1 / 16;

/** A sender that must wait is paused, which a refusal here would turn into a lost one-way send. */
const SEND_METHODS: ReadonlySet<string> = new Set([
  'SendMessage',
  'SEND_MESSAGE',
  'SEND_MESSAGE_V2',
  'SEND_BATCH_MESSAGE',
]);

/** The calls that end a delivery or a transaction, and so free what the broker keeps for it. */
const ACK_METHODS: ReadonlySet<string> = new Set([
  'AckMessage',
  'UpdateOffset',
  'EndTransaction',
  'ACK_MESSAGE',
  'BATCH_ACK_MESSAGE',
  'UPDATE_CONSUMER_OFFSET',
  'END_TRANSACTION',
]);

/** The memory for the calls of Normal users. */
export interface CallPools {
  readonly calls: SharedPool;
  /** For the acknowledgments and commits that do not fit into `calls`. No poll can take it. */
  readonly acks: SharedPool;
}

/** What a call with a request of this size is charged. */
export function callBytesOf(requestBytes: number): number {
  return CALL_BYTES + requestBytes;
}

/** @returns null if the call is not counted */
function payerOf(caller: Caller): ShareUser {
  return caller.isBroker || SEND_METHODS.has(caller.method) ? null : shareUserOf(caller);
}

function poolOf({ calls, acks }: CallPools, caller: Caller, sizeBytes: number): SharedPool {
  const needsReserve =
    ACK_METHODS.has(caller.method) && !calls.userShares.allows(shareUserOf(caller), sizeBytes);
  return needsReserve ? acks : calls;
}

/** Consumers repeat their polls at once, so a share full of polls would never admit a heartbeat. */
function headroomOf(pool: SharedPool, user: ShareUser): number {
  return Math.floor(pool.userShares.heldBy(user) * HEADROOM_FRACTION);
}

/**
 * Wraps a gRPC method so that its calls are counted.
 * @param responseTo encodes the response to a refused call, or throws
 */
export function countedMethod(
  pools: CallPools,
  raw: RawMethod,
  responseTo: (error: MqError, context: CallContext) => Buffer,
): RawMethod {
  if (raw.kind === 'bidi') return raw;
  if (raw.kind === 'server-stream')
    return {
      ...raw,
      handler(request, writer, context) {
        const user = payerOf(callerOf(context));
        if (user === null) return raw.handler(request, writer, context);
        const sizeBytes = callBytesOf(request.length);
        const pool = pools.calls;
        const refusal = pool.refusal(user, sizeBytes + headroomOf(pool, user));
        if (refusal === null)
          return whileHeld(pool, user, sizeBytes, () => raw.handler(request, writer, context));
        writer.write(responseTo(refusal, context));
        return Promise.resolve();
      },
    };
  return {
    ...raw,
    handler(request: Buffer, context: CallContext): Buffer | PendingResponse {
      const user = payerOf(callerOf(context));
      if (user === null) return raw.handler(request, context);
      const sizeBytes = callBytesOf(request.length);
      const pool = poolOf(pools, callerOf(context), sizeBytes);
      const refusal = pool.refusal(user, sizeBytes);
      if (refusal !== null) return responseTo(refusal, context);
      const pending = raw.handler(request, context);
      if (Buffer.isBuffer(pending)) return pending;
      pool.add(user, sizeBytes);
      // Not a promise, because acknowledgments take this path.
      return {
        then: (send, fail) =>
          pending.then(
            (response) => (pool.add(user, -sizeBytes), send(response)),
            (error) => (pool.add(user, -sizeBytes), fail(error)),
          ),
      };
    },
  };
}

/** Runs the handler of a remoting request, and counts the request until it has a response. */
export function countedRequest(
  pools: CallPools,
  request: Frame,
  caller: Caller,
  handle: () => Promise<FrameContent>,
): Promise<FrameContent> {
  const user = payerOf(caller);
  if (user === null) return handle();
  const sizeBytes = callBytesOf(request.sizeBytes);
  const pool = poolOf(pools, caller, sizeBytes);
  const neededBytes = sizeBytes + (isPoll(request) ? headroomOf(pool, user) : 0);
  // A client may misread the refusal of an offset query. A genuine one is small.
  const isExempt = isOffsetQuery(caller) && request.sizeBytes <= CALL_BYTES;
  const refusal = isExempt ? null : pool.refusal(user, neededBytes);
  if (refusal !== null) return Promise.resolve(failureResponse(refusal));
  return whileHeld(pool, user, sizeBytes, handle);
}

/** Charges a user, also beyond its share, until `work` has ended. */
export function whileHeld<T>(
  pool: SharedPool,
  user: ShareUser,
  amount: number,
  work: () => Promise<T>,
): Promise<T> {
  const done = work();
  const release = (): void => pool.add(user, -amount);
  pool.add(user, amount);
  done.then(release, release);
  return done;
}
