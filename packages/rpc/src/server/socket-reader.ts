/*
 * Reads the sockets of clients within the time that the scheduler gives their class of work.
 *
 * Node.js reads a socket for as long as it has data, and all readable sockets in one turn. So:
 *
 * - A socket with more to read is paused when its class has no time left. A job resumes it.
 * - A small read is handled at once, so that a light client never waits behind busy ones. But if
 *   thousands arrive together, those after the first {@link TURN_MS_MAX} wait as jobs.
 *
 * The class of a connection is that of its last request.
 *
 * Invariant: a connection gets all of its bytes in order, also those before the peer's FIN.
 */

import { type Socket } from 'node:net';
import { systemScheduler as scheduler, type WorkClass } from '@raftmq/base';
import { resumeUnlessPaused } from '../paused-reads.js';
import { readQueueOf, type ReadQueue } from '../read-ahead.js';

/** Gets the bytes of a connection; they are valid during the call only. */
export type ByteReceiver = (bytes: Buffer) => void;

/** The time per turn for small reads, and for reads that only queue or refuse requests. */
const TURN_MS_MAX = 25;
/** The largest read that waits as a job, and the size to which reads shrink if they take long. */
export const SMALL_READ_BYTES = 8 * 1024;

/** The number of small reads that wait. Later ones of the class queue behind them. */
const waitingReads: Record<WorkClass, number> = {
  sends: 0,
  deliveries: 0,
  clients: 0,
  background: 0,
  monitoring: 0,
};

/** Passes the bytes of one socket to its receiver, and decides when the socket is read again. */
export class SocketReader {
  /** How long the last read took to handle. */
  lastReadMs = 0;
  readonly #socket: Socket;
  readonly #receive: ByteReceiver;
  readonly #queue: ReadQueue | null;
  #workClass: WorkClass = 'clients';
  /** A copy of the small read that waits. */
  #waiting: Buffer | null = null;
  #isResumeQueued = false;

  constructor(socket: Socket, receive: ByteReceiver) {
    this.#socket = socket;
    this.#receive = receive;
    this.#queue = readQueueOf(socket);
    socket.prependListener('end', () => this.#handleWaiting());
  }

  /** Whether its bytes are only queued or refused, which takes little time. */
  get isCatchingUp(): boolean {
    return this.#queue !== null && (!this.#queue.isEmpty || this.#queue.decision === 'refuse');
  }

  /**
   * @param bytes valid during the call only
   * @param mayHaveMore whether the socket may have more to read
   * @returns false if the caller must stop reading, until this reader resumes the socket
   */
  read(bytes: Buffer, mayHaveMore: boolean): boolean {
    scheduler.enter(this.#workClass);
    // Flow control can resume a socket whose read still waits.
    this.#handleWaiting();
    if (this.#mustWait(bytes)) {
      this.#postpone(bytes);
      return false;
    }
    if (!mayHaveMore) {
      this.#handle(bytes);
      return true;
    }
    const startMs = performance.now();
    this.#handle(bytes);
    this.lastReadMs = performance.now() - startMs;
    if (this.isCatchingUp ? scheduler.turnMs <= TURN_MS_MAX : scheduler.hasTime(this.#workClass))
      return true;
    this.#resumeLater();
    return false;
  }

  /** Call it after a read that has emptied the socket. That is not known with TLS. */
  socketEmptied(): void {
    this.#queue?.socketEmptied();
  }

  #handle(bytes: Buffer): void {
    this.#receive(bytes);
    this.#workClass = scheduler.current ?? this.#workClass;
  }

  #mustWait(bytes: Buffer): boolean {
    if (bytes.length > SMALL_READ_BYTES || this.isCatchingUp) return false;
    return waitingReads[this.#workClass] > 0 || scheduler.turnMs > TURN_MS_MAX;
  }

  #postpone(bytes: Buffer): void {
    const workClass = this.#workClass;
    this.#waiting = Buffer.from(bytes);
    waitingReads[workClass]++;
    scheduler.queue(workClass, () => {
      waitingReads[workClass]--;
      resumeUnlessPaused(this.#socket);
      this.#handleWaiting();
    });
  }

  #handleWaiting(): void {
    const bytes = this.#waiting;
    if (bytes === null) return;
    this.#waiting = null;
    if (!this.#socket.destroyed) this.#handle(bytes);
  }

  #resumeLater(): void {
    if (this.#queue !== null) this.#queue.hasYielded = true;
    if (this.#isResumeQueued) return;
    this.#isResumeQueued = true;
    const workClass = this.#workClass;
    scheduler.queue(workClass, () => {
      this.#isResumeQueued = false;
      // The socket is read in the next turn, however long that already is.
      scheduler.reserve(workClass, this.lastReadMs);
      resumeUnlessPaused(this.#socket);
    });
  }
}

/** Reads a TLS socket. Node.js passes on each record by itself, so a run of bytes counts as one read. */
export function readSecured(socket: Socket, receive: ByteReceiver): void {
  const reader = new SocketReader(socket, receive);
  let runBytes = 0;
  socket.on('data', (bytes: Buffer) => {
    runBytes += bytes.length;
    const mayHaveMore = runBytes > SMALL_READ_BYTES;
    if (mayHaveMore) runBytes = 0;
    if (!reader.read(bytes, mayHaveMore)) socket.pause();
  });
}
