/*
 * HTTP/2 (RFC 9113) as gRPC needs it: framing, SETTINGS, flow control (backpressure), keepalive,
 * deadlines and shutdown. ADR 0008 explains why `node:http2` is not used.
 *
 * Received bytes are valid only during the read callback. All frames of one event loop iteration
 * leave in one write. A protocol violation ends only its stream or its connection.
 * `ServerConnection` and `ClientConnection` extend `Connection`.
 */

import { type Socket } from 'node:net';
import { errorText } from '@raftmq/base';
import { pauseReads } from '../paused-reads.js';
import { connectionsBehind, waitedMs, waitWhile } from '../read-ahead.js';
import { type Ticking } from './connection-clock.js';
import { FlowControl } from './flow-control.js';
import { FrameDecoder } from './frames/frame-decoder.js';
import { type FlushTurn } from './flush-turn.js';
import { type GrpcStream } from './grpc-stream.js';
import { Keepalive } from './keepalive.js';
import { type HeaderField } from './hpack/header-field.js';
import { type FrameOwner, IncomingFrames } from './incoming-frames.js';
import {
  type ConnectionLimits,
  type ConnectionProbe,
  CONTROL_BYTES_MAX,
  FRAME_BYTES_MAX,
  HEADER_BLOCK_BYTES_MAX,
  HEADER_LIST_BYTES_MAX,
  LINGER_MS,
  RESETS_MAX,
  RESETS_PER_SECOND,
} from './frames/limits.js';
import { type MessageMemory } from '../call.js';
import { ByteBudget } from './message-memory.js';
import { type MessageSender } from './message-sender.js';
import { Outbox, type OutboxOwner } from './outbox.js';
import { FloodLimit } from './flood-limit.js';
import { goAwayFrame, pingFrame, resetFrame, SETTINGS_ACK } from './frames/control-frames.js';
import { settingsFrame } from './frames/settings.js';
import {
  ConnectionError,
  errorCode,
  type ErrorCodeName,
  isConnectionError,
  setting,
} from './frames/protocol.js';

/** The calls of a connection that end at their deadline together. Others wait for the next tick. */
const EXPIRED_PER_TICK = 1_024;

/** What the connections of one server or channel share. */
export interface ConnectionHost {
  readonly turn: FlushTurn;
  readonly probe: ConnectionProbe;
  /** The budget for partially received messages, over all connections. */
  readonly partialMemory: ByteBudget;
  /** Queued outgoing message bytes over all connections; the connections update it. */
  pendingBytes: number;
  /** A call with this deadline, monotonic, has begun. */
  due(atMs: number): void;
  /** The connection ends because the peer broke a rule. */
  violated(connection: Connection, error: ConnectionError): void;
  /** The connection ends because of an internal error. */
  crashed(connection: Connection, error: unknown): void;
  /** The connection is closed; its streams are over. */
  left(connection: Connection): void;
}

const KEEPALIVE_PING = Buffer.from('raftmq-k', 'latin1');

/**
 * One HTTP/2 connection on a plain or TLS socket. The server and client subclasses decide what a
 * header block means.
 */
export abstract class Connection
  extends FlowControl
  implements FrameOwner, MessageMemory, OutboxOwner, Ticking
{
  readonly probe: ConnectionProbe;
  /** `host:port` of the other side. */
  readonly peer: string;
  /** No open call has an earlier deadline; monotonic. */
  nextDeadlineMs = Infinity;
  readonly messageBytesMax: number;
  readonly wholeBytesMax: number;
  protected readonly host: ConnectionHost;
  protected readonly limits: ConnectionLimits;
  /** The last stream of the peer that we serve. */
  protected lastStreamId = 0;
  /** The connection is shutting down and starts no more streams. */
  protected leaving = false;
  /** Nothing is read any more, and nothing begun. */
  protected ended = false;
  /** What the socket said about its end. */
  protected socketError: Error | null = null;
  protected readonly outbox: Outbox;
  protected readonly resets = new FloodLimit('stream resets', RESETS_MAX, RESETS_PER_SECOND);
  readonly #socket: Socket;
  readonly #decoder: FrameDecoder;
  readonly #frames: IncomingFrames;
  readonly #partialMemory: ByteBudget;
  readonly #keepalive: Keepalive;
  #hangUpMs: number | null = null;
  readonly #openedMs: number;
  #pendingBytes = 0;

  constructor(
    socket: Socket,
    peer: string,
    host: ConnectionHost,
    limits: ConnectionLimits,
    nowMs: number,
  ) {
    super(limits);
    this.#socket = socket;
    this.host = host;
    this.limits = limits;
    this.probe = host.probe;
    this.peer = peer;
    this.messageBytesMax = limits.messageBytesMax;
    this.wholeBytesMax = limits.streamWindowBytes;
    this.outbox = new Outbox(socket, host.turn, this);
    this.#partialMemory = new ByteBudget(limits.partialBytesMax, host.partialMemory.shareOf(peer));
    this.#keepalive = new Keepalive(limits.keepaliveMs, limits.keepaliveTimeoutMs, nowMs);
    this.#openedMs = nowMs;
    this.#frames = new IncomingFrames(this, limits.lightFramesMax);
    this.#decoder = new FrameDecoder(this.#frames, {
      frameBytesMax: FRAME_BYTES_MAX,
      controlBytesMax: HEADER_BLOCK_BYTES_MAX,
    });
    socket.on('end', () => this.lost(this.lossReason(true)));
    socket.on('close', () => {
      this.lost(this.lossReason(false));
      this.host.left(this);
    });
    socket.on('error', (error) => (this.socketError ??= error));
  }

  // ---- Of the end that it is on ----------------------------------------------------------------------------------

  /** A whole header block; null = larger than we take. */
  abstract headersReceived(streamId: number, ends: boolean, fields: HeaderField[] | null): void;
  abstract isIdle(streamId: number): boolean;
  /** Whether frames for this ended stream may have been in flight when this end reset it. */
  abstract wasReset(streamId: number): boolean;
  protected abstract skip(streamId: number): void;
  abstract goAwayReceived(lastStreamId: number, code: number): void;
  /** SETTINGS of the peer were read. */
  protected abstract settingsRead(): void;
  /**
   * The error text for open calls when the connection is lost.
   *
   * @param orderly the peer closed the connection
   */
  protected abstract lossReason(orderly: boolean): string;
  /** The same when the peer broke a rule. */
  protected abstract violationReason(error: ConnectionError): string;
  /** Whether the stream has received everything, so that it can be delivered without the peer. */
  protected abstract isComplete(stream: GrpcStream): boolean;
  /** Whether a keepalive PING may be sent now. */
  protected abstract readonly mayPing: boolean;

  /** Sends the preface, the SETTINGS and the initial WINDOW_UPDATE. */
  protected open(preface: Buffer, own: readonly (readonly [id: number, value: number])[]): void {
    const { limits } = this;
    if (preface.length > 0) this.outbox.control(preface);
    this.outbox.control(
      settingsFrame([
        ...own,
        [setting.INITIAL_WINDOW_SIZE, limits.streamWindowBytes],
        [setting.MAX_FRAME_SIZE, FRAME_BYTES_MAX],
        [setting.MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES_MAX],
      ]),
    );
    this.openWindow();
  }

  /** See `ClientConnection.pauseReads`. */
  pauseReads(isPaused: boolean): void {
    pauseReads(this.#socket, isPaused);
  }

  /** See `ClientConnection.waitedMs`. */
  waitedMs(): number {
    return waitedMs(this.#socket);
  }

  /** See `ClientConnection.connectionsBehind`. */
  connectionsBehind(waitedMs: number): number {
    return connectionsBehind(this.#socket, waitedMs);
  }

  /** See `ClientConnection.waitWhile`. */
  waitWhile(mustWait: () => boolean): void {
    waitWhile(this.#socket, mustWait);
  }

  /** Bytes came; they are valid during this call only. */
  received(chunk: Buffer): void {
    this.#keepalive.noteActivity();
    if (this.ended) return;
    try {
      this.#decoder.push(chunk);
      if (this.outbox.controlBytes > CONTROL_BYTES_MAX) {
        throw new ConnectionError('ENHANCE_YOUR_CALM', 'the peer does not read control frames');
      }
    } catch (error) {
      if (isConnectionError(error)) this.abort(error);
      else this.crashed(error);
    }
  }

  // ---- For incoming frames ---------------------------------------------------------------------------------------

  stream(streamId: number): GrpcStream | null {
    return this.streams.get(streamId) ?? null;
  }

  /** END_STREAM came, with DATA or with trailers. */
  remoteEnd(stream: GrpcStream): void {
    if (stream.contentFits) stream.remoteEnd();
    else this.streamError(stream.id, 'PROTOCOL_ERROR');
  }

  /** Trailers came. */
  protected trailersReceived(stream: GrpcStream, ends: boolean): void {
    if (stream.remoteEnded) this.streamError(stream.id, 'STREAM_CLOSED');
    else if (!ends) this.streamError(stream.id, 'PROTOCOL_ERROR');
    else this.remoteEnd(stream);
  }

  resetReceived(stream: GrpcStream, code: number): void {
    this.probe.resetsReceived++;
    if (this.isComplete(stream)) {
      stream.stopSending();
      return;
    }
    this.remove(stream);
    stream.reset(code);
  }

  resetTooLate(_streamId: number, _code: number): void {
    // The end of the stream was already in flight.
  }

  settingsReceived(bytes: Buffer, from: number, end: number): void {
    const before = this.peerSettings.streamWindowBytes;
    this.peerSettings.read(bytes, from, end);
    this.allStreamWindowsGrown(this.peerSettings.streamWindowBytes - before);
    this.outbox.control(SETTINGS_ACK);
    this.settingsRead();
  }

  pingReceived(isAck: boolean, opaque: Buffer): void {
    if (!isAck) this.outbox.control(pingFrame(opaque, true));
  }

  // ---- For streams -----------------------------------------------------------------------------------------------

  protected get settingsAcknowledged(): boolean {
    return this.#frames.settingsAcknowledged;
  }

  /** A stream begins. */
  protected add(stream: GrpcStream): void {
    this.streams.set(stream.id, stream);
    const { deadlineAtMs } = stream;
    if (deadlineAtMs >= this.nextDeadlineMs) return;
    this.nextDeadlineMs = deadlineAtMs;
    this.host.due(deadlineAtMs);
  }

  /** Bytes of messages that wait in its streams. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  pendingChanged(sizeBytes: number): void {
    this.#pendingBytes += sizeBytes;
    this.host.pendingBytes += sizeBytes;
  }

  ready(stream: MessageSender): void {
    this.outbox.ready(stream);
  }

  starve(stream: MessageSender): void {
    this.outbox.starve(stream);
  }

  reserve(sizeBytes: number): boolean {
    return this.#partialMemory.take(sizeBytes);
  }

  release(sizeBytes: number): void {
    this.#partialMemory.free(sizeBytes);
  }

  streamError(streamId: number, code: ErrorCodeName): void {
    this.probe.malformedCalls++;
    this.resets.spend();
    this.resetStream(streamId, code);
  }

  resetStream(streamId: number, code: ErrorCodeName): void {
    this.skip(streamId);
    this.outbox.control(resetFrame(streamId, errorCode[code]));
    const stream = this.streams.get(streamId);
    if (stream === undefined) return;
    this.remove(stream);
    stream.violated(code);
  }

  remove(stream: GrpcStream): void {
    if (stream.over) return;
    this.streams.delete(stream.id);
    this.outbox.forget(stream);
    stream.forget();
    if (this.leaving && this.streams.size === 0) this.hangUp();
  }

  /** Reports how many streams sent frames in a flush. */
  responded(turns: number): void {
    this.#frames.responded(turns);
  }

  // ---- The end ---------------------------------------------------------------------------------------------------

  /** Sends GOAWAY, and closes the connection after the last open stream. */
  protected sendGoAway(): void {
    if (this.ended) return;
    this.leaving = true;
    this.outbox.control(goAwayFrame(this.lastStreamId, errorCode.NO_ERROR, ''));
    if (this.streams.size === 0) this.hangUp();
  }

  /** Ends the connection because of what the peer did: all calls fail. */
  protected abort(error: ConnectionError): void {
    if (this.ended) return;
    if (error.code === 'ENHANCE_YOUR_CALM') this.probe.floods++;
    else this.probe.protocolErrors++;
    this.outbox.control(goAwayFrame(this.lastStreamId, errorCode[error.code], error.message));
    this.hangUp();
    this.lost(this.violationReason(error));
    this.host.violated(this, error);
  }

  crashed(error: unknown): void {
    if (this.ended) return;
    this.outbox.control(goAwayFrame(this.lastStreamId, errorCode.INTERNAL_ERROR, ''));
    this.hangUp();
    this.lost(`connection closed after an internal error: ${errorText(error)}`);
    this.host.crashed(this, error);
  }

  /** Whether an open socket keeps the process alive. */
  protected keepsProcess(yes: boolean): void {
    if (yes) this.#socket.ref();
    else this.#socket.unref();
  }

  /** Closes the connection at once. */
  destroy(): void {
    this.ended = true;
    this.#socket.destroy();
  }

  /** Ends the connection when all is written. */
  protected hangUp(): void {
    if (this.ended) return;
    this.ended = true;
    this.#hangUpMs = -1;
    this.outbox.end();
  }

  /** All calls fail. */
  protected lost(reason: string): void {
    this.ended = true;
    this.#hangUpMs ??= -1;
    if (this.streams.size === 0) return;
    for (const stream of this.streams.values()) {
      if (this.isComplete(stream)) continue;
      this.remove(stream);
      stream.lost(reason);
    }
  }

  tick(nowMs: number, elapsedMs: number): void {
    const { limits } = this;
    this.#expire(nowMs);
    if (this.ended) {
      if (this.#hangUpMs === null || this.#hangUpMs < 0) this.#hangUpMs = nowMs;
      // The last responses may still be queued for a slow reader.
      const timeoutMs = this.#socket.writableLength > 0 ? limits.keepaliveTimeoutMs : LINGER_MS;
      if (nowMs - this.#hangUpMs > timeoutMs) this.destroy();
      return;
    }
    this.resets.recover(elapsedMs);
    this.#frames.recover(elapsedMs);
    if (!this.#frames.settingsReceived && nowMs - this.#openedMs > limits.openingMs) {
      this.destroy();
      return;
    }
    switch (this.#keepalive.check(nowMs, this.mayPing)) {
      case 'dead':
        this.probe.keepaliveTimeouts++;
        this.destroy();
        return;
      case 'ask':
        this.outbox.control(pingFrame(KEEPALIVE_PING, false));
        break;
      case 'well':
        break;
    }
  }

  #expire(nowMs: number): void {
    if (nowMs < this.nextDeadlineMs) return;
    // Calls that begin while others end are counted too.
    this.nextDeadlineMs = Infinity;
    let left = EXPIRED_PER_TICK;
    for (const stream of this.streams.values()) {
      if (stream.over) continue;
      if (stream.deadlineAtMs <= nowMs && left-- > 0) {
        this.probe.deadlinesPassed++;
        stream.expire();
      } else {
        this.nextDeadlineMs = Math.min(this.nextDeadlineMs, stream.deadlineAtMs);
      }
    }
  }
}
