import { LogRateLimiter, type CancelTimer, type Logger, type SchedulingClock } from '@raftmq/base';
import { type NodeId, type PeerMessage } from '../core/types.js';
import { bodyOf, encodeHead, messageSizeBytes } from './codec.js';
import { closeReason, type Connection } from './connection.js';
import {
  decodeResponse,
  encodeHello,
  encodeReplicaState,
  helloSignedText,
  type Claim,
  type HelloResponse,
  type HelloGuard,
  type Identity,
} from './hello.js';
import { type PeerProbe } from './probe.js';

export interface PeerLinkOptions {
  readonly self: () => Identity;
  readonly claim: () => Claim;
  readonly guard?: HelloGuard | undefined;
  readonly peer: NodeId;
  /** Returns as much of the peer's response to the hello as this replica believes. */
  readonly believed: (response: HelloResponse) => HelloResponse;
  /** Returns the addresses at which the peer may be. Each failed attempt moves on to the next. */
  readonly candidates: () => readonly string[];
  readonly dial: (address: string) => Connection;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  readonly probe: PeerProbe;
  /** Bounds of the exponential backoff between connection attempts. */
  readonly reconnectMinMs: number;
  readonly reconnectMaxMs: number;
  /** The peer must respond to the hello within this time. */
  readonly helloTimeoutMs: number;
  /** Maximum bytes buffered for the peer; further messages are dropped. */
  readonly pendingBytesMax: number;
  /** Called when the peer accepts the hello. */
  readonly connected: (response: HelloResponse) => void;
  /** Called when an established connection breaks. */
  readonly lost: () => void;
  /** Called when the peer reports that this replica was removed or replaced. */
  readonly dismissed: (response: HelloResponse) => void;
}

const LOG_INTERVAL_MS = 10_000;

/**
 * The outbound connection to one peer, with automatic reconnection. Delivery is at most once and in
 * order within a connection; nothing is buffered across connections.
 */
export class PeerLink {
  readonly #options: PeerLinkOptions;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #connection: Connection | null = null;
  #up = false;
  #session: string | null = null;
  #version: number | null = null;
  /** The address of the last attempt. */
  #address: string | null = null;
  /** Attempts since the last connection or {@link rewind}. */
  #attempts = 0;
  /** The replica state last announced on this connection. */
  #lastAnnouncement = '';
  #pauseMs: number;
  #cancelTimer: CancelTimer = () => undefined;
  #stopped = false;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.#pauseMs = options.reconnectMinMs;
  }

  get isConnected(): boolean {
    return this.#up;
  }

  /** Session of the process at the other end; null while not connected. */
  get session(): string | null {
    return this.#session;
  }

  /** The version that the handshake negotiated; null while not connected. */
  get version(): number | null {
    return this.#version;
  }

  /** Begins to dial. */
  start(): void {
    this.#dial();
  }

  send(message: PeerMessage): void {
    const { probe, pendingBytesMax } = this.#options;
    const connection = this.#connection;
    if (connection === null || !this.#up) {
      probe.droppedNotConnected++;
      return;
    }
    const size = messageSizeBytes(message);
    if (connection.pendingBytes + size > pendingBytesMax) {
      probe.droppedOverCap++;
      return;
    }
    probe.sentMessages++;
    probe.sentBytes += size;
    connection.send(encodeHead(message), bodyOf(message));
  }

  /**
   * Sends a frame without a body, if the connection has at least this format version.
   * @returns whether it was sent
   */
  sendFrame(frame: Buffer, version: number): boolean {
    const connection = this.#connection;
    if (connection === null || (this.#version ?? 0) < version) return false;
    if (connection.pendingBytes > this.#options.pendingBytesMax) return false;
    connection.send(frame, []);
    return true;
  }

  /** The address of the last attempt; null if there was no candidate. */
  get address(): string | null {
    return this.#address;
  }

  /** Makes the next attempt use the first candidate. */
  rewind(): void {
    this.#attempts = 0;
  }

  /** Announces an admission or a new address. A disconnected peer learns it from the next hello. */
  announce(): void {
    if (!this.#up || this.#lastAnnouncement === this.#currentAnnouncement()) return;
    const { self, claim } = this.#options;
    this.#lastAnnouncement = this.#currentAnnouncement();
    this.#connection?.send(encodeReplicaState(self().admittedAt, claim()), []);
  }

  #currentAnnouncement(): string {
    const { address, hasMembershipEntry } = this.#options.claim();
    return `${this.#options.self().admittedAt} ${hasMembershipEntry ? address : ''}`;
  }

  /** Closes the connection, or gives up the hello in flight. The next attempt sends a new hello. */
  reconnect(): void {
    this.#connection?.close();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelTimer();
    this.#connection?.close();
  }

  #dial(): void {
    const { self, claim, guard, peer, dial, clock, helloTimeoutMs } = this.#options;
    const candidates = this.#options.candidates();
    const address = candidates[this.#attempts++ % candidates.length] ?? null;
    if (this.#stopped) return;
    this.#address = address;
    if (address === null) {
      this.#retry();
      return;
    }
    const connection = dial(address);
    this.#connection = connection;
    this.#cancelTimer = clock.setTimer(helloTimeoutMs, () => connection.destroy());
    connection.listen({
      frame: (kind, control) => this.#responded(connection, kind, control),
      closed: (failure) => this.#closed(connection, failure),
    });
    this.#lastAnnouncement = this.#currentAnnouncement();
    const caller = self();
    const signatures = guard?.sign(helloSignedText(caller, caller.nodeId, peer), peer);
    connection.send(encodeHello(caller, peer, claim(), signatures, address), []);
  }

  #responded(connection: Connection, kind: number, control: Buffer): void {
    if (this.#up || this.#stopped || connection !== this.#connection) return;
    const { logger, peer, probe } = this.#options;
    const response = this.#options.believed(decodeResponse(kind, control));
    if (response.permanent) return this.#options.dismissed(response);
    if (response.refused !== '') {
      probe.refused++;
      const suppressed = this.#logLimiter.pass(this.#options.clock.monotonicMs());
      const fields = { peer, address: this.#address, reason: response.refused, suppressed };
      if (suppressed !== null) logger.error(fields, 'peer refused our connection');
      connection.close();
      return;
    }
    this.#cancelTimer();
    this.#up = true;
    this.rewind();
    this.#session = response.session;
    this.#version = response.version;
    this.#pauseMs = this.#options.reconnectMinMs;
    probe.connects++;
    logger.info({ peer, address: this.#address, session: response.session }, 'connected to peer');
    this.#options.connected(response);
    this.announce();
  }

  #closed(connection: Connection, failure: Error | null): void {
    if (connection !== this.#connection) return;
    this.#cancelTimer();
    this.#connection = null;
    const wasUp = this.#up;
    this.#up = false;
    this.#session = null;
    this.#version = null;
    if (wasUp && !this.#stopped) {
      const { logger, peer } = this.#options;
      logger.warn({ peer, reason: closeReason(failure) }, 'connection to peer lost');
      this.#options.lost();
    }
    this.#retry();
  }

  #retry(): void {
    if (this.#stopped) return;
    this.#cancelTimer = this.#options.clock.setTimer(this.#pauseMs, () => this.#dial());
    this.#pauseMs = Math.min(this.#pauseMs * 2, this.#options.reconnectMaxMs);
  }
}
