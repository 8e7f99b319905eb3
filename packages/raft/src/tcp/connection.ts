import { connect, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import {
  adoptSocket,
  errorText,
  isMqError,
  MqError,
  parseHostPort,
  type CancelTimer,
  type SchedulingClock,
} from '@raftmq/base';
import {
  ControlReader,
  frameKind,
  newFrame,
  sealFrame,
  textSizeBytes,
  writeText,
  type BodyPart,
} from './frame.js';
import { FrameDecoder } from './frame-decoder.js';

export interface ConnectionOptions {
  readonly clock: SchedulingClock;
  /** Keepalives are sent twice per period. A silent peer is dropped within two periods. */
  readonly keepaliveMs: number;
}

export interface ConnectionListener {
  /**
   * Called for each frame. `control` is reused afterward; the callee owns `body`. Throwing an
   * MqError closes the connection with {@link Connection.fail}.
   */
  frame(kind: number, control: Buffer, body: Buffer): void;
  /**
   * Called once.
   * @param failure null if the connection ended without a reason
   */
  closed(failure: Error | null): void;
}

const GOODBYE_TEXT_MAX = 1000;
/** Time allowed to flush the last frames after closing. */
const LINGER_MS = 200;
/** Consecutive checks without data that end the connection. One allows for a blocked event loop. */
const SILENT_CHECKS_MAX = 3;
/** Smaller body parts are copied into one buffer, which is cheaper than a separate write vector. */
const JOIN_BELOW_BYTES = 4096;
/** The read buffer for frame heads. All connections share it, because nothing in it is retained. */
const CHUNK = Buffer.allocUnsafeSlow(64 * 1024);
/** Node.js would otherwise read a large entry, or a backlog of small ones, in one turn. */
const YIELD_AFTER_BYTES = 2 * 1024 * 1024;
const YIELD_AFTER_MS = 8;
const ALIVE = sealFrame(newFrame(frameKind.alive, 0, 0));

/**
 * One TCP connection between two replicas, carrying frames in both directions. Sending never
 * blocks: buffered bytes appear in `pendingBytes`, and the caller applies backpressure.
 */
export class Connection {
  readonly #socket: Socket;
  readonly #decoder: FrameDecoder;
  readonly #options: ConnectionOptions;
  #listener: ConnectionListener | null = null;
  #closed = false;
  /** The reason from the peer's goodbye frame. */
  #reason: MqError | null = null;
  #hasReceived = false;
  #silentChecks = 0;
  #cancelTimer: CancelTimer = () => undefined;
  /** The buffer for the next read. */
  #target: Buffer = CHUNK;
  /** The work since reading last yielded to the event loop. */
  #sliceBytes = 0;
  #sliceMs = 0;

  /** @param given an outbound socket, or an accepted and paused socket, which will carry entries */
  constructor(given: Socket, options: ConnectionOptions) {
    this.#options = options;
    this.#decoder = new FrameDecoder((kind, control, body) => this.#frame(kind, control, body));
    const adopted = given.isPaused() && !(given instanceof TLSSocket) ? this.#adopt(given) : null;
    const socket = (this.#socket = adopted ?? given);
    if (adopted === null)
      socket
        .on('data', (chunk) => this.#readInSlice(chunk, chunk.length) || socket.pause())
        .resume();
    socket.on('error', (error) => this.#end(this.#reason ?? error));
    socket.on('end', () => this.#end(this.#reason));
    socket.on('close', () => this.#end(this.#reason));
  }

  /** Starts delivering frames to `listener`. */
  listen(listener: ConnectionListener): void {
    this.#listener = listener;
    this.#arm();
  }

  /** Processes bytes that were read from the socket before this connection took it over. */
  received(bytes: Buffer): void {
    this.#read(bytes, bytes.length);
  }

  /** Bytes queued that the socket has not yet written. */
  get pendingBytes(): number {
    return this.#socket.writableLength;
  }

  /** The largest accepted body; initially 0. */
  set bodySizeBytesMax(sizeBytes: number) {
    this.#decoder.bodySizeBytesMax = sizeBytes;
  }

  /** Sends a head and its body. Only small body parts are copied. */
  send(head: Buffer, body: readonly BodyPart[]): void {
    const socket = this.#socket;
    if (this.#closed) return;
    if (body.length === 0) {
      socket.write(head);
      return;
    }
    socket.cork();
    let small: Buffer[] = [head];
    for (const { frame } of body) {
      if (frame.length < JOIN_BELOW_BYTES) {
        small.push(frame);
        continue;
      }
      writeJoined(socket, small);
      small = [];
      socket.write(frame);
    }
    writeJoined(socket, small);
    socket.uncork();
  }

  /** Closes the connection for a protocol violation and sends the reason to the peer. */
  fail(error: MqError): void {
    if (this.#closed) return;
    const text = error.message.slice(0, GOODBYE_TEXT_MAX);
    const frame = newFrame(frameKind.goodbye, textSizeBytes(error.code) + textSizeBytes(text), 0);
    writeText(frame, text, writeText(frame, error.code, 16));
    this.#socket.write(sealFrame(frame));
    this.close(error);
  }

  /** Closes the connection, allowing a short time to flush queued frames. */
  close(failure: Error | null = null): void {
    const socket = this.#socket;
    this.#end(failure);
    socket.end();
    // Keep discarding input for a while, so that the peer reads the last frames before a reset.
    this.#cancelTimer = this.#options.clock.setTimer(LINGER_MS, () => socket.destroy());
  }

  /** Destroys the socket immediately. */
  destroy(): void {
    this.#end(null);
    this.#socket.destroy();
  }

  /**
   * Adopts the socket, so that large bodies are read directly into their final buffer (zero copy).
   */
  #adopt(accepted: Socket): Socket | null {
    const adopted = adoptSocket(
      accepted,
      () => (this.#target = this.#decoder.bodySpace ?? CHUNK),
      (sizeBytes) => this.#readInSlice(this.#target === CHUNK ? CHUNK : null, sizeBytes),
    );
    // The server counts connections by the original socket, so destroy that too.
    return adopted?.once('close', () => accepted.destroy()) ?? null;
  }

  /** @returns false if the caller must pause the socket, which is resumed after this turn */
  #readInSlice(chunk: Buffer | null, sizeBytes: number): boolean {
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    this.#read(chunk, sizeBytes);
    this.#sliceMs += clock.monotonicMs() - startMs;
    this.#sliceBytes += sizeBytes;
    if (this.#sliceBytes < YIELD_AFTER_BYTES && this.#sliceMs < YIELD_AFTER_MS) return true;
    this.#sliceBytes = this.#sliceMs = 0;
    setImmediate(() => this.#socket.resume());
    return false;
  }

  /** @param chunk null if the bytes were read into the decoder's `bodySpace` */
  #read(chunk: Buffer | null, sizeBytes: number): void {
    this.#hasReceived = true;
    try {
      if (chunk === null) this.#decoder.filled(sizeBytes);
      else this.#decoder.push(chunk.subarray(0, sizeBytes));
    } catch (error) {
      if (!isMqError(error)) throw error;
      this.fail(error);
    }
  }

  #frame(kind: number, control: Buffer, body: Buffer): void {
    if (kind === frameKind.alive) return;
    if (kind === frameKind.goodbye) {
      const reader = new ControlReader(control);
      this.#reason = new MqError('PRECONDITION_FAILED', `${reader.text()}: ${reader.text()}`);
      return;
    }
    this.#listener?.frame(kind, control, body);
  }

  #end(failure: Error | null): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#cancelTimer();
    this.#decoder.end();
    this.#listener?.closed(failure);
  }

  #arm(): void {
    if (this.#closed) return;
    const { clock, keepaliveMs } = this.#options;
    // Align the checks of all connections, so that an idle process wakes only once for them.
    const intervalMs = keepaliveMs / 2;
    const nowMs = clock.monotonicMs();
    const checkAtMs = (Math.round(nowMs / intervalMs) + 1) * intervalMs;
    this.#cancelTimer = clock.setTimer(Math.ceil(checkAtMs - nowMs), () => this.#check());
  }

  #check(): void {
    this.#silentChecks = this.#hasReceived ? 0 : this.#silentChecks + 1;
    this.#hasReceived = false;
    if (this.#silentChecks >= SILENT_CHECKS_MAX) {
      this.#end(new MqError('REQUEST_TIMEOUT', 'keepalive timeout: the peer is silent'));
      this.#socket.destroy();
      return;
    }
    if (this.pendingBytes === 0) this.#socket.write(ALIVE);
    this.#arm();
  }
}

/** Opens the socket of an outbound connection. */
export type Connect = (target: { readonly host: string; readonly port: number }) => Socket;

/** Dials a peer; by default in plaintext. */
export function dial(address: string, options: ConnectionOptions, open?: Connect): Connection {
  const { host, port } = parseHostPort(address, { allowPortZero: true });
  return new Connection(open?.({ host, port }) ?? connect({ host, port, noDelay: true }), options);
}

function writeJoined(socket: Socket, buffers: readonly Buffer[]): void {
  if (buffers.length === 0) return;
  socket.write(buffers.length === 1 ? buffers[0]! : Buffer.concat(buffers));
}

/** Formats the reason for a closed connection, for logging. */
export function closeReason(failure: Error | null): string {
  return failure === null ? 'closed by the peer' : errorText(failure);
}
