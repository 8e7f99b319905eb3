import { Cancellation, LayoutKeeper, type CancelSignal, type Page } from '@raftmq/base';
import {
  type MessageMemory,
  type ResponseWatch,
  type CallContext,
  type ClientConnection,
  type RawMethod,
  type RawMethodOf,
} from '../call.js';
import { isAssertionFailure, RpcError, rpcStatus, type RpcStatus } from '../status.js';
import {
  RESPONSE_OK,
  RESPONSE_START,
  SLOW_READER_DETAILS,
  failedResponse,
  failedTrailers,
} from './response-blocks.js';
import { type FrameBatch } from '../http2/frames/frame-batch.js';
import { GrpcStream, type StreamOwner } from '../http2/grpc-stream.js';
import { fieldKind, type HeaderField } from '../http2/hpack/header-field.js';
import { type MessageEncoding } from '../http2/message-encoding.js';
import { type ErrorCodeName, frameFlag } from '../http2/frames/protocol.js';
import { SMALL_REQUEST_BYTES } from '../http2/message-memory.js';
import { type MessageRefusal } from '../http2/partial-message.js';
import { type UnconfirmedResponses } from './unconfirmed-responses.js';

const NO_HEADERS: Readonly<Record<string, string>> = Object.freeze({});

/** The status that a failure becomes. */
export interface StatusResponse {
  readonly code: number;
  readonly details: string;
}

/** Runs the methods of a server. */
export interface ServerHandlers {
  readonly methods: ReadonlyMap<string, RawMethod>;
  runUnary(method: RawMethodOf<'unary'>, request: Buffer, call: ServerCall): void;
  runServerStream(method: RawMethodOf<'server-stream'>, request: Buffer, call: ServerCall): void;
  runBidi(method: RawMethodOf<'bidi'>, call: ServerCall): void;
  /** The status of a call to an unknown method. */
  unknownStatus(path: string): StatusResponse;
  /** Also counts the failure, and logs it if it is unexpected. */
  statusOf(path: string, error: unknown): StatusResponse;
}

/** The connection, as its calls see it. */
export interface ServerCallOwner extends StreamOwner, ClientConnection {
  readonly lacksNodeCertificate: boolean;
  readonly isSecure: boolean;
  readonly handlers: ServerHandlers;
  /** Tracks watched responses after their calls have ended. */
  readonly unconfirmed: UnconfirmedResponses;
  /** The limits of an unauthenticated connection apply. */
  readonly isUnauthenticated: boolean;
  /** The client has too many unread responses. */
  readonly isSlowReader: boolean;
  /** A larger request counts against the memory budget until its stream ends. */
  readonly uncountedBytesMax: number;
  /** How long a call of this kind may last. */
  callMsMax(method: RawMethod): number;
  /** Adapts a response header block to this client. Call it in the order of sending. */
  responseBlock(block: Buffer): Buffer;
  /** Ignores frames that are still in flight for an ended stream. */
  skip(streamId: number): void;
  /** Resets a stream, and ignores frames that are still in flight for it. */
  resetStream(streamId: number, code: ErrorCodeName): void;
}

/**
 * Reused for all calls that lose their connection for the same reason. Thousands do at once when a
 * load balancer stops, and creating an error for each would take too long.
 */
let lastLoss: RpcError | null = null;

const layout = new LayoutKeeper();

/** The server side of a call: its context and both halves of its stream, in one object. */
export class ServerCall extends GrpcStream implements CallContext {
  declare readonly connection: ServerCallOwner;
  caller: unknown = undefined;
  readonly startedAtMs: number;
  readonly #method: RawMethod;
  readonly #fields: readonly HeaderField[];
  readonly #deadlineMs: number | null;
  #abort: Cancellation | null = null;
  #watch: ResponseWatch | null = null;
  #request: Buffer | null = null;
  /** The memory of a call that has not proven a user; see `CallScreen`. */
  #restricted: MessageMemory | null = null;
  /** `#request` counts against the connection's memory budget. */
  #isRequestCounted = false;
  /** The caller, its deadline or its connection ended the call. */
  #cancelled = false;
  /** The gRPC status, once known. It is sent after the queued messages. */
  #status = -1;
  #details = '';
  #failure: Error | null = null;
  #notified = false;
  #startWritten = false;

  /** @param timeoutMs of the caller; Infinity = none */
  constructor(
    connection: ServerCallOwner,
    id: number,
    method: RawMethod,
    fields: readonly HeaderField[],
    timeoutMs: number,
    encoding: MessageEncoding | null,
  ) {
    const nowMs = performance.now();
    super(connection, id, nowMs + Math.min(timeoutMs, connection.callMsMax(method)));
    layout.created(this);
    this.startedAtMs = nowMs;
    this.#method = method;
    this.#fields = fields;
    this.encoding = encoding;
    this.#deadlineMs = timeoutMs === Infinity ? null : Date.now() + timeoutMs;
  }

  /** The method's handler may run. */
  begin(): void {
    if (this.connection.isUnauthenticated)
      this.#restricted = this.#method.screen?.memory(this) ?? null;
    if (this.#method.kind !== 'bidi') return;
    this.holdForListener();
    this.connection.handlers.runBidi(this.#method, this);
  }

  // ---- CallContext -----------------------------------------------------------------------------------------------

  get path(): string {
    return this.#method.path;
  }

  get peer(): string {
    return this.connection.peer;
  }

  get isSecure(): boolean {
    return this.connection.isSecure;
  }

  get lacksNodeCertificate(): boolean {
    return this.connection.lacksNodeCertificate;
  }

  get deadlineMs(): number | null {
    return this.#deadlineMs;
  }

  header(name: string): string | null {
    const fields = this.#fields;
    for (let i = 0; i < fields.length; i++) {
      const field = fields[i]!;
      if (field.name === name && field.kind !== fieldKind.BINARY) return field.value;
    }
    return null;
  }

  headers(): Readonly<Record<string, string>> {
    let headers: Record<string, string> | null = null;
    for (const { kind, name, value } of this.#fields) {
      if (kind !== fieldKind.TEXT) continue;
      headers ??= {};
      headers[name] ??= value;
    }
    return headers ?? NO_HEADERS;
  }

  get signal(): CancelSignal {
    if (this.#abort === null) {
      this.#abort = new Cancellation();
      if (this.#cancelled) this.#abort.abort();
    }
    return this.#abort;
  }

  /** Hands over the call's signal, if it has one. The end of the call then does not abort it. */
  takeSignal(): Cancellation | null {
    const signal = this.#abort;
    this.#abort = null;
    return signal;
  }

  watchResponse(watch: ResponseWatch): void {
    if (this.closed) watch('cut off');
    else this.#watch = watch;
  }

  terminate(last: Buffer | Error): void {
    if (this.closed) return;
    if (Buffer.isBuffer(last)) this.respond(last);
    else this.fail(last);
    this.#cancel(new RpcError('CANCELLED', 'the server ended the call'));
    this.#watch = null;
  }

  sendInitialMetadata(): void {
    if (!this.started && !this.closed) this.connection.ready(this);
  }

  // ---- Incoming --------------------------------------------------------------------------------------------------

  protected override get memory(): MessageMemory {
    const method = this.#method;
    const own = method.kind === 'bidi' ? method.memory : undefined;
    return this.#restricted ?? own ?? this.connection;
  }

  protected override refuseMessage(reason: MessageRefusal): void {
    try {
      const response = this.#restricted === null ? null : this.#method.screen!.refusal(this);
      if (response === null) super.refuseMessage(reason);
      else this.respond(response);
    } catch (error) {
      this.#listenerFailed(error);
    }
  }

  /** Keeps the only message of a request until the stream ends, which a caller can delay. */
  #keepRequest(message: Buffer): void {
    const freeBytes =
      this.#restricted === null ? this.connection.uncountedBytesMax : SMALL_REQUEST_BYTES;
    const counts = message.length > freeBytes && !this.remoteEnded;
    if (counts && !this.memory.reserve(message.length)) return this.refuseMessage('memory');
    this.#isRequestCounted = counts;
    this.#request = message;
  }

  #takeRequest(): Buffer | null {
    const request = this.#request;
    this.#request = null;
    if (request !== null && this.#isRequestCounted) this.memory.release(request.length);
    return request;
  }

  protected override discardIncoming(): void {
    super.discardIncoming();
    this.#takeRequest();
  }

  protected messageReceived(message: Buffer): void {
    if (this.#method.kind !== 'bidi') {
      if (this.#request === null) this.#keepRequest(message);
      else this.refuse('UNIMPLEMENTED', `${this.path} takes one message, and there were more`);
      return;
    }
    try {
      this.listener!.message(message);
    } catch (error) {
      this.#listenerFailed(error);
    }
  }

  protected endReceived(): void {
    const method = this.#method;
    if (method.kind === 'bidi') {
      try {
        this.listener!.ended?.();
      } catch (error) {
        this.#listenerFailed(error);
      }
      return;
    }
    const request = this.#takeRequest();
    if (request === null) {
      this.refuse('UNIMPLEMENTED', `${this.path} takes one message, and there was none`);
    } else if (method.kind === 'unary') {
      this.connection.handlers.runUnary(method, request, this);
    } else {
      this.connection.handlers.runServerStream(method, unshared(request), this);
    }
  }

  #listenerFailed(error: unknown): void {
    if (isAssertionFailure(error)) throw error;
    this.fail(error as Error);
  }

  override listen(listener: Parameters<GrpcStream['listen']>[0]): void {
    super.listen(listener);
    if (!this.#notified) return;
    // The call ended before it had a listener.
    this.#notified = false;
    this.#notifyClosed();
  }

  // ---- Outgoing --------------------------------------------------------------------------------------------------

  get closed(): boolean {
    return this.#cancelled || this.#status >= 0;
  }

  override write(message: Buffer): boolean {
    this.#refuseSlowReader();
    return super.write(message);
  }

  override writeFramed(messages: Buffer, page?: Page): boolean {
    this.#refuseSlowReader();
    return super.writeFramed(messages, page);
  }

  #refuseSlowReader(): void {
    if (this.closed || !this.connection.isSlowReader) return;
    this.connection.probe.refusedSlowReader++;
    if (!this.midMessage) this.dropUnsent();
    this.refuse('RESOURCE_EXHAUSTED', SLOW_READER_DETAILS);
  }

  /** Sends the response of a unary call. */
  respond(message: Buffer): void {
    if (this.closed) return;
    this.enqueue(message);
    this.end();
  }

  end(): void {
    if (this.closed) return;
    this.#settle(rpcStatus.OK, '');
  }

  fail(error: Error): void {
    if (this.closed) return;
    this.#failure = error;
    const { code, details } = this.connection.handlers.statusOf(this.path, error);
    this.#settle(code, details);
  }

  protected refuse(status: RpcStatus, details: string): void {
    if (this.closed) return;
    this.#failure = new RpcError(status, details);
    this.#settle(rpcStatus[status], details);
  }

  #settle(code: number, details: string): void {
    this.#status = code;
    this.#details = details;
    this.discardIncoming();
    this.finish();
  }

  protected get endsWithData(): boolean {
    return false;
  }

  protected writeStart(batch: FrameBatch): void {
    if (this.#status > 0 && !this.unsent) return;
    batch.headers(this.id, 0, this.connection.responseBlock(RESPONSE_START));
    this.#startWritten = true;
  }

  protected writeEnd(batch: FrameBatch): void {
    const ok = this.#status === rpcStatus.OK;
    const block = ok
      ? RESPONSE_OK
      : this.#startWritten
        ? failedTrailers(this.#status, this.#details)
        : failedResponse(this.#status, this.#details);
    batch.headers(this.id, frameFlag.END_STREAM, this.connection.responseBlock(block));
    if (!this.remoteEnded) {
      // The response is complete, so the caller need not send the rest (RFC 9113, 8.1).
      batch.resetStream(this.id, 0);
      this.connection.skip(this.id);
    }
    this.connection.remove(this);
    if (ok && this.#watch !== null) this.connection.unconfirmed.written(this.id, this.#watch);
    this.#notifyClosed();
  }

  // ---- The end ---------------------------------------------------------------------------------------------------

  reset(): void {
    this.#cancel(new RpcError('CANCELLED', 'the caller is gone'));
  }

  violated(): void {
    this.reset();
  }

  lost(reason: string): void {
    if (lastLoss?.message !== reason) lastLoss = new RpcError('CANCELLED', reason);
    this.#cancel(lastLoss);
  }

  expire(): void {
    if (this.over) return;
    const late = new RpcError('DEADLINE_EXCEEDED', 'the deadline of the call has passed');
    if (this.midMessage) {
      this.connection.resetStream(this.id, 'CANCEL');
      return;
    }
    this.dropUnsent();
    this.#cancel(late);
    this.#settle(rpcStatus.DEADLINE_EXCEEDED, late.message);
  }

  #cancel(failure: RpcError): void {
    if (this.#cancelled) return;
    this.#cancelled = true;
    if (this.#failure === null) this.#failure = failure;
    this.#abort?.abort();
    this.#watch?.('cut off');
    this.#notifyClosed();
  }

  /** Tells the listener, once, that the call has ended. */
  #notifyClosed(): void {
    if (this.#notified) return;
    this.#notified = true;
    try {
      this.listener?.closed(this.#failure);
    } catch (error) {
      this.connection.handlers.statusOf(this.path, error);
    }
  }
}

/** A stream may last long, and a pooled Buffer would retain its whole slab for that time. */
function unshared(bytes: Buffer): Buffer {
  if (bytes.length === bytes.buffer.byteLength) return bytes;
  const own = Buffer.allocUnsafeSlow(bytes.length);
  own.set(bytes);
  return own;
}
