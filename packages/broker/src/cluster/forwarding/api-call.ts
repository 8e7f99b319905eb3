import { MqError, type Clock } from '@raftmq/base';
import {
  FORWARDED_AGE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
} from '@raftmq/auth';
import { parseClientLanguage, type BodyDigestName, type ClientLanguage } from '@raftmq/protocol';
import { type CallContext } from '@raftmq/rpc';

/** A request travels from the replica that the client knows to the one that can answer, and no further. */
export const FORWARD_HOPS_MAX = 1;

/** What the headers of one call say. Values are the client's own and opaque, except where noted. */
export interface ApiCall {
  /** Empty when the client sent none; only the pipeline looks at that. */
  readonly clientId: string;
  readonly language: ClientLanguage;
  readonly clientVersion: string;
  /** From x-mq-namespace; '' when absent. */
  readonly namespace: string;
  /** When this call has to be answered, wall clock; never further ahead than the cap. */
  readonly deadlineMs: number;
  /** When it came to the first replica, on the monotonic clock of this one. */
  readonly madeAtMs: number;
  /** Times that this request was passed on already. */
  readonly hops: number;
  /** `host:port` of the client itself. */
  readonly peer: string;
  readonly context: CallContext;
}

/**
 * Reads the headers that matter. Ours can be believed: the gate lets only brokers say that a call was passed on.
 * @param timeoutMaxMs cap of the time left, also used when the caller set no deadline
 */
export function apiCall(context: CallContext, clock: Clock, timeoutMaxMs: number): ApiCall {
  const latestMs = clock.wallMs() + timeoutMaxMs;
  const hops = Number(context.header(FORWARDED_HEADER) ?? 0);
  const ageMs = hops > 0 ? Number(context.header(FORWARDED_AGE_HEADER) ?? 0) : 0;
  return {
    clientId: context.header('x-mq-client-id')?.trim() ?? '',
    language: parseClientLanguage(context.header('x-mq-language')),
    clientVersion: context.header('x-mq-client-version') ?? '',
    namespace: context.header('x-mq-namespace') ?? '',
    deadlineMs: context.deadlineMs === null ? latestMs : Math.min(context.deadlineMs, latestMs),
    madeAtMs: clock.monotonicMs() - (ageMs > 0 ? ageMs : 0),
    hops: Number.isInteger(hops) && hops > 0 ? hops : 0,
    peer: (hops > 0 ? context.header(FORWARDED_PEER_HEADER) : null) ?? context.peer,
    context,
  };
}

const NEVER = new AbortController().signal;

/** A call that this replica makes for a client when the client's own one is over. */
export function callOnBehalf(call: ApiCall, path: string, deadlineMs: number): ApiCall {
  const { context } = call;
  return {
    ...call,
    deadlineMs,
    context: {
      path,
      peer: context.peer,
      deadlineMs,
      signal: NEVER,
      header: (name) => context.header(name),
      headers: () => context.headers(),
      watchResponse: () => undefined,
      sendInitialMetadata: () => undefined,
    },
  };
}

const CLIENT_ID_LENGTH_MAX = 1024;

/**
 * Checks the client id, which every call must carry.
 * @throws MqError CLIENT_ID_REQUIRED
 */
export function requireClientId(call: ApiCall): void {
  if (call.clientId === '') {
    throw new MqError(
      'CLIENT_ID_REQUIRED',
      'the header x-mq-client-id is missing or blank; every SDK sends one',
    );
  }
  if (call.clientId.length > CLIENT_ID_LENGTH_MAX) {
    throw new MqError(
      'CLIENT_ID_REQUIRED',
      `the header x-mq-client-id is longer than ${CLIENT_ID_LENGTH_MAX} characters`,
    );
  }
}

/**
 * Checks that a request which was passed on came to the broker group that it was meant for. An address may have gone to another
 * one since it was looked up, or be that of a load balancer in front of several.
 * @throws MqError HA_NOT_AVAILABLE: the replica that passed it on tries again
 */
export function requireOwnGroup(call: ApiCall, ownGroup: string): void {
  if (call.hops === 0) return;
  const group = call.context.header(FORWARDED_GROUP_HEADER) ?? ownGroup;
  if (group === ownGroup) return;
  throw new MqError(
    'HA_NOT_AVAILABLE',
    `a request for broker group ${group} came to ${ownGroup}: give each its own advertisedHost or advertisedPort`,
  );
}

/** Whether the caller is the official Node.js SDK, whose needs differ in several places. */
export function isNodeSdk(call: Pick<ApiCall, 'language'>): boolean {
  return call.language === 'NODE_JS';
}

/** The cheapest sum of a body that the caller is known to read. */
export function digestFor(call: Pick<ApiCall, 'language'>): BodyDigestName {
  return call.language === 'RAFTMQ' ? 'STORED_CRC32' : 'MD5';
}
