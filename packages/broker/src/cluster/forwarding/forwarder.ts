/*
 * Request forwarding: any replica accepts a request and proxies it to the leader of the owning
 * broker group, holding and retrying it during a leader election (failover).
 *
 * A request is forwarded at most once (`FORWARD_HOPS_MAX`) but may be executed more than once.
 * HA_NOT_AVAILABLE means that nothing happened; REQUEST_TIMEOUT means that the outcome is unknown.
 * The gRPC, remoting and admin APIs all call `Forwarder`.
 */

import {
  Cancellation,
  errorTable,
  isMqError,
  MqError,
  type CancelTimer,
  type Clock,
  gauge,
  type ProbedMetric,
  UserShares,
  type ShareUser,
  counterMetrics,
  countersOf,
  schedulerOf,
} from '@raftmq/base';
import { FORWARDED_AGE_HEADER, isOffsetQuery, shareUserOf, USERS_DIFFER } from '@raftmq/auth';
import { decodeReason, peekStatusCode } from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';
import { isRpcError, rpcErrorToMqError, type RpcChannel, type StreamWriter } from '@raftmq/rpc';
import { type BrokerSettings } from '../../config/settings.js';
import { SLAVE_FAILURE_TEXTS } from '../../messaging.js';
import { type GroupDirectory } from '../nameservers/group-directory.js';
import { FORWARD_HOPS_MAX, identityHeaders, type ApiCall } from './api-call.js';
import { Bundle, type CallListener } from './bundle.js';
import { type LeaderWatch } from './leader-watch.js';

export interface ForwarderOptions {
  readonly ownGroup: string;
  readonly messaging: { readonly role: RoleStatus };
  readonly watch: LeaderWatch;
  readonly directory: GroupDirectory;
  readonly channel: (address: string) => RpcChannel;
  readonly clock: Clock;
  readonly settings: Pick<BrokerSettings, 'forwardHoldMs' | 'maxInflightForwards'>;
  /** Whether the channels can carry bundles, which need streams. */
  readonly mayBundle: boolean;
}

interface InFlight {
  readonly group: string;
  readonly address: string;
  readonly cancellation: Cancellation;
  /** Set once a new leader is known: the old leader's deadline to respond. */
  abortAtMs: number | null;
  /** After this time without a response, the group's route is refreshed. */
  readonly suspectAtMs: number;
}

/** A call that waits for a leader, and the two ways to execute it. */
interface HeldCall<T> {
  readonly call: ApiCall;
  readonly group: string;
  readonly local: () => Promise<T>;
  readonly remote: (address: string) => Promise<T | null>;
  readonly hasMoved?: (() => boolean) | undefined;
  /** Whether it is a long poll, of which a change of the leader can release thousands. */
  readonly isPoll?: boolean | undefined;
}

/** An attempt that was made outside the retry loop, and must be retried. */
interface FailedAttempt {
  /** The role when the attempt began. */
  readonly role: Pick<RoleStatus, 'term' | 'leaderId'>;
  /** When it began, on the monotonic clock. */
  readonly atMs: number;
}

/** Subtracted from the caller's deadline, so that it gets our error instead of its own timeout. */
const DEADLINE_MARGIN_MS = 50;
/** Pause before a leader that failed is tried again, unless the role changes earlier. */
const RETRY_PAUSE_MS = 50;
const QUICK_PAUSE_MS = 10;
const QUICK_RETRIES = 5;
/** How long a deposed leader may still respond; what it has committed remains valid. */
const OLD_LEADER_GRACE_MS = 250;
/** A dead machine sends no error, and other broker groups do not announce a new leader to us. */
const SUSPECT_AFTER_MS = 500;
const SCAN_INTERVAL_MS = 50;
/** Forwarding a long poll takes about this long, and so does serving it. */
const POLL_MS = 0.1;
/** Bundles are copied and signed when they are sent, and an election releases all held calls. */
const SENT_PER_TURN_BYTES = 2 * 1024 * 1024;

/** The counters of forwarding, and their metrics. */
const COUNTERS = {
  forwarded: ['raftmq_forward_requests_total', 'Requests forwarded to a leader.'],
  held: ['raftmq_forward_held_total', 'Requests that had to wait for a leader.'],
  retries: ['raftmq_forward_retries_total', 'Retries of requests that waited for a leader.'],
  refused: ['raftmq_forward_refused_total', 'Requests rejected at the limit maxInflightForwards.'],
} as const;

/**
 * Executes a request at the leader, locally or by forwarding its bytes. While no leader is
 * reachable, the request is held and retried.
 *
 * Every request must be safe to repeat. Queries, heartbeats, acknowledgments and admin calls are
 * idempotent. A receive whose response is lost leaves its messages invisible until their lease
 * expires. A repeated send is deduplicated by message id, also by the next leader.
 */
export class Forwarder {
  readonly counts = countersOf(COUNTERS);
  readonly userShares = new UserShares({
    name: 'forwarded_requests',
    unit: 'requests that wait for a leader',
    remedy: 'send fewer requests at once, or use fewer polling threads',
    limit: () => this.#options.settings.maxInflightForwards,
    used: () => this.inFlight,
    isTransient: true,
  });
  readonly #options: ForwarderOptions;
  readonly #inFlight = new Set<InFlight>();
  /** The long polls that wait for the scheduler. */
  #queuedPolls = 0;
  /** Unary calls that reached a leader without a response: they may have been executed. */
  readonly #lost = new WeakSet<ApiCall>();
  /** Streaming calls that reached a leader, which then failed before its response. */
  readonly #interrupted = new WeakSet<ApiCall>();
  /** Calls that a leader has refused, because it has another copy of their user. */
  readonly #disputed = new WeakSet<ApiCall>();
  /** The end of each user's last offset query beyond its share. */
  readonly #queuedQueries = new Map<ShareUser, Promise<void>>();
  /** The bundles that wait to be sent, in the order of their calls. */
  readonly #unsent: { readonly bundle: Bundle; readonly entry: InFlight }[] = [];
  /** The bundles that have not ended, each of which is in `#inFlight`, and their open calls. */
  #bundles = 0;
  #bundledCalls = 0;
  #cancelScan: CancelTimer | null = null;
  #draining = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Requests at other replicas, and requests that wait for a leader. */
  get inFlight(): number {
    const waiting = this.#options.watch.waiting + this.#queuedPolls;
    return this.#inFlight.size - this.#bundles + this.#bundledCalls + waiting;
  }

  /**
   * Executes a unary call.
   * @param group the broker group that must handle the call
   * @param local handles the call while this replica is the writable leader of `group`, possibly
   *   more than once; rejecting with HA_NOT_AVAILABLE means that nothing happened
   * @param hasMoved whether the call now belongs to another broker group, which ends the hold
   * @returns the encoded response, which may contain an error status from the leader
   * @throws MqError HA_NOT_AVAILABLE if no leader responded in time; REQUEST_TIMEOUT if the outcome
   *   is unknown; TOO_MANY_REQUESTS at the limit
   */
  async unary(
    call: ApiCall,
    request: Buffer,
    group: string,
    local: () => Promise<Buffer>,
    hasMoved?: () => boolean,
  ): Promise<Buffer> {
    if (this.#leads(group)) {
      try {
        return await local();
      } catch (error) {
        if (!isNotAvailable(error)) throw error;
      }
    }
    const remote = (to: string): Promise<Buffer | null> => this.#unaryAt(to, call, request, group);
    return this.#hold({ call, group, local, remote, hasMoved, isPoll: call.isPoll });
  }

  /**
   * Like {@link unary}, for a frequent call that the leader does not hold: a send or an
   * acknowledgment. A follower forwards those of one turn of the event loop in a {@link Bundle}.
   */
  bundled(
    call: ApiCall,
    request: Buffer,
    group: string,
    local: () => Promise<Buffer>,
    hasMoved?: () => boolean,
  ): Promise<Buffer> {
    if (group !== this.#options.ownGroup || this.#leads(group))
      return this.unary(call, request, group, local, hasMoved);
    return new Promise((responded, failed) => {
      this.bundledWithListener(call, request, local, hasMoved, { responded, failed });
    });
  }

  /** Like {@link bundled} for the own broker group, but usually without a promise. */
  bundledWithListener(
    call: ApiCall,
    request: Buffer,
    local: () => Promise<Buffer>,
    hasMoved: (() => boolean) | undefined,
    listener: CallListener,
  ): void {
    const { ownGroup, messaging, mayBundle, directory, clock } = this.#options;
    const { role } = messaging;
    if (role.writable || !mayBundle)
      return notify(listener, this.unary(call, request, ownGroup, local, hasMoved));
    const hold = (failed?: FailedAttempt): void => {
      const remote = (address: string): Promise<Buffer | null> =>
        new Promise((resolve, reject) => {
          const own = { responded: resolve, failed: reject };
          this.#addToBundle(address, call, request, clock.monotonicMs(), own, () => resolve(null));
        });
      notify(listener, this.#hold({ call, group: ownGroup, local, remote, hasMoved }, failed));
    };
    const user = shareUserOf(call.caller);
    const mayForward = role.role !== 'leader' && call.hops < FORWARD_HOPS_MAX && !this.#isFull;
    const address =
      mayForward && this.userShares.allows(user) ? directory.leaderAddress(ownGroup) : null;
    if (address === null) return hold();
    // The first attempt usually succeeds, so it does not pay for the retry loop.
    const nowMs = clock.monotonicMs();
    this.counts.forwarded++;
    this.#addToBundle(
      address,
      call,
      request,
      nowMs,
      listener,
      () => hold({ role, atMs: nowMs }),
      user,
    );
  }

  /**
   * Executes a server-streaming call.
   * @param local writes to `writer`; may reject with HA_NOT_AVAILABLE only before its first write
   * @param hasMoved see {@link unary}
   */
  stream(
    call: ApiCall,
    request: Buffer,
    group: string,
    writer: StreamWriter<Buffer>,
    local: () => Promise<void>,
    hasMoved?: () => boolean,
  ): Promise<void> {
    if (!this.#leads(group)) return this.#holdStream(call, request, group, writer, local, hasMoved);
    return local().catch((error: unknown) => {
      if (!isNotAvailable(error)) throw error;
      return this.#holdStream(call, request, group, writer, local, hasMoved);
    });
  }

  /** Whether a leader may have executed a streaming call without responding to it. */
  wasInterrupted(call: ApiCall): boolean {
    return this.#interrupted.has(call);
  }

  async #holdStream(
    call: ApiCall,
    request: Buffer,
    group: string,
    writer: StreamWriter<Buffer>,
    local: () => Promise<void>,
    hasMoved: (() => boolean) | undefined,
  ): Promise<void> {
    if (this.#draining) throw this.#noLeader(group);
    await this.#hold({
      call,
      group,
      hasMoved,
      isPoll: true,
      local: async () => (await local(), true),
      remote: async (address) =>
        (await this.#streamAt(address, call, request, group, writer)) ? true : null,
    });
  }

  #leads(group: string): boolean {
    return group === this.#options.ownGroup && this.#options.messaging.role.writable;
  }

  get #isFull(): boolean {
    return this.inFlight >= this.#options.settings.maxInflightForwards;
  }

  /** @param failed the first attempt, if the caller has already made it */
  #hold<T>(held: HeldCall<T>, failed?: FailedAttempt): Promise<T> {
    const { call } = held;
    const { userShares } = this;
    const user = shareUserOf(call.caller);
    const run = (): Promise<T> => {
      userShares.add(user, 1);
      const result = this.#retry(held, failed);
      return user === null ? result : result.finally(() => userShares.add(user, -1));
    };
    // A refusal means "not executed", so it cannot follow an attempt.
    if (failed !== undefined || userShares.allows(user)) return run();
    if (isOffsetQuery(call.caller)) return this.#queueQuery(user, run);
    return Promise.reject(userShares.refuse(user));
  }

  /** Runs one query of a user at a time. The limit on requests per connection bounds the queue. */
  #queueQuery<T>(user: ShareUser, run: () => Promise<T>): Promise<T> {
    const result = this.#queuedQueries.get(user)?.then(run) ?? run();
    const ended: Promise<void> = Promise.allSettled([result]).then(() => {
      if (this.#queuedQueries.get(user) === ended) this.#queuedQueries.delete(user);
      // Otherwise a queue of queries that fail at once would run in one turn.
      return schedulerOf(this.#options.clock).wait('deliveries');
    });
    this.#queuedQueries.set(user, ended);
    return result;
  }

  async #retry<T>(held: HeldCall<T>, failed?: FailedAttempt): Promise<T> {
    const { call, hasMoved } = held;
    const { clock, messaging, watch, settings } = this.#options;
    if (failed === undefined && this.#isFull) {
      this.counts.refused++;
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `${settings.maxInflightForwards} requests are already waiting for a leader or for another replica; try again later`,
        { isTransient: true },
      );
    }
    const leftMs = Math.max(0, call.deadlineMs - clock.wallMs() - DEADLINE_MARGIN_MS);
    const startMs = clock.monotonicMs();
    const holdFrom = (atMs: number): number =>
      Math.min(atMs + settings.forwardHoldMs, startMs + leftMs);
    let untilMs = holdFrom(failed?.atMs ?? startMs);
    for (let attempt = 0; ; attempt++) {
      if (attempt > 0) this.counts.retries++;
      const turn = held.isPoll === true ? this.#turnOfPoll(held.group) : null;
      if (turn !== null) await turn;
      const failedAttempt = attempt === 0 ? failed : undefined;
      const { term, leaderId } = failedAttempt?.role ?? messaging.role;
      const hasWaited = attempt > 0 || turn !== null;
      const mayTry = hasWaited ? this.#isStillAuthorized(held) : failed === undefined;
      const result = mayTry ? await this.#try(held) : null;
      if (result !== null) return result;
      const nowMs = clock.monotonicMs();
      // A long poll has waited for messages until now, and not for a leader.
      if (attempt === 0 && held.isPoll === true) untilMs = holdFrom(nowMs);
      if (nowMs >= untilMs || this.#draining || hasMoved?.() === true) throw this.#giveUp(held);
      if (attempt === 0) this.counts.held++;
      // The leader already changed during the attempt: retry without waiting.
      if (messaging.role.term !== term || messaging.role.leaderId !== leaderId) continue;
      // A reassignment takes only a few round trips.
      const pauseMs =
        hasMoved !== undefined && attempt < QUICK_RETRIES ? QUICK_PAUSE_MS : RETRY_PAUSE_MS;
      await watch.changed(Math.min(untilMs, nowMs + pauseMs));
    }
  }

  /** @returns null if a long poll may be tried now, which costs little while its group has no leader */
  #turnOfPoll(group: string): Promise<void> | null {
    const { directory, clock } = this.#options;
    if (!this.#leads(group) && directory.leaderAddress(group) === null) return null;
    const scheduler = schedulerOf(clock);
    if (scheduler.hasTime('deliveries')) {
      scheduler.reserve('deliveries', POLL_MS);
      return null;
    }
    this.#queuedPolls++;
    return scheduler.wait('deliveries').then(() => void this.#queuedPolls--);
  }

  /**
   * While a call waits, this replica may learn of a revocation, and may become the leader.
   * @returns false if this replica cannot tell now
   */
  #isStillAuthorized({ call, group }: HeldCall<unknown>): boolean {
    try {
      call.caller.reauthorize();
      return true;
    } catch (error) {
      if (isNotAvailable(error)) return false;
      throw this.#lost.has(call) ? outcomeUnknown(group) : error;
    }
  }

  /** The error of a call that may wait no longer. */
  #giveUp({ call, group }: HeldCall<unknown>): MqError {
    if (this.#lost.has(call)) return outcomeUnknown(group);
    return this.#disputed.has(call) ? USERS_DIFFER : this.#noLeader(group);
  }

  /** @returns null if the call should be retried */
  async #try<T>({ call, group, local, remote }: HeldCall<T>): Promise<T | null> {
    if (group === this.#options.ownGroup) {
      const role = this.#options.messaging.role;
      if (role.writable) return await orNull(local());
      // Elected but not yet writable: its first entry commits within one round trip, so wait.
      if (role.role === 'leader') return null;
    }
    if (call.hops >= FORWARD_HOPS_MAX) throw notLeader(group);
    const address = this.#options.directory.leaderAddress(group);
    if (address === null) {
      this.#options.directory.suspect(group);
      return null;
    }
    this.counts.forwarded++;
    return await remote(address);
  }

  async #unaryAt(
    address: string,
    call: ApiCall,
    request: Buffer,
    group: string,
  ): Promise<Buffer | null> {
    const signal = call.takesLeases === true ? call.context.signal : null;
    if (signal?.aborted === true) throw clientLeft();
    const entry = this.#started(group, address, SUSPECT_AFTER_MS);
    const giveUp = (): void => entry.cancellation.abort();
    signal?.addEventListener('abort', giveUp);
    try {
      const response = await this.#options.channel(address).unary(call.context.path, request, {
        deadlineMs: call.deadlineMs - DEADLINE_MARGIN_MS,
        headers: forwardedHeaders(call, group, this.#options.clock.monotonicMs()),
        signal: entry.cancellation,
      });
      return this.#responded(call, response, group);
    } catch (error) {
      return this.#unaryFailed(call, error, entry);
    } finally {
      signal?.removeEventListener('abort', giveUp);
      this.#inFlight.delete(entry);
    }
  }

  /**
   * @param retry is called instead of the listener if the call should be retried
   * @param user the user to count the call for, unless `#hold` counts it
   */
  #addToBundle(
    address: string,
    call: ApiCall,
    request: Buffer,
    nowMs: number,
    listener: CallListener,
    retry: () => void,
    user: ShareUser = null,
  ): void {
    const { ownGroup } = this.#options;
    const { path } = call.context;
    // Only the newest bundle of a method takes calls, so that its calls stay in order.
    let open = this.#unsent.findLast(({ bundle }) => bundle.path === path);
    if (open?.bundle.address !== address || !open.bundle.hasSpaceFor(call, request)) {
      const entry = this.#started(ownGroup, address, SUSPECT_AFTER_MS);
      const timeLeftMs = call.deadlineMs - this.#options.clock.wallMs();
      open = { bundle: new Bundle(address, path, ownGroup, timeLeftMs), entry };
      this.#bundles++;
      if (this.#unsent.push(open) === 1) setImmediate(this.#sendBundles);
    }
    const { bundle, entry } = open;
    this.#bundledCalls++;
    this.userShares.add(user, 1);
    bundle.add(call, request, nowMs, {
      responded: (response) => {
        this.#bundledCalls--;
        this.userShares.add(user, -1);
        if (this.#responded(call, response, ownGroup) === null) retry();
        else listener.responded(response);
      },
      failed: (error) => {
        this.#bundledCalls--;
        this.userShares.add(user, -1);
        try {
          this.#unaryFailed(call, error, entry);
        } catch (failure) {
          return listener.failed(failure);
        }
        retry();
      },
    });
  }

  readonly #sendBundles = (): void => {
    let count = 0;
    for (let sizeBytes = 0; count < this.#unsent.length && sizeBytes < SENT_PER_TURN_BYTES; count++)
      sizeBytes += this.#unsent[count]!.bundle.sizeBytes;
    if (count < this.#unsent.length) setImmediate(this.#sendBundles);
    const leader = this.#options.directory.leaderAddress(this.#options.ownGroup);
    for (const { bundle, entry } of this.#unsent.splice(0, count)) {
      // The calls of a cancelled bundle are retried at the new leader.
      if (leader !== null && leader !== entry.address) entry.cancellation.abort();
      const channel = (): RpcChannel => this.#options.channel(entry.address);
      const deadlineMs = bundle.earliestDeadlineMs - DEADLINE_MARGIN_MS;
      void bundle.send(channel, deadlineMs, entry.cancellation).then(() => {
        this.#inFlight.delete(entry);
        this.#bundles--;
      });
    }
  };

  /** @returns null if the call should be retried */
  #responded(call: ApiCall, response: Buffer, group: string): Buffer | null {
    return this.#isRefusal(call, response, group) || this.#isTooLate(call, response)
      ? null
      : response;
  }

  #unaryFailed(call: ApiCall, error: unknown, entry: InFlight): null {
    if (isRpcError(error) && decodeReason(error).reason === 'users-differ')
      this.#disputed.add(call);
    else if (!isRpcError(error) || !error.neverBegun) this.#lost.add(call);
    return this.#failed(error, entry.group, entry);
  }

  async #streamAt(
    address: string,
    call: ApiCall,
    request: Buffer,
    group: string,
    writer: StreamWriter<Buffer>,
  ): Promise<boolean> {
    // A long poll is silent by design.
    const entry = this.#started(group, address, Infinity);
    const { signal } = call.context;
    const giveUp = (): void => entry.cancellation.abort();
    if (signal.aborted) giveUp();
    signal.addEventListener('abort', giveUp);
    let wrote = false;
    try {
      const parts = this.#options.channel(address).serverStream(call.context.path, request, {
        deadlineMs: call.deadlineMs - DEADLINE_MARGIN_MS,
        headers: forwardedHeaders(call, group, this.#options.clock.monotonicMs()),
        signal: entry.cancellation,
      });
      for await (const part of parts) {
        if (!wrote && this.#isRefusal(call, part, group)) return false;
        wrote = true;
        // Write even if the client disconnected: the writer then releases the messages.
        if (!writer.write(part)) await writer.drained();
      }
      if (wrote) return true;
      this.#options.directory.suspect(group);
      return false;
    } catch (error) {
      if (signal.aborted) return true;
      if (!isRpcError(error) || !error.neverBegun) this.#interrupted.add(call);
      if (wrote) throw isRpcError(error) ? rpcErrorToMqError(error) : error;
      return this.#failed(error, group, entry) !== null;
    } finally {
      signal.removeEventListener('abort', giveUp);
      this.#inFlight.delete(entry);
    }
  }

  #isRefusal(call: ApiCall, response: Buffer, group: string): boolean {
    if (peekStatusCode(response) !== errorTable.HA_NOT_AVAILABLE.status) return false;
    if (isStoredWithoutSlave(response)) return false;
    if (response.includes(USERS_DIFFER.message)) this.#disputed.add(call);
    this.#options.directory.suspect(group);
    return true;
  }

  /** TOO_MANY_REQUESTS implies "not executed", which is wrong if an earlier attempt was lost. */
  #isTooLate(call: ApiCall, response: Buffer): boolean {
    if (!this.#lost.has(call)) return false;
    return (
      call.isBusy?.(response) ?? peekStatusCode(response) === errorTable.TOO_MANY_REQUESTS.status
    );
  }

  /** Returns null if a failed call should be retried, and throws otherwise. */
  #failed(error: unknown, group: string, entry: InFlight): null {
    if (!isRpcError(error)) throw error;
    const gone =
      error.status === 'UNAVAILABLE' ||
      error.status === 'CANCELLED' ||
      (error.status === 'INTERNAL' && entry.cancellation.aborted);
    if (!gone) throw rpcErrorToMqError(error);
    this.#options.directory.suspect(group);
    return null;
  }

  #started(group: string, address: string, suspectAfterMs: number): InFlight {
    const entry: InFlight = {
      group,
      address,
      cancellation: new Cancellation(),
      abortAtMs: null,
      suspectAtMs: this.#options.clock.monotonicMs() + suspectAfterMs,
    };
    this.#inFlight.add(entry);
    this.#cancelScan ??= this.#options.clock.setTimer(SCAN_INTERVAL_MS, () => this.#scan());
    return entry;
  }

  /** Cancels calls to a deposed leader, which may be paused and never respond. */
  #scan(): void {
    this.#cancelScan = null;
    const nowMs = this.#options.clock.monotonicMs();
    // Thousands of long polls can wait at one leader.
    const leaders = new Map<string, string | null>();
    for (const entry of this.#inFlight) {
      let leader = leaders.get(entry.group);
      if (leader === undefined)
        leaders.set(entry.group, (leader = this.#options.directory.leaderAddress(entry.group)));
      if (leader === null || leader === entry.address) {
        entry.abortAtMs = null;
        if (nowMs >= entry.suspectAtMs) this.#options.directory.suspect(entry.group);
      } else if (entry.abortAtMs === null) {
        entry.abortAtMs = nowMs + OLD_LEADER_GRACE_MS;
      } else if (nowMs >= entry.abortAtMs) {
        entry.abortAtMs = Infinity;
        schedulerOf(this.#options.clock).queue('deliveries', () => entry.cancellation.abort());
      }
    }
    if (this.#inFlight.size > 0) {
      this.#cancelScan = this.#options.clock.setTimer(SCAN_INTERVAL_MS, () => this.#scan());
    }
  }

  /** Stops holding requests, at shutdown, so that clients fail over quickly. */
  drain(): void {
    this.#draining = true;
  }

  /** Cancels the calls in flight. */
  close(): void {
    this.#draining = true;
    this.#cancelScan?.();
    this.#cancelScan = null;
    for (const entry of this.#inFlight) entry.cancellation.abort();
  }

  metrics(): ProbedMetric[] {
    return [
      ...counterMetrics(COUNTERS, this.counts),
      gauge(
        'raftmq_forward_in_flight',
        'Requests at other replicas or waiting for a leader.',
        () => this.inFlight,
      ),
    ];
  }

  #noLeader(group: string): MqError {
    return new MqError(
      'HA_NOT_AVAILABLE',
      `no leader of group ${group} responded in time; the request is not known to have been executed: retry, and if this persists run "raftmq doctor"`,
    );
  }
}

function outcomeUnknown(group: string): MqError {
  return new MqError(
    'REQUEST_TIMEOUT',
    `the leader of group ${group} accepted the request but no leader responded in time; the request may have been executed`,
  );
}

function clientLeft(): MqError {
  return new MqError('REQUEST_TIMEOUT', 'the client has disconnected');
}

function notLeader(group: string): MqError {
  return new MqError(
    'HA_NOT_AVAILABLE',
    `this replica does not lead group ${group}, and the request was already forwarded once`,
  );
}

/** Whether the error guarantees that nothing happened, so that another leader can be tried. */
export function isNotAvailable(error: unknown): boolean {
  return isMqError(error) && error.code === 'HA_NOT_AVAILABLE';
}

/** Tells a send that a master has stored from the other gRPC responses with HA_NOT_AVAILABLE. */
export function isStoredWithoutSlave(response: Buffer): boolean {
  return response.includes(SLAVE_FAILURE_TEXTS.SLAVE_NOT_AVAILABLE);
}

function notify(listener: CallListener, response: Promise<Buffer>): void {
  response.then(
    (bytes) => listener.responded(bytes),
    (error: unknown) => listener.failed(error),
  );
}

async function orNull<T>(promise: Promise<T>): Promise<T | null> {
  try {
    return await promise;
  } catch (error) {
    if (isNotAvailable(error)) return null;
    throw error;
  }
}

/** The headers of a client's call that is forwarded to `group`. */
export function forwardedHeaders(
  call: ApiCall,
  group: string,
  nowMs: number,
): Record<string, string> {
  const headers = identityHeaders(call, group);
  for (const [name, value] of Object.entries(call.context.headers())) {
    if (name.startsWith('x-mq-')) headers[name] = value;
  }
  headers[FORWARDED_AGE_HEADER] = String(Math.round(nowMs - call.receivedAtMs));
  return headers;
}
