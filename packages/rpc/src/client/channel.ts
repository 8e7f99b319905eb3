/*
 * The gRPC client. A channel keeps one HTTP/2 connection to one server, reconnects with exponential
 * backoff, and enforces deadlines and keepalives.
 *
 * A channel never retries a call: `RpcError.neverBegun` tells the caller whether a retry is safe.
 * Producers, consumers, brokers (forwarding, registration) and NameServer clients use it.
 */

import { connect as connectPlain, type OnReadOpts, type Socket } from 'node:net';
import { errorText, MqError, parseHostPort, type CancelSignal } from '@raftmq/base';
import { ResponseStream } from './response-stream.js';
import { type RpcStream, type StreamListener } from '../call.js';
import { channelHost } from './channel-host.js';
import { type ClientCall } from './client-call.js';
import { ClientConnection } from './client-connection.js';
import { type ConnectionLimits } from '../http2/frames/limits.js';
import { WINDOW_BYTES_MAX } from '../http2/frames/protocol.js';
import { checkHeaders, type RequestHeaders } from './request-encoder.js';
import { dialerOf, type ClientTls, type TlsDialer } from '../tls/client-tls.js';
import { loadService, type ProtoMethod } from '../load.js';
import { CodecStream } from '../proto-method.js';
import { RpcError } from '../status.js';

export interface RpcChannelOptions {
  /** `host:port`; IPv6 in brackets. */
  readonly address: string;
  /** null = plaintext. */
  readonly tls: ClientTls | TlsDialer | null;
  /**
   * Sends a keepalive PING after this much silence (default 60 s), and closes the connection if the
   * PING is not acknowledged within `keepaliveTimeoutMs` (default 20 s).
   */
  readonly keepaliveMs?: number;
  readonly keepaliveTimeoutMs?: number;
  /** The reconnect backoff. By default it starts at 100 ms and grows to 5 s. */
  readonly reconnectMinMs?: number;
  readonly reconnectMaxMs?: number;
  /** Returns the final headers of every call, for example with a signature. */
  readonly sign?: CallSigner | undefined;
}

/**
 * @param request null for a stream of requests
 * @returns the headers to send
 */
export type CallSigner = (
  path: string,
  headers: RequestHeaders,
  request: Buffer | null,
) => RequestHeaders;

export interface CallSettings {
  /** Wall-clock time at which the call fails with DEADLINE_EXCEEDED; null = never. */
  readonly deadlineMs: number | null;
  /** Text headers, lower-case names. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Cancels the call. */
  readonly signal?: CancelSignal;
}

const NEVER_BEGUN = { neverBegun: true };
const NO_HEADERS: RequestHeaders = Object.freeze({});
/** The flow-control window of one call: response bytes that may be in flight unread. */
const STREAM_WINDOW_BYTES = 4 * 1024 * 1024;
/** How long a server may take to accept a connection and send its SETTINGS. */
const OPENING_MS = 20_000;
const RECONNECT_GROWTH = 1.6;
/** Varies the backoff by up to this fraction, so that clients do not all reconnect at once. */
const RECONNECT_JITTER = 0.2;

/**
 * A connection to one server, opened by the first call and reopened after a failure. Calls wait
 * while it connects; after a failed attempt they fail at once until the backoff has passed. Calls
 * fail with {@link RpcError}. Messages of any size are accepted. The owner closes the channel.
 */
export class RpcChannel {
  readonly address: string;
  readonly #tls: TlsDialer | null;
  readonly #limits: ConnectionLimits;
  readonly #reconnectMinMs: number;
  readonly #reconnectMaxMs: number;
  readonly #sign: CallSigner | undefined;
  /** The connection for new calls. A connection that received GOAWAY closes by itself. */
  #connection: ClientConnection | null = null;
  /** The pause after the next failed attempt. */
  #pauseMs: number;
  #nextAttemptMs = 0;
  #lastFailure = '';
  #closed = false;

  constructor(options: RpcChannelOptions) {
    this.address = options.address;
    this.#sign = options.sign;
    this.#tls = dialerOf(options.tls);
    this.#reconnectMinMs = options.reconnectMinMs ?? 100;
    this.#reconnectMaxMs = options.reconnectMaxMs ?? 5_000;
    this.#pauseMs = this.#reconnectMinMs;
    this.#limits = {
      messageBytesMax: Infinity,
      // Flow control is per call, so that an unread call does not block the others.
      connectionWindowBytes: WINDOW_BYTES_MAX,
      streamWindowBytes: STREAM_WINDOW_BYTES,
      streamsMax: 0,
      keepaliveMs: options.keepaliveMs ?? 60_000,
      keepaliveTimeoutMs: options.keepaliveTimeoutMs ?? 20_000,
      idleMs: Infinity,
      openingMs: OPENING_MS,
      partialBytesMax: Infinity,
      pendingBytesMax: Infinity,
      callMsMax: Infinity,
      lightFramesMax: Infinity,
    };
  }

  /** A unary call on encoded messages. The response is a view that stays valid. */
  unary(path: string, request: Buffer, settings: CallSettings): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const call = this.#begin(path, request, settings, new UnaryResponse(path, resolve, reject));
      call.write(request);
      call.end();
    });
  }

  /** A server-streaming call. Leaving the loop early cancels the call. */
  serverStream(path: string, request: Buffer, settings: CallSettings): AsyncIterable<Buffer> {
    const responses = new ResponseStream();
    const call = this.#begin(path, request, settings, responses);
    responses.attach(call);
    call.write(request);
    call.end();
    return responses;
  }

  /** Like {@link serverStream}, but collects all responses. */
  allResponses(path: string, request: Buffer, settings: CallSettings): Promise<Buffer[]> {
    return new Promise((resolve, reject) => {
      const responses: Buffer[] = [];
      const call = this.#begin(path, request, settings, {
        message: (response) => void responses.push(response),
        closed: (failure) => (failure === null ? resolve(responses) : reject(failure)),
      });
      call.write(request);
      call.end();
    });
  }

  /** Messages in both directions. */
  bidi(path: string, settings: CallSettings): RpcStream<Buffer, Buffer> {
    try {
      return this.#begin(path, null, settings, null);
    } catch (error) {
      return new FailedStream(error as Error);
    }
  }

  /**
   * The methods of a service by name, on decoded messages.
   * @param serviceName in full, such as `raftmq.namesrv.v1.NameServer`
   */
  service(serviceName: string): RpcService {
    return new RpcService(this, serviceName, loadService(serviceName));
  }

  /** No more calls begin; the connection closes when those in progress have ended. */
  close(): void {
    this.#closed = true;
    this.#connection?.leave();
    this.#connection = null;
  }

  #begin(
    path: string,
    request: Buffer | null,
    { deadlineMs, headers: given = NO_HEADERS, signal }: CallSettings,
    listener: StreamListener<Buffer> | null,
  ): ClientCall {
    const headers = this.#sign?.(path, given, request) ?? given;
    checkHeaders(path, headers);
    const deadlineAtMs =
      deadlineMs === null ? Infinity : performance.now() + (deadlineMs - Date.now());
    const call = this.#usable().begin(path, headers, deadlineAtMs, listener);
    if (signal !== undefined) call.follow(signal);
    return call;
  }

  /**
   * @throws RpcError UNAVAILABLE during the reconnect backoff; CANCELLED if the channel is closed
   */
  #usable(): ClientConnection {
    if (this.#connection?.usable === true) return this.#connection;
    if (this.#closed) throw new RpcError('CANCELLED', 'the channel is closed', NEVER_BEGUN);
    const nowMs = performance.now();
    if (nowMs < this.#nextAttemptMs) {
      throw new RpcError('UNAVAILABLE', this.#lastFailure, NEVER_BEGUN);
    }
    try {
      this.#connection = this.#connect(nowMs);
    } catch (error) {
      // The address or a TLS file is invalid.
      const details = `cannot connect to ${this.address}: ${errorText(error)}`;
      throw new RpcError('UNAVAILABLE', details, { ...NEVER_BEGUN, cause: error });
    }
    return this.#connection;
  }

  #connect(nowMs: number): ClientConnection {
    const buffer = channelHost.readBuffer;
    const onread: OnReadOpts = {
      buffer,
      callback: (sizeBytes) => {
        connection.received(buffer.subarray(0, sizeBytes));
        return true;
      },
    };
    const socket = this.#dial(onread);
    const connection: ClientConnection = new ClientConnection(
      socket,
      { address: this.address, scheme: this.#tls === null ? 'http' : 'https' },
      channelHost,
      this.#limits,
      nowMs,
      (reason) => this.#failed(connection, reason),
    );
    channelHost.joined(connection, nowMs);
    return connection;
  }

  #dial(onread: OnReadOpts): Socket {
    const { host, port } = parseHostPort(this.address, {
      allowPortZero: true,
      allowUnbracketedIpv6: true,
    });
    const target = { host, port, noDelay: true, onread };
    if (this.#tls === null) return connectPlain(target);
    return this.#tls.dial({ ...target, ALPNProtocols: ['h2'] });
  }

  /** Handles a lost connection. Only a failed connection attempt starts the backoff. */
  #failed(connection: ClientConnection, reason: string): void {
    if (connection.opened) {
      this.#pauseMs = this.#reconnectMinMs;
      return;
    }
    this.#lastFailure = reason;
    const jitter = 1 + RECONNECT_JITTER * (2 * Math.random() - 1);
    this.#nextAttemptMs = performance.now() + this.#pauseMs * jitter;
    this.#pauseMs = Math.min(this.#reconnectMaxMs, this.#pauseMs * RECONNECT_GROWTH);
  }
}

/** A call that could not begin. */
class FailedStream implements RpcStream<Buffer, Buffer> {
  readonly pending = 0;
  readonly pendingBytes = 0;
  readonly closed = true;
  readonly #failure: Error;

  constructor(failure: Error) {
    this.#failure = failure;
  }

  listen(listener: StreamListener<Buffer>): void {
    // As for all other failures, the listener is called asynchronously.
    queueMicrotask(() => listener.closed(this.#failure));
  }

  write(): boolean {
    return false;
  }

  drained(): Promise<void> {
    return Promise.resolve();
  }

  pause(): void {
    // Nothing comes.
  }

  resume(): void {
    // Nothing waits.
  }

  end(): void {
    // It is over.
  }

  fail(): void {
    // It is over.
  }
}

/** Receives the single response of a unary call. */
class UnaryResponse implements StreamListener<Buffer> {
  readonly #path: string;
  readonly #resolve: (response: Buffer) => void;
  readonly #reject: (error: Error) => void;
  #response: Buffer | null = null;

  constructor(path: string, resolve: (response: Buffer) => void, reject: (error: Error) => void) {
    this.#path = path;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  message(message: Buffer): void {
    if (this.#response !== null) {
      throw new RpcError('INTERNAL', `${this.#path} returned more than one response`);
    }
    this.#response = message;
  }

  closed(failure: Error | null): void {
    if (failure !== null) this.#reject(failure);
    else if (this.#response !== null) this.#resolve(this.#response);
    else this.#reject(new RpcError('INTERNAL', `${this.#path} ended without a response`));
  }
}

/** The client stub of a service, on decoded messages. The message types are not checked. */
export class RpcService {
  readonly #channel: RpcChannel;
  readonly #name: string;
  readonly #methods: ReadonlyMap<string, ProtoMethod>;

  constructor(channel: RpcChannel, name: string, methods: ReadonlyMap<string, ProtoMethod>) {
    this.#channel = channel;
    this.#name = name;
    this.#methods = methods;
  }

  /**
   * @param decode replaces the synchronous decoding of the response
   * @throws RpcError with the status of the call
   */
  async unary<Response extends object>(
    method: string,
    request: object,
    settings: CallSettings,
    decode?: (codec: ProtoMethod['response'], bytes: Buffer) => Promise<object>,
  ): Promise<Response> {
    const { path, request: out, response } = this.#method(method);
    const bytes = await this.#channel.unary(path, out.encode(request), settings);
    return (
      decode === undefined ? response.decode(bytes) : await decode(response, bytes)
    ) as Response;
  }

  async *serverStream<Response extends object>(
    method: string,
    request: object,
    settings: CallSettings,
  ): AsyncGenerator<Response, void, void> {
    const { path, request: out, response } = this.#method(method);
    for await (const bytes of this.#channel.serverStream(path, out.encode(request), settings)) {
      yield response.decode(bytes) as Response;
    }
  }

  bidi<In extends object, Out extends object>(
    method: string,
    settings: CallSettings,
  ): RpcStream<In, Out> {
    const { path, request, response } = this.#method(method);
    return new CodecStream<In, Out>(
      this.#channel.bidi(path, settings),
      response as never,
      request as never,
    );
  }

  #method(name: string): ProtoMethod {
    const method = this.#methods.get(name);
    if (method === undefined)
      throw new MqError('CONFIG_INVALID', `${this.#name} has no method ${name}`);
    return method;
  }
}
