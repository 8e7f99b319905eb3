import { type Socket } from 'node:net';
import { errorText } from '@raftmq/base';
import { type StreamListener } from '../call.js';
import { ClientCall, type ClientCallOwner } from './client-call.js';
import { Connection, type ConnectionHost } from '../http2/connection.js';
import { type GrpcStream } from '../http2/grpc-stream.js';
import { type HeaderField } from '../http2/hpack/header-field.js';
import { type ConnectionLimits } from '../http2/frames/limits.js';
import { resetFrame } from '../http2/frames/control-frames.js';
import { type MessageSender } from '../http2/message-sender.js';
import {
  ConnectionError,
  errorCode,
  PREFACE,
  setting,
  STREAM_ID_MAX,
} from '../http2/frames/protocol.js';
import { RequestEncoder, type RequestHeaders } from './request-encoder.js';

const CHECK_THE_PORT = 'check the port, and whether TLS is used there';

/** The server that a connection leads to. */
interface ServerAddress {
  /** `host:port`. */
  readonly address: string;
  readonly scheme: 'http' | 'https';
}

/**
 * The client side of a connection. Accepts calls before the socket is connected, and sends them
 * in id order after the server's SETTINGS, up to the server's limit of concurrent streams:
 *
 *   over … | admitted: HEADERS sent, or in the outbox | `#waitingId`: waiting … | `#nextStreamId`
 */
export class ClientConnection extends Connection implements ClientCallOwner {
  readonly encoder: RequestEncoder;
  #nextStreamId = 1;
  /** Calls from this id on wait for a free stream slot; some of them may have ended. */
  #waitingId = 1;
  /** The last stream whose HEADERS were sent. */
  #startedId = 0;
  /** Open calls before `#waitingId`. */
  #admitted = 0;
  #opened = false;
  /** The server has sent SETTINGS and no GOAWAY. */
  #takesCalls = false;
  readonly #gone: (reason: string) => void;
  #isGone = false;

  /** @param gone called once, with the reason, when the connection becomes unusable */
  constructor(
    socket: Socket,
    server: ServerAddress,
    host: ConnectionHost,
    limits: ConnectionLimits,
    nowMs: number,
    gone: (reason: string) => void,
  ) {
    super(socket, server.address, host, limits, nowMs);
    this.#gone = gone;
    this.encoder = new RequestEncoder(server.scheme, server.address);
    this.open(PREFACE, [[setting.ENABLE_PUSH, 0]]);
  }

  /** Whether the server has sent its SETTINGS. */
  get opened(): boolean {
    return this.#opened;
  }

  /** Whether calls may begin. */
  get usable(): boolean {
    return !this.leaving && !this.ended;
  }

  /** Begins a call; see {@link ClientCall}. Only while `usable`. */
  begin(
    path: string,
    headers: RequestHeaders,
    deadlineAtMs: number,
    listener: StreamListener<Buffer> | null,
  ): ClientCall {
    const call = new ClientCall(this, this.#nextStreamId, path, headers, deadlineAtMs, listener);
    this.#nextStreamId += 2;
    // The stream ids are used up, so the next call opens a new connection.
    if (this.#nextStreamId > STREAM_ID_MAX) this.leaving = true;
    this.add(call);
    this.#admit();
    return call;
  }

  /** Closes the connection after its last call. */
  leave(): void {
    this.leaving = true;
    if (this.streams.size > 0) return;
    if (this.#opened) this.sendGoAway();
    else this.destroy();
  }

  /** Only a connection with open calls keeps the process alive. */
  protected override add(call: GrpcStream): void {
    if (this.streams.size === 0) this.keepsProcess(true);
    super.add(call);
  }

  // ---- For calls -------------------------------------------------------------------------------------------------

  /** Starts as many waiting calls as the server allows. */
  #admit(): void {
    if (!this.#takesCalls) return;
    while (this.#waitingId < this.#nextStreamId && this.#admitted < this.peerSettings.streamsMax) {
      const call = this.streams.get(this.#waitingId) as ClientCall | undefined;
      this.#waitingId += 2;
      if (call === undefined) continue;
      this.#admitted++;
      this.ready(call);
    }
  }

  /** Waiting calls are scheduled later, because HEADERS must be sent in id order. */
  override ready(call: MessageSender): void {
    if (call.id < this.#waitingId) super.ready(call);
  }

  abandon(call: ClientCall): void {
    this.outbox.control(resetFrame(call.id, errorCode.CANCEL));
    this.remove(call);
  }

  started(call: ClientCall): void {
    this.#startedId = call.id;
  }

  listenerFailed(error: unknown): void {
    this.host.crashed(this, error);
  }

  override remove(stream: GrpcStream): void {
    if (stream.over) return;
    super.remove(stream);
    if (this.streams.size === 0) this.keepsProcess(false);
    if (stream.id >= this.#waitingId) return;
    this.#admitted--;
    this.#admit();
  }

  // ---- Of the client's end ---------------------------------------------------------------------------------------

  isIdle(streamId: number): boolean {
    return streamId > this.#startedId || streamId % 2 === 0;
  }

  /** The server cannot know a call that has not been sent. */
  override stream(streamId: number): GrpcStream | null {
    return this.isIdle(streamId) ? null : super.stream(streamId);
  }

  /**
   * Any number of calls can be canceled at once, so frames for any ended call count as in flight.
   */
  wasReset(): boolean {
    return true;
  }

  protected skip(): void {
    // Nothing to remember.
  }

  headersReceived(streamId: number, ends: boolean, fields: HeaderField[] | null): void {
    const call = this.stream(streamId) as ClientCall | null;
    if (call !== null) {
      if (call.remoteEnded) this.streamError(streamId, 'STREAM_CLOSED');
      else if (call.headReceived(fields, ends) && ends) this.trailersReceived(call, true);
    } else if (this.isIdle(streamId)) {
      throw new ConnectionError('PROTOCOL_ERROR', 'HEADERS on an idle stream');
    }
    // Otherwise this is the response to a canceled call.
  }

  protected settingsRead(): void {
    if (this.peerSettings.pushes) {
      throw new ConnectionError('PROTOCOL_ERROR', 'ENABLE_PUSH from a server');
    }
    this.encoder.resize(this.peerSettings.headerTableBytes);
    if (!this.#opened) this.#takesCalls = true;
    this.#opened = true;
    this.#admit();
  }

  goAwayReceived(lastStreamId: number): void {
    this.leaving = true;
    // No more calls start here. Calls in the outbox count as sent.
    this.#takesCalls = false;
    const lastId = Math.min(lastStreamId, this.#waitingId - 1);
    for (const stream of this.streams.values()) {
      if (stream.id <= lastId) continue;
      this.remove(stream);
      (stream as ClientCall).skipped();
    }
    if (this.streams.size === 0) this.hangUp();
  }

  protected override lost(reason: string): void {
    if (!this.#isGone) {
      this.#isGone = true;
      // Before the calls fail, because their callers may retry at once.
      this.#gone(reason);
    }
    super.lost(reason);
  }

  protected lossReason(orderly: boolean): string {
    const { socketError } = this;
    if (socketError !== null) return this.#broken(socketText(socketError));
    if (!orderly) return this.#broken('the server did not respond');
    return this.#broken(
      this.#opened ? 'closed by the server' : `closed by the server; ${CHECK_THE_PORT}`,
    );
  }

  protected violationReason({ message }: ConnectionError): string {
    return this.#broken(
      this.#opened
        ? `the server violated HTTP/2: ${message}`
        : `the server does not speak HTTP/2 (${message}); ${CHECK_THE_PORT}`,
    );
  }

  #broken(reason: string): string {
    const what = this.#opened ? 'lost the connection to' : 'cannot connect to';
    return `${what} ${this.peer}: ${reason}`;
  }

  protected isComplete(stream: GrpcStream): boolean {
    return stream.remoteEnded;
  }

  protected get mayPing(): boolean {
    return this.streams.size > 0;
  }
}

/** One host may have several addresses, each with its own failure. */
function socketText(error: Error & { readonly errors?: unknown }): string {
  return Array.isArray(error.errors) ? error.errors.map(errorText).join(', ') : errorText(error);
}
