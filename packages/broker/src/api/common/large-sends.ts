/*
 * Large sends are prepared in slices, between which the broker serves other requests.
 *
 * Invariant: no send overtakes a large send of its connection. It waits for that send's result at
 * the broker that has the connection. Waiting sends have reserved memory, which limits them.
 * test/integration/remoting/large-sends.test.ts checks the order of the stored messages.
 */

import { assert, MqError, RingQueue, Slicer, type CancelSignal, type Clock } from '@raftmq/base';
import { FEW_MESSAGES_MAX } from '../../messaging.js';

const MESSAGES_MAX = 1024;
const SIZE_BYTES_MAX = 2 * 1024 * 1024;
/** Any send is large beyond this size, which one message does not reach by default. */
const FEW_BYTES_MAX = 5 * 1024 * 1024;
/** The bytes outside the bodies, such as keys and properties, which cost far more to decode. */
export const FIELDS_BYTES_MAX = 256 * 1024;
/** A request of this size is not worth counting: it has at most a few thousand messages. */
export const UNCOUNTED_BYTES_MAX = 32 * 1024;

/** Whether a request with this many messages and bytes is too much work for one turn. */
export function isLargeSend(count: number, sizeBytes: number, fieldsBytes: number): boolean {
  if (sizeBytes > FEW_BYTES_MAX || fieldsBytes > FIELDS_BYTES_MAX) return true;
  return count > (sizeBytes > SIZE_BYTES_MAX ? FEW_MESSAGES_MAX : MESSAGES_MAX);
}

/** Starts a send. Returns what the next send must wait for, which never rejects. */
type Start = () => Promise<void> | null;

interface WaitingBatch {
  /** The user, or without access control the connection. */
  readonly sender: string;
  /** Unix milliseconds. */
  readonly deadlineMs: number;
  /** Null for a one-way request, whose client may disconnect at once. */
  readonly signal: CancelSignal | null;
}

/** Orders the sends that follow a large send. */
export class LargeSends {
  readonly #clock: Clock;
  /** By the address of the connection. {@link alone} adds a key for each sender, and null. */
  readonly #waiting = new Map<string | null, RingQueue<Start>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether even a small send of this connection must go through {@link inOrder}. */
  blocks(peer: string): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(peer);
  }

  /** Calls `send` when the connection's earlier sends have started, and the large ones have ended. */
  inOrder<T>(peer: string | null, isLarge: boolean, send: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const waiting = this.#waiting.get(peer) ?? new RingQueue<Start>();
      waiting.push(() => {
        const ended = (async () => send())().then(resolve, reject);
        return isLarge ? ended : null;
      });
      if (!this.#waiting.has(peer)) void this.#startAll(peer, waiting);
    });
  }

  /**
   * Runs one `send` at a time, for batches whose decoded messages take far more than their bytes.
   * Senders take turns, so a batch waits for at most one batch of each other sender.
   * @throws MqError TOO_MANY_REQUESTS, without calling `send`, if the client has stopped waiting
   */
  alone<T>({ sender, deadlineMs, signal }: WaitingBatch, send: () => Promise<T>): Promise<T> {
    const sinceMs = this.#clock.wallMs();
    const start = (): Promise<T> => {
      const nowMs = this.#clock.wallMs();
      if (nowMs < deadlineMs && signal?.aborted !== true) return send();
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the batch was not stored: its request ended after it had waited ${nowMs - sinceMs} ms for other large batches; try again, or send smaller batches`,
      );
    };
    return this.inOrder(`sender ${sender}`, true, () => this.inOrder(null, true, start));
  }

  async #startAll(peer: string | null, waiting: RingQueue<Start>): Promise<void> {
    this.#waiting.set(peer, waiting);
    const slicer = new Slicer(this.#clock, 'sends');
    while (waiting.size > 0) {
      if (slicer.isDue) await slicer.pause();
      assert(this.#waiting.get(peer) === waiting, 'new sends queue behind a send that starts');
      const large = waiting.shift()!();
      if (large !== null) await large;
    }
    this.#waiting.delete(peer);
  }
}
