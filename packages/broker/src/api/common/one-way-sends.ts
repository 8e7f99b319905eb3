/*
 * A one-way send has no response, so its client cannot back off and try again. The replica that has
 * the connection does that for it, whichever limit or broker has refused the send (ADR 0085).
 *
 * Invariants:
 * - While refused sends of a connection wait, the connection is not read. Sends for an unavailable
 *   broker group pause it only when they are many, and never pause another connection.
 * - A send with a transient failure is dropped only at shutdown, or if it cannot be kept in memory.
 *   Its connection is paused well before that, so this takes many connections.
 */

import {
  assert,
  counter,
  gauge,
  sleep,
  UserShares,
  type Clock,
  type ProbedMetric,
  type ShareUser,
} from '@raftmq/base';
import { type RemotingConnection } from '@raftmq/rpc';
import { type RequestMemory } from './overload.js';

const RETRY_PAUSE_MS = 100;
/** The most sends of a backlog that start in one turn of the event loop. */
const BATCH_MAX = 256;
/** About what a waiting send takes besides its request. */
const OVERHEAD_BYTES = 2 * 1024;
/** The part of the memory at which a connection's sends for unavailable broker groups pause it. */
const CONNECTION_SHARE = 1 / 16;

/**
 * How an attempt ended.
 * - `failed`: trying again soon would not help.
 * - `retry`: a transient failure, which the next sends of the connection would have too.
 * - `retry-alone`: another broker group is unavailable, which need not delay the next sends.
 */
export type AttemptOutcome = 'stored' | 'failed' | 'retry' | 'retry-alone';

type Connection = Pick<RemotingConnection, 'hold'>;

export interface OneWaySend {
  readonly connection: Connection;
  readonly sizeBytes: number;
  readonly user: ShareUser;
  /** Tries to store the send, and never rejects. A repetition must be deduplicated. */
  attempt(hasWaited: boolean): Promise<AttemptOutcome>;
}

interface WaitingSend {
  readonly send: OneWaySend;
  readonly resolve: () => void;
}

type Retry = Extract<AttemptOutcome, 'retry' | 'retry-alone'>;

/** The waiting sends of one connection whose last attempts had the same outcome. */
interface Backlog {
  /** Oldest first, without those that are being tried. */
  readonly sends: WaitingSend[];
  /** Including those that are being tried. */
  sizeBytes: number;
  /** Set while it pauses its connection. */
  release: (() => void) | null;
}

export interface OneWaySendsOptions {
  readonly memory: Pick<RequestMemory, 'sendBytesMax' | 'lacks'>;
  readonly draining: () => boolean;
  readonly clock: Clock;
}

/** Repeats one-way sends until they are stored. */
export class OneWaySends {
  /** Apart from the sends in flight, so that a user who exceeds a quota cannot crowd those out. */
  readonly userShares = new UserShares({
    name: 'one_way_bytes',
    unit: 'bytes of one-way sends that wait for another attempt',
    remedy: 'send slower, or use fewer connections',
    limit: () => this.#options.memory.sendBytesMax,
    used: () => this.#waitingBytes,
  });
  readonly #options: OneWaySendsOptions;
  readonly #backlogs: Readonly<Record<Retry, Map<Connection, Backlog>>> = {
    retry: new Map(),
    'retry-alone': new Map(),
  };
  #waiting = 0;
  #waitingBytes = 0;
  #dropped = 0;

  constructor(options: OneWaySendsOptions) {
    this.#options = options;
  }

  /** Resolves when the send is stored or dropped. Never rejects. */
  async store(send: OneWaySend): Promise<void> {
    const { connection } = send;
    let outcome: AttemptOutcome = 'retry';
    if (!this.#backlogs.retry.has(connection)) {
      // The send is admitted beyond the memory for sends, so no further one may follow it.
      const release = this.#options.memory.lacks(send.sizeBytes) ? connection.hold() : null;
      outcome = await send.attempt(false);
      release?.();
    }
    if (outcome === 'stored') return;
    if (outcome === 'failed' || !this.#hasSpaceFor(send)) {
      this.#dropped++;
      return;
    }
    this.#count(send, 1);
    await new Promise<void>((resolve) => this.#continue({ send, resolve }, outcome));
    this.#count(send, -1);
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_one_way_waiting_sends',
        'One-way sends that the broker will try to store again.',
        () => this.#waiting,
      ),
      counter(
        'raftmq_one_way_dropped_total',
        'Authorized one-way sends that the broker has given up. Their clients got no error.',
        () => this.#dropped,
      ),
    ];
  }

  #hasSpaceFor({ sizeBytes, user }: OneWaySend): boolean {
    const neededBytes = sizeBytes + OVERHEAD_BYTES;
    if (this.#waitingBytes + neededBytes > this.#options.memory.sendBytesMax) return false;
    if (this.userShares.allows(user, neededBytes)) return true;
    this.userShares.refused++;
    return false;
  }

  #count({ sizeBytes, user }: OneWaySend, sign: 1 | -1): void {
    const changeBytes = sign * (sizeBytes + OVERHEAD_BYTES);
    this.#waiting += sign;
    this.#waitingBytes += changeBytes;
    this.userShares.add(user, changeBytes);
  }

  /** Ends a waiting send, or arranges its next attempt. */
  #continue(waiting: WaitingSend, outcome: AttemptOutcome): void {
    const { memory, draining } = this.#options;
    if (outcome === 'stored') return waiting.resolve();
    if (outcome === 'failed' || draining()) {
      this.#dropped++;
      return waiting.resolve();
    }
    const { connection, sizeBytes } = waiting.send;
    const known = this.#backlogs[outcome].get(connection);
    const backlog = known ?? { sends: [], sizeBytes: 0, release: null };
    backlog.sends.push(waiting);
    backlog.sizeBytes += sizeBytes + OVERHEAD_BYTES;
    if (outcome === 'retry' || backlog.sizeBytes >= CONNECTION_SHARE * memory.sendBytesMax)
      backlog.release ??= connection.hold();
    if (known === undefined) void this.#workOff(outcome, connection, backlog);
  }

  /** Tries one send after each pause, and twice as many after each batch without a refusal. */
  async #workOff(kind: Retry, connection: Connection, backlog: Backlog): Promise<void> {
    const { clock, draining } = this.#options;
    const { sends } = backlog;
    this.#backlogs[kind].set(connection, backlog);
    for (let count = 0; sends.length > 0;) {
      if (count === 0) await sleep(clock, RETRY_PAUSE_MS);
      if (kind === 'retry')
        assert(backlog.release !== null, 'a connection is paused while its refused sends wait');
      const batch = sends.splice(0, Math.max(1, count));
      const outcomes = await Promise.all(batch.map(({ send }) => send.attempt(true)));
      const refused: WaitingSend[] = [];
      for (const [i, waiting] of batch.entries()) {
        if (outcomes[i] === kind && !draining()) refused.push(waiting);
        else {
          backlog.sizeBytes -= waiting.send.sizeBytes + OVERHEAD_BYTES;
          this.#continue(waiting, outcomes[i]!);
        }
      }
      // One broker group can recover before another, so their sends take turns.
      if (kind === 'retry') sends.unshift(...refused);
      else sends.push(...refused);
      const hasPassed = refused.length === 0;
      count = hasPassed
        ? Math.min(2 * batch.length, BATCH_MAX)
        : outcomes.filter((outcome) => outcome === 'stored').length;
    }
    assert(backlog.sizeBytes === 0, 'every send of a backlog has ended or moved to the other one');
    this.#backlogs[kind].delete(connection);
    backlog.release?.();
  }
}
