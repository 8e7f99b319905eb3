/*
 * A one-way send has no response, so its client cannot back off and try again. The replica that has
 * the connection does that for it, whichever limit or broker has refused the send (ADR 0085).
 *
 * Invariants:
 * - A send waits only behind refused sends of its own connection and topic, and keeps its place
 *   among them.
 * - A connection with waiting sends is not read while they take its share of the memory, or while
 *   that memory is short. Other connections are never paused.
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
/** The part of the memory that the waiting sends of a connection may take before it is paused. */
const CONNECTION_SHARE = 1 / 16;
/** With less of the memory left, any waiting send pauses its connection. The rest is for what is already read. */
const RESERVED_SHARE = 1 / 2;
/** Each backlog makes attempts. Further topics of a connection share one, which pauses it. */
const BACKLOGS_MAX = 16;
const OTHER_TOPICS = Symbol('other topics');

/**
 * How an attempt ended.
 * - `failed`: trying again soon would not help.
 * - `retry`: a transient failure, which the next sends to the topic may have too.
 */
export type AttemptOutcome = 'stored' | 'failed' | 'retry';

type Connection = Pick<RemotingConnection, 'hold'>;

export interface OneWaySend {
  readonly connection: Connection;
  readonly topic: string;
  readonly sizeBytes: number;
  readonly user: ShareUser;
  /**
   * Tries to store the send, and never rejects. A repetition must be deduplicated.
   * @returns `retry` without a promise if this replica refuses it at once, so that the next send cannot overtake it
   */
  attempt(hasWaited: boolean): Promise<AttemptOutcome> | 'retry';
}

interface WaitingSend {
  readonly send: OneWaySend;
  /** Ascends in the order of arrival. */
  readonly sequence: number;
  readonly resolve: () => void;
}

/** The waiting sends of one connection. */
interface Waiting {
  /** By topic. Each is in the order of arrival, without the sends that are being tried. */
  readonly backlogs: Map<string | typeof OTHER_TOPICS, WaitingSend[]>;
  /** Including those that are being tried. */
  sizeBytes: number;
  /** Set while the connection is paused. */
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
  readonly #connections = new Map<Connection, Waiting>();
  #sequence = 0;
  #waiting = 0;
  #waitingBytes = 0;
  #dropped = 0;

  constructor(options: OneWaySendsOptions) {
    this.#options = options;
  }

  /** Resolves when the send is stored or dropped. Never rejects. */
  async store(send: OneWaySend): Promise<void> {
    const { connection } = send;
    const sequence = this.#sequence++;
    const backlogs = this.#connections.get(connection)?.backlogs;
    let outcome: AttemptOutcome = 'retry';
    if (backlogs?.has(send.topic) !== true && backlogs?.has(OTHER_TOPICS) !== true) {
      // The send is admitted beyond the memory for sends, so no further one may follow it.
      const release = this.#options.memory.lacks(send.sizeBytes) ? connection.hold() : null;
      const attempt = send.attempt(false);
      if (attempt !== 'retry') outcome = await attempt;
      release?.();
    }
    if (outcome === 'stored') return;
    if (outcome === 'failed' || this.#options.draining() || !this.#hasSpaceFor(send)) {
      this.#dropped++;
      return;
    }
    await new Promise<void>((resolve) => this.#enqueue({ send, sequence, resolve }));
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

  #count(waiting: Waiting, { sizeBytes, user }: OneWaySend, sign: 1 | -1): void {
    const changeBytes = sign * (sizeBytes + OVERHEAD_BYTES);
    this.#waiting += sign;
    this.#waitingBytes += changeBytes;
    this.userShares.add(user, changeBytes);
    waiting.sizeBytes += changeBytes;
  }

  /** Resuming may deliver further sends before this returns. */
  #pauseIfFull(connection: Connection, waiting: Waiting): void {
    const { sendBytesMax } = this.#options.memory;
    const { sizeBytes, backlogs, release } = waiting;
    const isShort = this.#waitingBytes >= (1 - RESERVED_SHARE) * sendBytesMax;
    if (
      sizeBytes >= CONNECTION_SHARE * sendBytesMax ||
      (isShort && sizeBytes > 0) ||
      backlogs.has(OTHER_TOPICS)
    )
      waiting.release ??= connection.hold();
    else {
      waiting.release = null;
      release?.();
    }
  }

  #enqueue(one: WaitingSend): void {
    const { connection, topic } = one.send;
    const waiting: Waiting = this.#connections.get(connection) ?? {
      backlogs: new Map(),
      sizeBytes: 0,
      release: null,
    };
    this.#connections.set(connection, waiting);
    const { backlogs } = waiting;
    const hasPlace = backlogs.size < BACKLOGS_MAX && !backlogs.has(OTHER_TOPICS);
    const key = backlogs.has(topic) || hasPlace ? topic : OTHER_TOPICS;
    const known = backlogs.get(key);
    const backlog = known ?? [];
    backlogs.set(key, backlog);
    insertInOrder(backlog, one);
    this.#count(waiting, one.send, 1);
    this.#pauseIfFull(connection, waiting);
    if (known === undefined) void this.#workOff(connection, waiting, key);
  }

  /** Tries one send after each pause, and twice as many after each batch without a refusal. */
  async #workOff(
    connection: Connection,
    waiting: Waiting,
    key: string | typeof OTHER_TOPICS,
  ): Promise<void> {
    const { clock, draining } = this.#options;
    const backlog = waiting.backlogs.get(key)!;
    let release: (() => void) | null = null;
    for (let count = 0; backlog.length > 0;) {
      // The refusals have ended. A fast producer would keep the backlog from ever ending.
      if (count === BATCH_MAX) release ??= connection.hold();
      if (count === 0) await sleep(clock, RETRY_PAUSE_MS);
      const attempts: Promise<AttemptOutcome>[] = [];
      for (const { send } of backlog.slice(0, Math.max(1, count))) {
        const attempt = send.attempt(true);
        attempts.push(Promise.resolve(attempt));
        if (attempt === 'retry') break;
      }
      const batch = backlog.splice(0, attempts.length);
      const outcomes = await Promise.all(attempts);
      let isRefused = false;
      for (const [i, one] of batch.entries()) {
        if (outcomes[i] === 'retry' && !draining()) {
          isRefused = true;
          insertInOrder(backlog, one);
          continue;
        }
        if (outcomes[i] !== 'stored') this.#dropped++;
        this.#count(waiting, one.send, -1);
        one.resolve();
      }
      this.#pauseIfFull(connection, waiting);
      if (isRefused) {
        release?.();
        release = null;
      }
      count = isRefused
        ? outcomes.filter((outcome) => outcome === 'stored').length
        : Math.min(2 * batch.length, BATCH_MAX);
    }
    waiting.backlogs.delete(key);
    if (waiting.backlogs.size === 0) {
      assert(waiting.sizeBytes === 0, 'every waiting send of the connection has ended');
      this.#connections.delete(connection);
    }
    this.#pauseIfFull(connection, waiting);
    release?.();
  }
}

/** A send that was in flight can fail after later ones have begun to wait. */
function insertInOrder(backlog: WaitingSend[], one: WaitingSend): void {
  let from = 0;
  let end = backlog.length;
  while (from < end) {
    const middle = (from + end) >> 1;
    if (backlog[middle]!.sequence < one.sequence) from = middle + 1;
    else end = middle;
  }
  backlog.splice(from, 0, one);
}
