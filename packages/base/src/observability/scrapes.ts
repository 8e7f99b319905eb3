/* Limits the CPU time and the memory that the readers of `/metrics` can take, however many they are. */
import { type ServerResponse } from 'node:http';
import { type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { type PortLimits } from '../net/port-limits.js';

/** After a burst, a collection is followed by a pause of four times its duration, or one second. */
const PAUSE_FACTOR = 4;
const PAUSE_MS_MAX = 1_000;
const BURST_MS = 5_000;
/** Further scrapes get the last collection, so that a flood leaves no long queue to evict from. */
const WAITING_MAX = 16;
const LAST_KEPT_MS = 5_000;
/** The earlier collections that clients are still reading. One is kept whatever its size. */
const UNREAD_BYTES_MAX = 32 * 1024 * 1024;

/** Runs `work` once at a time. The calls that arrive during a run share the next one. */
export function coalesced<T>(work: () => Promise<T>, before?: () => unknown): () => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  return () => {
    if (next !== null) return next;
    next = last.then(before).then(() => {
      next = null;
      return work();
    });
    last = next.then(
      () => null,
      () => null,
    );
    return next;
  };
}

/** Collects the metrics for the scrapes of one port. */
export class Scrapes {
  readonly #limits: PortLimits;
  readonly #next: () => Promise<Buffer>;
  /** The unfinished responses with each collection, oldest collection first. */
  readonly #readers = new Map<Buffer, Map<ServerResponse, Socket>>();
  #last: Buffer | null = null;
  #lastTimer: NodeJS.Timeout | undefined;
  #waiting = 0;
  /** When the collections so far are within their share of the time, in monotonic milliseconds. */
  #repaidAtMs = 0;

  constructor(collect: () => Promise<Buffer>, limits: PortLimits) {
    this.#limits = limits;
    this.#next = coalesced(
      () => this.#collect(collect),
      () => {
        const waitMs = this.#repaidAtMs - BURST_MS - performance.now();
        return waitMs > 0 && pause(waitMs, null, { ref: false });
      },
    );
  }

  /**
   * A new collection; in a flood, one that ended up to 5 s ago. It counts as unread until `response`
   * has been written.
   */
  async bodyFor(response: ServerResponse): Promise<Buffer> {
    const { socket } = response.req;
    const body = (this.#waiting >= WAITING_MAX && this.#last) || (await this.#wait(socket));
    this.#track(body, socket, response);
    return body;
  }

  #wait(socket: Socket): Promise<Buffer> {
    this.#waiting++;
    return this.#limits.work(socket, this.#next).finally(() => this.#waiting--);
  }

  async #collect(collect: () => Promise<Buffer>): Promise<Buffer> {
    const startMs = performance.now();
    const body = await collect();
    const endMs = performance.now();
    const costMs = (1 + PAUSE_FACTOR) * (endMs - startMs);
    this.#repaidAtMs = Math.min(
      Math.max(this.#repaidAtMs, startMs) + costMs,
      endMs + BURST_MS + PAUSE_MS_MAX,
    );
    clearTimeout(this.#lastTimer);
    this.#lastTimer = setTimeout(() => (this.#last = null), LAST_KEPT_MS).unref();
    this.#closeSlowReaders();
    return (this.#last = body);
  }

  #track(body: Buffer, socket: Socket, response: ServerResponse): void {
    const readers = this.#readers.get(body) ?? new Map<ServerResponse, Socket>();
    this.#readers.set(body, readers.set(response, socket));
    response.once('close', () => {
      if (readers.delete(response) && readers.size === 0) this.#readers.delete(body);
    });
  }

  #closeSlowReaders(): void {
    // A response that waits behind another one does not report the close of its connection.
    for (const [body, readers] of this.#readers)
      if ([...readers.values()].every(({ destroyed }) => destroyed)) this.#readers.delete(body);
    let sizeBytes = 0;
    for (const [age, [body, readers]] of [...this.#readers].reverse().entries()) {
      sizeBytes += body.length;
      if (age === 0 || sizeBytes <= UNREAD_BYTES_MAX) continue;
      for (const socket of readers.values()) this.#limits.close(socket, 'unread');
    }
  }
}
