/*
 * Send admission (ADR 0085). A sender is slowed down first: while the sends in flight to its
 * destination fill their share, its connection is not read. Sends are refused only in two cases:
 *
 * - A lasting overload. Otherwise the broker would spend its time on sends whose clients have given
 *   up. Then a short limit on the wait applies until the refusals stop: a queue that is always full
 *   adds no throughput (Maurer, "Fail at Scale", ACM Queue 13(8), 2015).
 * - The destination is down, and its share is full. Raft tells that for the own broker group. For
 *   another one, it is inferred from the responses.
 *
 * The wait of a send is how long it has waited to be read, plus how long the sends in flight take
 * at the recent rate (Little's law). Each broker group measures only the sends that it stores.
 *
 * Invariants:
 * - Only authorized sends count, for the user that was authenticated.
 * - A one-way send is never refused here. `one-way-sends.ts` repeats one that fails elsewhere.
 */

import {
  assert,
  counter,
  gauge,
  LogRateLimiter,
  MqError,
  type Clock,
  type Logger,
  type ProbedMetric,
  type ShareUser,
} from '@raftmq/base';
import { type ClientConnection, type EarlyDecision } from '@raftmq/rpc';

/** The default of all official clients. An overload ends this long after its last refusal. */
export const SEND_TIMEOUT_MS = 3_000;
/** A send is late if it waits for this fraction of its timeout. */
const LATE_FRACTION = 2 / 3;
/** A backlog can last for this long, divided by the number of its connections, without refusals. */
const BURST_MS = 20_000;
/** The limit on the wait during an overload. */
const OVERLOAD_WAIT_MS = 750;
/** The same for a send that is not yet read. It is lower, because reading the send takes time. */
const EARLY_WAIT_MS = 500;
/** So few sends are no overload, however long they wait. */
const FEW = { sends: 32, sizeBytes: 512 * 1024 } as const;
/** The share of one destination: a number of sends, or a fraction of the memory for sends. */
const SHARE = { sends: 8_192, fraction: 1 / 4 } as const;
const RATE_WINDOW_MS = 500;
/** The rate is a decaying peak. A limit from the present rate would lower that rate, and so itself. */
const RATE_DECAY_MS = { normal: 5_000, limited: 20_000 } as const;
/**
 * If no send is stored for this long, they wait for a leader or a disk, and not for each other.
 * Sends that were queued for this long have filled a whole window, so the rate shows the capacity.
 */
const STALL_MS = 2 * RATE_WINDOW_MS;
const LOG_INTERVAL_MS = 60_000;

/** The text of a refusal, by which a follower recognizes that of its leader. */
export const OVERLOAD_TEXT =
  'the broker is overloaded, and did not store the message: retry later, or send slower';

/** The memory budget of in-flight requests. */
export interface RequestMemory {
  /** How many bytes of sends can be in flight. */
  readonly sendBytesMax: number;
  /** Pair every successful call with `leave`. @throws MqError TOO_MANY_REQUESTS */
  enter(sizeBytes: number, user: ShareUser): void;
  /** Like {@link enter}, but also beyond the limits. */
  reserve(sizeBytes: number, user: ShareUser): void;
  leave(sizeBytes: number, user: ShareUser): void;
  /** Whether a request would be refused for any user. */
  lacks(sizeBytes: number): boolean;
  /** Counts requests that were refused because of {@link lacks}. */
  countRefusals(count: number): void;
}

/** An authorized send. */
export interface Send {
  readonly sizeBytes: number;
  readonly user: ShareUser;
  /** `host:port` of the client. */
  readonly peer: string;
  /** Null if another broker has forwarded the send: that connection serves many clients. */
  readonly connection: Pick<ClientConnection, 'waitWhile' | 'connectionsBehind'> | null;
  /** How long it has waited to be read. */
  readonly waitedMs: number;
  /** How long its body came after its headers, while the broker was behind (flow control). */
  readonly heldBackMs: number;
  /** How long its client waits; Infinity for a one-way send. */
  readonly timeoutMs: number;
  /** Set by {@link Overload.forward}. */
  isForOtherGroup: boolean;
}

/**
 * How an admitted send ended.
 * - `stored`: also by a master that has no slave.
 * - `slave-timeout`: stored, but the response waited for a slave, so its time says nothing about the capacity.
 * - `overloaded`: it was forwarded, and the leader is overloaded.
 * - `failed`: anything else.
 */
export type SendOutcome = 'stored' | 'slave-timeout' | 'overloaded' | 'failed';

export interface OverloadOptions {
  readonly ownGroup: string;
  readonly memory: RequestMemory;
  /** See `RaftDriver.commitStalledMs`. */
  readonly commitStalledMs: () => number;
  readonly settings: { readonly remotingSendTimeoutMs: number; readonly slaveTimeoutMs: number };
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
}

/** The sends in flight to one broker group. */
class Destination {
  sends = 0;
  sizeBytes = 0;
  /** When it last stored a send, or had none in flight. */
  progressAtMs = 0;

  add(sends: number, sizeBytes: number, nowMs: number): void {
    if (this.sends === 0) this.progressAtMs = nowMs;
    this.sends += sends;
    this.sizeBytes += sizeBytes;
    assert(this.sends >= 0, 'only an admitted send leaves, and only once');
  }
}

/** The wait after which a send is late. A timeout below the default must not start an overload. */
function lateMs(timeoutMs: number): number {
  return LATE_FRACTION * Math.max(timeoutMs, SEND_TIMEOUT_MS);
}

/** The sends in flight at one replica, and the decision whether to read and accept another. */
export class Overload {
  readonly #options: OverloadOptions;
  readonly #memory: RequestMemory;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  /** One shared error: creating it costs more than the rest of a refusal. */
  readonly #refusal = new MqError('TOO_MANY_REQUESTS', OVERLOAD_TEXT);
  readonly #own = new Destination();
  /** The other broker groups that have sends in flight, and the sum of them. */
  readonly #others = new Map<string, Destination>();
  readonly #allOthers = new Destination();
  /** The bytes in flight by Normal user, and their total. All other callers count as one user. */
  readonly #userBytes = new Map<string, number>();
  #usersBytes = 0;
  #bytesPerMs = 0;
  #windowBytes = 0;
  #windowSinceMs = 0;
  /** Since when more than a few sends have been in flight, without a stall. */
  #queuedSinceMs = Infinity;
  /** The sends that were late or long unread, and have followed each other closely. */
  readonly #backlog = { peers: new Set<string>(), sinceMs: 0, atMs: -Infinity, isLate: false };
  /** The last refusal for any lack of capacity, here or at the leader. */
  #limitedAtMs = -Infinity;
  #refusedAtMs = -Infinity;
  #refused = 0;
  #refusedAsDown = 0;

  constructor(options: OverloadOptions) {
    this.#options = options;
    this.#memory = options.memory;
    this.#clock = options.clock;
  }

  /** How many bytes of sends can wait, at the recent rate, before the last one is late. */
  get timelyBytes(): number {
    return this.#bytesPerMs * lateMs(this.#options.settings.remotingSendTimeoutMs);
  }

  /** Whether a send was refused for its wait in the last `withinMs`. */
  hasRefused(withinMs: number): boolean {
    return this.#clock.monotonicMs() - this.#refusedAtMs < withinMs;
  }

  /**
   * Admits a send, and reserves its memory. Call {@link leave} with its response.
   * @throws MqError TOO_MANY_REQUESTS; HA_NOT_AVAILABLE if this broker group stores nothing
   */
  enter(send: Send): void {
    const { sizeBytes, user, connection } = send;
    const nowMs = this.#clock.monotonicMs();
    const isOneWay = send.timeoutMs === Infinity;
    connection?.waitWhile?.(isOneWay ? this.#holdsOneWay : this.#holdsSends);
    if (isOneWay) this.#memory.reserve(sizeBytes, user);
    else {
      if (this.#isFull(this.#own) && this.#isOwnDown)
        throw this.#refuseAsDown(this.#options.ownGroup, this.#own);
      if (this.#refusesWait(send, nowMs)) throw this.#refusal;
      try {
        this.#memory.enter(sizeBytes, user);
      } catch (error) {
        this.#limitedAtMs = nowMs;
        throw error;
      }
    }
    this.#add(1, sizeBytes, user, nowMs);
  }

  /**
   * Runs the part of an admitted send that belongs to another broker group, which decides about it
   * by its own wait. The send no longer counts for this broker group.
   * @param sizeBytes the size of that part
   * @throws MqError HA_NOT_AVAILABLE if that broker group stores nothing; the errors of `run`
   */
  async forward<T>(
    send: Send,
    { brokerGroup, sizeBytes }: { readonly brokerGroup: string; readonly sizeBytes: number },
    run: () => Promise<T>,
    outcomeOf: (response: T) => SendOutcome,
  ): Promise<T> {
    const nowMs = this.#clock.monotonicMs();
    if (!send.isForOtherGroup) this.#add(-1, -send.sizeBytes, send.user, nowMs);
    send.isForOtherGroup = true;
    const to = this.#others.get(brokerGroup) ?? new Destination();
    const isOneWay = send.timeoutMs === Infinity;
    if (!isOneWay && this.#isFull(this.#allOthers) && this.#seemsDown(to))
      throw this.#refuseAsDown(brokerGroup, to);
    this.#others.set(brokerGroup, to);
    for (const one of [to, this.#allOthers]) one.add(1, sizeBytes, nowMs);
    send.connection?.waitWhile?.(() => this.#isFull(to) && (isOneWay || !this.#seemsDown(to)));
    try {
      const response = await run();
      const outcome = outcomeOf(response);
      // A master that waits for its slave stores the next sends long before it responds to them.
      const delayMs = outcome === 'slave-timeout' ? this.#options.settings.slaveTimeoutMs : 0;
      if (outcome !== 'failed') to.progressAtMs = this.#clock.monotonicMs() + delayMs;
      return response;
    } finally {
      for (const one of [to, this.#allOthers]) one.add(-1, -sizeBytes, nowMs);
      if (to.sends === 0) this.#others.delete(brokerGroup);
    }
  }

  /**
   * Decides about the next sends of a connection before they are read, as if they were like the
   * one that {@link enter} has just refused with TOO_MANY_REQUESTS.
   * @param onRefused is called with the number of sends that were refused in that way
   */
  earlyDecision(
    { sizeBytes, user, timeoutMs, heldBackMs }: Send,
    connection: Pick<ClientConnection, 'waitedMs'>,
    onRefused: (count: number) => void,
  ): EarlyDecision {
    assert(timeoutMs !== Infinity, 'a one-way send is never refused');
    const caughtUpAtMs = this.#clock.monotonicMs() + Math.min(heldBackMs, 2 * EARLY_WAIT_MS);
    // One huge send must not get the small ones behind it refused.
    const assumedBytes = Math.min(sizeBytes, FEW.sizeBytes);
    let nowMs = 0;
    let waitMs = 0;
    let waitsTooLong = false;
    return {
      decide: () => {
        nowMs = this.#clock.monotonicMs();
        if (!this.#hasLimited(nowMs)) return 'end';
        const unreadMs = Math.max(connection.waitedMs?.() ?? 0, caughtUpAtMs - nowMs);
        waitMs = Math.max(unreadMs, this.#queueMs(nowMs));
        waitsTooLong =
          waitMs > EARLY_WAIT_MS && (unreadMs > lateMs(timeoutMs) || !this.#isLightUser(user));
        return waitsTooLong || this.#memory.lacks(assumedBytes) ? 'refuse' : 'serve';
      },
      refused: (count) => {
        this.#limitedAtMs = Math.max(this.#limitedAtMs, nowMs);
        if (waitsTooLong) this.#countRefusals(count, nowMs, waitMs);
        else this.#memory.countRefusals(count);
        onRefused(count);
      },
    };
  }

  /** Ends a send that {@link enter} has admitted. */
  leave({ sizeBytes, user, isForOtherGroup }: Send, outcome: SendOutcome): void {
    this.#memory.leave(sizeBytes, user);
    if (isForOtherGroup) return;
    const own = this.#own;
    const nowMs = this.#clock.monotonicMs();
    this.#add(-1, -sizeBytes, user, nowMs);
    if (outcome === 'failed' || outcome === 'slave-timeout') return;
    if (!this.#isFew && nowMs - own.progressAtMs > STALL_MS) this.#queuedSinceMs = nowMs;
    own.progressAtMs = nowMs;
    if (outcome === 'overloaded') this.#limitedAtMs = nowMs;
    else this.#windowBytes += sizeBytes;
    const elapsedMs = nowMs - this.#windowSinceMs;
    if (elapsedMs < RATE_WINDOW_MS) return;
    const decayMs = RATE_DECAY_MS[this.#hasLimited(nowMs) ? 'limited' : 'normal'];
    const earlier = this.#bytesPerMs * Math.exp(-elapsedMs / decayMs);
    this.#bytesPerMs = Math.max(earlier, this.#windowBytes / elapsedMs);
    this.#windowBytes = 0;
    this.#windowSinceMs = nowMs;
  }

  metrics(): ProbedMetric[] {
    return [
      counter(
        'raftmq_overload_refused_total',
        'Sends refused because they would have waited too long.',
        () => this.#refused,
      ),
      counter(
        'raftmq_outage_refused_total',
        'Sends refused because their broker group stored nothing, and too many already waited for it.',
        () => this.#refusedAsDown,
      ),
      gauge(
        'raftmq_overload_queue_seconds',
        'Expected time until the sends in flight have their responses; 0 if there are only a few.',
        () => this.#queueMs(this.#clock.monotonicMs()) / 1000,
      ),
    ];
  }

  /** In an overload, sends are read so that they can be refused. */
  readonly #holdsSends = (): boolean =>
    this.#isFull(this.#own) && !this.#isOwnDown && !this.#hasLimited(this.#clock.monotonicMs());

  /**
   * In an overload, one-way sends must not take the place of those that are refused. In an outage,
   * they would only be repeated.
   */
  readonly #holdsOneWay = (): boolean => {
    if (this.#isFull(this.#own) || this.#isOwnDown || this.#memory.lacks(0)) return true;
    const nowMs = this.#clock.monotonicMs();
    return this.#hasLimited(nowMs) && this.#queueMs(nowMs) > EARLY_WAIT_MS;
  };

  #isFull({ sends, sizeBytes }: Destination): boolean {
    return sends >= SHARE.sends || sizeBytes >= SHARE.fraction * this.#memory.sendBytesMax;
  }

  /** Whether sends wait, and Raft has been unable to commit for so long that further ones would be late. */
  get #isOwnDown(): boolean {
    const { commitStalledMs, settings } = this.#options;
    return this.#own.sends > 0 && commitStalledMs() > lateMs(settings.remotingSendTimeoutMs);
  }

  /** The same for another broker group, of which only the responses are known. */
  #seemsDown({ sends, progressAtMs }: Destination): boolean {
    const stalledMs = this.#clock.monotonicMs() - progressAtMs;
    return sends > 0 && stalledMs > lateMs(this.#options.settings.remotingSendTimeoutMs);
  }

  #refuseAsDown(brokerGroup: string, { sends }: Destination): MqError {
    this.#refusedAsDown++;
    return new MqError(
      'HA_NOT_AVAILABLE',
      `broker group ${brokerGroup} is not storing messages, and ${sends} sends already wait for it; the message was not stored: retry later, and see "raftmq doctor"`,
    );
  }

  /** Whether the short limit applies. */
  #hasLimited(nowMs: number): boolean {
    return nowMs - this.#limitedAtMs < SEND_TIMEOUT_MS;
  }

  get #isFew(): boolean {
    return this.#own.sends < FEW.sends || this.#own.sizeBytes < FEW.sizeBytes;
  }

  #add(sends: number, sizeBytes: number, user: ShareUser, nowMs: number): void {
    this.#own.add(sends, sizeBytes, nowMs);
    this.#queuedSinceMs = this.#isFew ? Infinity : Math.min(this.#queuedSinceMs, nowMs);
    if (user === null) return;
    this.#usersBytes += sizeBytes;
    const heldBytes = (this.#userBytes.get(user) ?? 0) + sizeBytes;
    assert(heldBytes >= 0, 'a send counts for one user from its admission to its end');
    if (heldBytes === 0) this.#userBytes.delete(user);
    else this.#userBytes.set(user, heldBytes);
  }

  #refusesWait(send: Send, nowMs: number): boolean {
    const { user, waitedMs, heldBackMs, timeoutMs } = send;
    const unreadMs = Math.max(waitedMs, heldBackMs);
    if (this.#isFew && unreadMs <= OVERLOAD_WAIT_MS) return false;
    const queueMs = this.#queueMs(nowMs);
    const waitMs = unreadMs + queueMs;
    if (this.#hasLimited(nowMs)) {
      if (Math.max(unreadMs, queueMs) <= OVERLOAD_WAIT_MS) return false;
      if (unreadMs <= lateMs(timeoutMs) && this.#isLightUser(user)) return false;
    } else {
      const isLate = waitMs > lateMs(timeoutMs);
      // Connections take turns, so one that sends little has no part in the backlog of another.
      if (!isLate && unreadMs <= EARLY_WAIT_MS) return false;
      if (!this.#isLasting(send, isLate, nowMs)) return false;
    }
    this.#countRefusals(1, nowMs, waitMs);
    return true;
  }

  /**
   * Counts a send of a backlog. The broker sees the end of a burst only when it has read all of it.
   * So it waits long if that concerns one client, which may have a long timeout, and briefly if many.
   * @returns whether the backlog is now a lasting overload
   */
  #isLasting({ peer, connection }: Send, isLate: boolean, nowMs: number): boolean {
    const backlog = this.#backlog;
    if (nowMs - backlog.atMs > STALL_MS) {
      backlog.peers.clear();
      backlog.isLate = false;
      // Unless the broker has stalled, this send has waited behind others.
      backlog.sinceMs = nowMs - this.#own.progressAtMs > STALL_MS ? nowMs : nowMs - EARLY_WAIT_MS;
    }
    backlog.atMs = nowMs;
    backlog.isLate ||= isLate;
    backlog.peers.add(peer);
    if (!backlog.isLate) return false;
    // A whole round of turns can take a second, and the backlog grows meanwhile.
    const unreadCount = 1 + (connection?.connectionsBehind?.(EARLY_WAIT_MS) ?? 0);
    return (nowMs - backlog.sinceMs) * Math.max(backlog.peers.size, unreadCount) > BURST_MS;
  }

  /** How long the sends in flight will take; 0 if they are few, or if that is unknown. */
  #queueMs(nowMs: number): number {
    const { sizeBytes, progressAtMs } = this.#own;
    if (this.#isFew) return 0;
    const isKnown =
      this.#hasLimited(nowMs) ||
      (nowMs - this.#queuedSinceMs >= STALL_MS && nowMs - progressAtMs <= STALL_MS);
    return isKnown && this.#bytesPerMs > 0 ? sizeBytes / this.#bytesPerMs : 0;
  }

  /** Whether a user has less than half of an equal share of the bytes in flight. */
  #isLightUser(user: ShareUser): boolean {
    const { sizeBytes } = this.#own;
    const othersBytes = sizeBytes - this.#usersBytes;
    const heldBytes = user === null ? othersBytes : (this.#userBytes.get(user) ?? 0);
    const users = this.#userBytes.size + Number(othersBytes > 0) + Number(heldBytes === 0);
    return 2 * heldBytes * users < sizeBytes;
  }

  #countRefusals(count: number, nowMs: number, waitMs: number): void {
    this.#refused += count;
    this.#refusedAtMs = this.#limitedAtMs = nowMs;
    const suppressed = this.#logRateLimiter.pass(nowMs);
    if (suppressed === null) return;
    const fields = { waitMs: Math.round(waitMs), sendsInFlight: this.#own.sends, suppressed };
    this.#options.logger.warn(fields, 'overloaded; rejecting sends');
  }
}
