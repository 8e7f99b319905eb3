import { LayoutKeeper, type CancelSignal } from '@raftmq/base';
import { type StreamListener } from '../call.js';
import {
  isAssertionFailure,
  RpcError,
  rpcStatus,
  rpcStatusName,
  type RpcStatus,
} from '../status.js';
import { responseHead, readResponseHead, statusOfHttp } from './response-head.js';
import { type FrameBatch } from '../http2/frames/frame-batch.js';
import { GrpcStream, type StreamOwner } from '../http2/grpc-stream.js';
import { type HeaderField } from '../http2/hpack/header-field.js';
import {
  errorCode,
  errorCodeName,
  type ErrorCodeName,
  frameFlag,
  frameType,
} from '../http2/frames/protocol.js';
import { type RequestEncoder, type RequestHeaders } from './request-encoder.js';

/** The connection, as its calls see it. */
export interface ClientCallOwner extends StreamOwner {
  readonly encoder: RequestEncoder;
  started(call: ClientCall): void;
  /** Ends a call that is not wanted any more. */
  abandon(call: ClientCall): void;
  /** A listener threw from `closed`, when the call could no longer report the error. */
  listenerFailed(error: unknown): void;
}

const layout = new LayoutKeeper();

/**
 * The client side of a call. The listener receives the messages and then the outcome: null for OK,
 * otherwise an RpcError or the error passed to `fail`.
 */
export class ClientCall extends GrpcStream {
  declare readonly connection: ClientCallOwner;
  readonly #path: string;
  readonly #headers: RequestHeaders;
  /** The time left until the deadline when the request is sent. */
  #timeoutMs = Infinity;
  #headSeen = false;
  /** The gRPC status from the server; -1 = not received yet. */
  #status = -1;
  #details = '';
  #settled = false;
  #failure: Error | null = null;
  #notified = false;
  #signal: CancelSignal | null = null;
  readonly #abort = (): void => this.fail(new RpcError('CANCELLED', 'the call was canceled'));

  /** @param listener null if `listen` sets it later; messages are buffered until then */
  constructor(
    connection: ClientCallOwner,
    id: number,
    path: string,
    headers: RequestHeaders,
    deadlineAtMs: number,
    listener: StreamListener<Buffer> | null,
  ) {
    super(connection, id, deadlineAtMs);
    layout.created(this);
    this.#path = path;
    this.#headers = headers;
    if (listener === null) this.holdForListener();
    else this.listener = listener;
  }

  /** Cancels the call when the signal is aborted. */
  follow(signal: CancelSignal): void {
    if (this.#settled) return;
    this.#signal = signal;
    signal.addEventListener('abort', this.#abort);
    if (signal.aborted) this.#abort();
  }

  // ---- Outgoing --------------------------------------------------------------------------------------------------

  get closed(): boolean {
    return this.#settled || this.ending;
  }

  end(): void {
    if (!this.closed) this.finish();
  }

  override writeTo(batch: FrameBatch): void {
    if (!this.started && !this.over) {
      const { deadlineAtMs } = this;
      this.#timeoutMs = deadlineAtMs === Infinity ? Infinity : deadlineAtMs - performance.now();
      // Do not send a call whose deadline has already passed.
      if (this.#timeoutMs <= 0) this.expire();
    }
    super.writeTo(batch);
  }

  protected writeStart(batch: FrameBatch): void {
    const { connection } = this;
    const block = connection.encoder.encode(this.#path, this.#timeoutMs, this.#headers);
    batch.headers(this.id, 0, block);
    connection.started(this);
  }

  protected get endsWithData(): boolean {
    return true;
  }

  protected writeEnd(batch: FrameBatch): void {
    batch.frameHeader(0, frameType.DATA, frameFlag.END_STREAM, this.id);
  }

  // ---- Incoming --------------------------------------------------------------------------------------------------

  /** Headers or trailers came. @returns whether the call goes on */
  headReceived(fields: HeaderField[] | null, ends: boolean): boolean {
    if (fields === null) {
      this.refuse('RESOURCE_EXHAUSTED', 'the response headers are too large');
      return false;
    }
    if (!readResponseHead(fields, this.#headSeen)) {
      this.refuse('INTERNAL', 'the response headers violate HTTP/2');
      return false;
    }
    const { httpStatus, isGrpc, encoding, status, details, contentLength } = responseHead;
    if (!this.#headSeen) {
      if (httpStatus < 200 && httpStatus > 0 && !ends) return true;
      this.#headSeen = true;
      if (status < 0 && (httpStatus !== 200 || !isGrpc)) {
        const what = httpStatus === 200 ? 'content that is not gRPC' : `HTTP ${httpStatus}`;
        this.#refuseCode(
          statusOfHttp(httpStatus),
          `${this.connection.peer} responded with ${what}`,
        );
        return false;
      }
      if (encoding === undefined) {
        this.refuse('INTERNAL', 'the response has an unsupported grpc-encoding');
        return false;
      }
      this.encoding = encoding;
      if (contentLength >= 0) this.expectContent(contentLength);
    } else if (!ends) {
      this.refuse('INTERNAL', 'unexpected headers in the middle of the response');
      return false;
    }
    if (ends) {
      this.#status = status;
      this.#details = details;
    }
    return true;
  }

  override piece(chunk: Buffer, from: number, end: number): void {
    if (this.#headSeen) super.piece(chunk, from, end);
    else this.connection.streamError(this.id, 'PROTOCOL_ERROR');
  }

  protected messageReceived(message: Buffer): void {
    try {
      this.listener!.message(message);
    } catch (error) {
      if (isAssertionFailure(error)) throw error;
      this.fail(error as Error);
    }
  }

  protected endReceived(): void {
    if (this.#status === rpcStatus.OK) this.#conclude(null);
    else if (this.#status > 0) this.#conclude(this.#statusError());
    else this.refuse('INTERNAL', 'the response ended without a status');
  }

  #statusError(): RpcError {
    return new RpcError(rpcStatusName(this.#status), this.#details);
  }

  // ---- The end ---------------------------------------------------------------------------------------------------

  fail(error: Error): void {
    this.#conclude(error);
  }

  expire(): void {
    const details = `${this.connection.peer} did not respond in time`;
    this.#conclude(new RpcError('DEADLINE_EXCEEDED', details, { neverBegun: !this.started }));
  }

  protected refuse(status: RpcStatus, details: string): void {
    this.#refuseCode(rpcStatus[status], details);
  }

  #refuseCode(code: number, details: string): void {
    // A failure status from the server is more informative.
    if (this.#status > 0) this.#conclude(this.#statusError());
    else this.#conclude(new RpcError(rpcStatusName(code), details));
  }

  reset(code: number): void {
    const neverBegun = code === errorCode.REFUSED_STREAM;
    const reason = neverBegun ? 'refused the call' : `reset the call (${errorCodeName(code)})`;
    const details = `${this.connection.peer} ${reason}`;
    this.#settle(new RpcError(statusOfReset(code), details, { neverBegun }));
  }

  violated(code: ErrorCodeName): void {
    const details = `${this.connection.peer} violated HTTP/2 in this call (${code})`;
    this.#settle(new RpcError('INTERNAL', details));
  }

  lost(reason: string): void {
    this.#settle(new RpcError('UNAVAILABLE', reason, { neverBegun: !this.started }));
  }

  /** The server sent GOAWAY with a last stream id below that of this call. */
  skipped(): void {
    const details = `${this.connection.peer} is closing the connection and did not start the call`;
    this.#settle(new RpcError('UNAVAILABLE', details, { neverBegun: true }));
  }

  /** Ends the call with a local outcome, and resets the stream if either side is still open. */
  #conclude(failure: Error | null): void {
    if (this.#settled) return;
    if (this.started && !this.over && !(this.remoteEnded && this.localEnded)) {
      this.connection.abandon(this);
    } else {
      this.connection.remove(this);
    }
    this.#settle(failure);
  }

  #settle(failure: Error | null): void {
    if (this.#settled) return;
    this.#settled = true;
    this.#failure = failure;
    this.#signal?.removeEventListener('abort', this.#abort);
    this.#notifyClosed();
  }

  override listen(listener: StreamListener<Buffer>): void {
    super.listen(listener);
    // Like all other events, this one is delivered asynchronously.
    if (this.#settled) queueMicrotask(() => this.#notifyClosed());
  }

  #notifyClosed(): void {
    if (this.#notified || this.listener === null) return;
    this.#notified = true;
    try {
      this.listener.closed(this.#failure);
    } catch (error) {
      // The other calls of the connection must not be affected.
      this.connection.listenerFailed(error);
    }
  }
}

/** gRPC's table of what a reset by the server means. */
function statusOfReset(code: number): RpcStatus {
  switch (code) {
    case errorCode.REFUSED_STREAM:
      return 'UNAVAILABLE';
    case errorCode.CANCEL:
      return 'CANCELLED';
    case errorCode.ENHANCE_YOUR_CALM:
      return 'RESOURCE_EXHAUSTED';
    case errorCode.INADEQUATE_SECURITY:
      return 'PERMISSION_DENIED';
    default:
      return 'INTERNAL';
  }
}
