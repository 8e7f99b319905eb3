import { MqError, type Clock } from '@raftmq/base';
import {
  callerOf,
  type Caller,
  FORWARDED_AGE_HEADER,
  FORWARDED_ENVELOPE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  FORWARDED_USER_HEADER,
  INTERNAL_CALLER,
} from '@raftmq/auth';
import { parseClientLanguage, type ClientLanguage } from '@raftmq/protocol';
import { type CallContext } from '@raftmq/rpc';
import { decodeEnvelope, EMPTY_ENVELOPE, encodeEnvelope, type Envelope } from './envelope.js';

/** A request is forwarded once, from the client's replica to the leader. */
export const FORWARD_HOPS_MAX = 1;

/** The metadata of one call. Values come from the client and are opaque unless noted. */
export interface ApiCall {
  /** Empty when the client sent none; only the pipeline looks at that. */
  readonly clientId: string;
  readonly language: ClientLanguage;
  readonly clientVersion: string;
  /** From x-mq-namespace; '' when absent. */
  readonly namespace: string;
  /** The response deadline in Unix milliseconds, capped by the broker. */
  readonly deadlineMs: number;
  /** When the call reached the first replica, on this replica's monotonic clock. */
  readonly receivedAtMs: number;
  /** Whether the leader may hold this unary call until messages arrive. */
  readonly isPoll?: boolean;
  /** Whether that poll leases its messages, so that it must end at the leader when its client leaves. */
  readonly takesLeases?: boolean;
  /** How often this request has been forwarded. */
  readonly hops: number;
  /** `host:port` of the client itself. */
  readonly peer: string;
  /** The client, also when another replica forwarded the call. */
  readonly caller: Caller;
  readonly context: CallContext;
  /** What the client's replica knows about the call; see {@link withEnvelope}. */
  readonly envelope: Envelope;
  /** Recognizes a refusal at a limit, in a response that has no gRPC status. */
  readonly isBusy?: ((response: Buffer) => boolean) | undefined;
}

/** The same call with more in its envelope. */
export function withEnvelope(call: ApiCall, more: Partial<Envelope>): ApiCall {
  return { ...call, envelope: { ...call.envelope, ...more } };
}

/**
 * Reads a call's headers. The forwarding headers are trusted, because the `Authorizer` accepts them
 * only from brokers.
 * @param timeoutMaxMs caps the timeout, and applies if the caller set no deadline
 * @param nowMs the monotonic time, if the caller has just read it
 * @throws MqError BAD_REQUEST for a malformed envelope
 */
export function apiCall(
  context: CallContext,
  clock: Clock,
  timeoutMaxMs: number,
  nowMs = clock.monotonicMs(),
): ApiCall {
  const latestMs = clock.wallMs() + timeoutMaxMs;
  const hops = Number(context.header(FORWARDED_HEADER) ?? 0);
  const ageMs = hops > 0 ? Number(context.header(FORWARDED_AGE_HEADER) ?? 0) : 0;
  return {
    clientId: context.header('x-mq-client-id')?.trim() ?? '',
    language: parseClientLanguage(context.header('x-mq-language')),
    clientVersion: context.header('x-mq-client-version') ?? '',
    namespace: context.header('x-mq-namespace') ?? '',
    deadlineMs: context.deadlineMs === null ? latestMs : Math.min(context.deadlineMs, latestMs),
    receivedAtMs: nowMs - (ageMs > 0 ? ageMs : 0),
    hops: Number.isInteger(hops) && hops > 0 ? hops : 0,
    peer: (hops > 0 ? context.header(FORWARDED_PEER_HEADER) : null) ?? context.peer,
    caller: callerOf(context),
    context,
    envelope: hops > 0 ? decodeEnvelope(context.header(FORWARDED_ENVELOPE_HEADER)) : EMPTY_ENVELOPE,
  };
}

/** The headers that tell the leader of `group` who made a forwarded call, and its envelope. */
export function identityHeaders(call: ApiCall, group: string): Record<string, string> {
  const { caller, envelope } = call;
  return {
    [FORWARDED_HEADER]: String(call.hops + 1),
    [FORWARDED_GROUP_HEADER]: group,
    [FORWARDED_PEER_HEADER]: call.peer,
    ...(envelope !== EMPTY_ENVELOPE && { [FORWARDED_ENVELOPE_HEADER]: encodeEnvelope(envelope) }),
    ...(caller.identity !== '' && { [FORWARDED_USER_HEADER]: caller.identity }),
  };
}

const NEVER = new AbortController().signal;

/** The broker's own call about a client whose call has ended, perhaps by a revocation. */
export function callOnBehalf(call: ApiCall, path: string, deadlineMs: number): ApiCall {
  const { context } = call;
  return {
    ...call,
    caller: INTERNAL_CALLER,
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
 * Checks that a forwarded request reached the intended broker group. The address may have been
 * reassigned, or belong to a load balancer in front of several broker groups.
 * @throws MqError HA_NOT_AVAILABLE, which makes the forwarding replica retry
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
