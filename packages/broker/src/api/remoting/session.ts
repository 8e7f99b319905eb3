/*
 * What the remoting handlers remember about a connection between its requests. Its registration,
 * which other replicas ask for, is in the `ClientRegistry`.
 *
 * Invariant: a session is reachable only through its connection, and so ends with it.
 * test/integration/security/envelope.test.ts checks this.
 */

import { BoundedMap, type Clock } from '@raftmq/base';
import { type RemotingConnection } from '@raftmq/rpc';
import { type Membership } from '../../cluster/clients/remoting-clients.js';
import { type Envelope } from '../../cluster/forwarding/envelope.js';
import { ROUND_TRIP_MS } from '../../leader/consumers/timings.js';
import { askRunningInfo, type RunningInfo } from './running-info.js';

const END_QUERIES_MAX = 4_096;

/** What the envelope of a POP says about the client's retry limit. */
export type LimitFields = Partial<Pick<Envelope, 'retryLimit' | 'popsSingly'>>;

/** One question for the retry limit, shared by the acknowledgments that arrive before it is sent. */
export interface Confirmation {
  /** Null if the client reports none. */
  readonly limit: Promise<number | null>;
  isSent: boolean;
}

/** The state of one connection. The consumer groups of a process share it. */
export class Session {
  readonly connection: RemotingConnection;
  /** When its requests stop waiting for its first heartbeat, on the monotonic clock. */
  heartbeatDeadlineMs: number | null = null;
  /** The queues whose end it has asked for. `GET_MAX_OFFSET` names no consumer group. */
  readonly endQueries = new BoundedMap<string, true>(END_QUERIES_MAX);
  /**
   * By consumer group and queue: the offset of a first pull that followed such a query. It is null if
   * the consumer did not start that way, or has since pulled from another offset.
   */
  readonly firstPulls = new Map<string, number | null>();
  /** The retry limits of members. Each heartbeat replaces the key, so the client is then asked again. */
  readonly memberLimits = new WeakMap<Membership, Promise<LimitFields>>();
  /** The retry limits of the consumer groups that its last heartbeat does not name. */
  readonly otherLimits = new Map<string, Promise<LimitFields>>();
  /** By consumer group, while a question is in flight. */
  readonly confirmations = new Map<string, Confirmation>();
  /** By consumer group. */
  readonly #recentInfos = new Map<string, Promise<RunningInfo>>();

  constructor(connection: RemotingConnection) {
    this.connection = connection;
  }

  /**
   * Asks a consumer for what its heartbeat has not told yet. The next one can take 30 s. Requests that
   * arrive together share one response.
   * @throws MqError BAD_REQUEST for a malformed response
   */
  runningInfo(clock: Clock, group: string): Promise<RunningInfo> {
    const recent = this.#recentInfos;
    if (!recent.has(group)) {
      recent.set(group, askRunningInfo(this.connection, group));
      clock.setTimer(ROUND_TRIP_MS, () => recent.delete(group));
    }
    return recent.get(group)!;
  }
}

const sessions = new WeakMap<RemotingConnection, Session>();

/** The session of a connection. It is created on first use, so a producer has none. */
export function sessionOf(connection: RemotingConnection): Session {
  let session = sessions.get(connection);
  if (session === undefined) sessions.set(connection, (session = new Session(connection)));
  return session;
}
