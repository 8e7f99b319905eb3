import { type Socket } from 'node:net';
import { adoptSocket } from '@raftmq/base';
import { readProxyHeader } from './proxy-header.js';

/** Gets the bytes of a connection; they are valid during the call only. */
export type ByteReceiver = (bytes: Buffer) => void;

/**
 * Takes over a plaintext connection, and says who gets its bytes, those included that came already.
 * @param client `host:port` that a load balancer told; null = the socket knows
 */
export type TakePlain = (socket: Socket, client: string | null) => ByteReceiver;

/** Takes over a TLS connection whose first bytes were put back unread; `client` as with {@link TakePlain}. */
export type TakeTls = (socket: Socket, client: string | null) => void;

/** What becomes of a connection. */
export interface ProtocolSnifferOptions {
  /** It has to show its protocol within this time. */
  readonly timeoutMs: number;
  readonly plain: TakePlain;
  /** Those that speak the classic protocol; null = they are strangers. */
  readonly remoting: TakePlain | null;
  /** null = TLS is not offered. */
  readonly tls: TakeTls | null;
  /** What a stranger is answered that begins like this, in its own protocol; 'partial' = more has to come. */
  readonly respond: (seen: Buffer) => Buffer | 'partial' | null;
  /** Nobody takes it. */
  readonly refuse: (socket: Socket, reason: string) => void;
}

const NOTHING = Buffer.alloc(0);
const TLS_HANDSHAKE = 0x16;
const HTTP2_PREFACE_START = 'PRI';

/** A stranger has this long to hang up after its answer. */
const LINGER_MS = 1_000;

/** Time for connections that have more to read than a buffer full, in one turn of the event loop. */
const READING_MS_MAX = 4;

/**
 * How long connections have been read in this turn of the event loop. Node.js goes on with one as long as there is more:
 * that may be tens of thousands of calls, while all others wait.
 */
const readingTurn = {
  sinceMs: -1,
  isLong(): boolean {
    const nowMs = performance.now();
    if (this.sinceMs < 0) {
      this.sinceMs = nowMs;
      setImmediate(() => (this.sinceMs = -1));
    }
    return nowMs - this.sinceMs > READING_MS_MAX;
  },
};

/** A connection that has just arrived, until its first bytes say who gets it. */
export class ProtocolSniffer {
  readonly socket: Socket;
  readonly #options: ProtocolSnifferOptions;
  readonly #timer: NodeJS.Timeout;
  /** Bytes that do not say enough yet: the start of a preface, or a header of a load balancer or of the classic protocol. */
  #seen: Buffer = NOTHING;
  /** What a load balancer said about the client; undefined = none did so far. */
  #client: string | null | undefined = undefined;
  #receiver: ByteReceiver | null = null;
  #gone = false;

  /**
   * @param accepted paused, with all that it said still to be read
   * @param buffer to read into; others use it too
   */
  constructor(accepted: Socket, buffer: Buffer, options: ProtocolSnifferOptions) {
    this.#options = options;
    const adopted = adoptSocket(accepted, buffer, (sizeBytes) => this.#read(buffer, sizeBytes));
    this.socket = adopted ?? accepted;
    if (adopted === null) accepted.on('data', this.#readable).resume();
    this.#timer = setTimeout(() => this.#refuse('sent nothing'), options.timeoutMs);
    this.#timer.unref();
    this.socket.once('close', () => clearTimeout(this.#timer));
  }

  #read(buffer: Buffer, sizeBytes: number): boolean {
    const goesOn = this.#received(buffer.subarray(0, sizeBytes));
    if (!goesOn || sizeBytes < buffer.length || !readingTurn.isLong()) return goesOn;
    setImmediate(() => this.socket.resume());
    return false;
  }

  readonly #readable = (bytes: Buffer): void => void this.#received(bytes);

  /** @returns false when it must be read from no more */
  #received(bytes: Buffer): boolean {
    if (this.#receiver !== null) {
      this.#receiver(bytes);
      return true;
    }
    if (this.#gone) return false;
    const seen = this.#seen.length === 0 ? bytes : Buffer.concat([this.#seen, bytes]);
    const header = this.#client === undefined ? readProxyHeader(seen) : null;
    if (header === null) return this.#recognize(seen);
    if (header === 'partial') {
      this.#seen = Buffer.from(seen);
      return true;
    }
    this.#client = header.client;
    this.#seen = NOTHING;
    return this.#recognize(seen.subarray(header.sizeBytes));
  }

  /** @returns as `#received` */
  #recognize(seen: Buffer): boolean {
    const client = this.#client ?? null;
    if (seen[0] === TLS_HANDSHAKE) {
      this.#handOver();
      this.socket.removeListener('data', this.#readable);
      if (this.#options.tls === null) {
        this.#refuse('speaks TLS, which is not offered');
        return false;
      }
      this.socket.pause();
      // A copy: the stream keeps it until the handshake reads it.
      this.socket.unshift(Buffer.from(seen));
      this.#options.tls(this.socket, client);
      return false;
    }
    const start = seen.toString('latin1', 0, HTTP2_PREFACE_START.length);
    const { plain, remoting } = this.#options;
    // A classic frame begins with its size, which is below 16 MiB.
    const take = start === HTTP2_PREFACE_START ? plain : seen[0] === 0 ? remoting : null;
    if (take !== null) {
      this.#handOver();
      this.#receiver = take(this.socket, client);
      this.#receiver(seen);
      return true;
    }
    if (HTTP2_PREFACE_START.startsWith(start)) {
      this.#seen = Buffer.from(seen);
      return true;
    }
    const response = this.#options.respond(seen);
    if (response === 'partial') {
      this.#seen = Buffer.from(seen);
      return true;
    }
    if (response !== null) {
      this.#say(response);
      return true;
    }
    this.#refuse('speaks neither HTTP/2 nor TLS');
    return false;
  }

  /** Answers, and reads on until the other side has it: else its system throws the answer away. */
  #say(response: Buffer): void {
    const { socket } = this;
    this.#receiver = () => undefined;
    clearTimeout(this.#timer);
    const timer = setTimeout(() => this.#refuse('speaks another protocol'), LINGER_MS);
    timer.unref();
    socket.once('end', () => this.#refuse('speaks another protocol'));
    socket.once('close', () => clearTimeout(timer));
    socket.end(response);
  }

  #handOver(): void {
    this.#gone = true;
    clearTimeout(this.#timer);
  }

  #refuse(reason: string): void {
    this.#handOver();
    this.#options.refuse(this.socket, reason);
  }
}
