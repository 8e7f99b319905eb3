import { type CancelSignal, type Page } from '@raftmq/base';

/**
 * Why a caller may have missed a response. `cut off`: the call ended before the response, or the
 * caller canceled it while the response was in flight. In the other cases the response was written,
 * but before the caller confirmed it the connection failed (`broken`) or was closed by the other
 * end (`hung up`): by a caller that is done, or by the operating system of one that crashed.
 */
export type ResponseLoss = 'cut off' | 'broken' | 'hung up';

/** Called at most once when a response may have been lost. Must not throw. */
export type ResponseWatch = (loss: ResponseLoss) => void;

/**
 * Refuses further requests of a connection as soon as their headers are read, and discards their
 * bodies. That happens before their authorization, so create one only for an authorized request.
 */
export interface EarlyRefusal<Request, Response> extends EarlyDecision {
  /** It concerns the calls of this gRPC path, or the remoting requests with the code of this one. */
  readonly like: Request;
  /** They must also have these values in their headers. */
  readonly credentials: Readonly<Record<string, string>>;
  readonly response: Response;
}

/** Decides when an {@link EarlyRefusal} applies. */
export interface EarlyDecision {
  /** Decides about the requests in the bytes of one read. `end` serves them, and all later ones. */
  readonly decide: () => 'refuse' | 'serve' | 'end';
  /** Called after a read in which requests were refused. */
  readonly refused: (count: number) => void;
}

/** The connection of a client, in either protocol. One object for as long as it is open. */
export interface ClientConnection {
  /** `host:port` of the client. */
  readonly peer: string;
  /** The port of this server that the client connected to. */
  readonly localPort: number;
  /** Aborted when the connection has ended. */
  readonly signal: CancelSignal;
  /** Lifts the limits of an unauthenticated connection: a user or a broker has proven itself. */
  authenticated(): void;
  /** Identifies a remoting connection in the whole cluster. */
  readonly id?: string;
  /** Stops reading from the socket, or continues. TCP flow control soon stops the client too. */
  pauseReads(isPaused: boolean): void;
  /**
   * How long the request that is being handled has waited to be read; 0 unless the server has a
   * backlog. In a long backlog, it is at least the expected wait of the connection's newest request.
   * Call it before the handler's first `await`. The first call starts the measurement.
   */
  waitedMs?(): number;
  /** How many other connections of the server have requests that have waited longer to be read. */
  connectionsBehind?(waitedMs: number): number;
  /**
   * Lets the connection's further requests wait while `mustWait` returns true, which the server
   * polls. It replaces an earlier condition. Their wait counts in {@link waitedMs}.
   */
  waitWhile?(mustWait: () => boolean): void;
  /** gRPC only. It replaces an earlier refusal; the response must fit into one frame of 16 KiB. */
  refuseCallsEarly?(refusal: EarlyRefusal<string, Buffer>): void;
  /**
   * gRPC only. Whether the peer has sent something in the last 100 ms, or does so within a second of
   * a PING. Never rejects, and returns a promise only in the second case.
   */
  isPeerAlive?(): true | Promise<boolean>;
  /** Closes the connection once the requests in flight have their responses. */
  drain(): void;
}

/** What a handler knows about its call. */
export interface CallContext {
  /** Absent if the call did not arrive over the network. */
  readonly connection?: ClientConnection | undefined;
  /** Who made the call. Set and read by `@raftmq/auth`. */
  caller?: unknown;
  /** Ends the call with a last message or an error while its handler runs, and aborts `signal`. */
  terminate?(last: Buffer | Error): void;
  /** `/package.Service/Method`. */
  readonly path: string;
  /** First value of a text header, by lower-case name; null when absent. */
  header(name: string): string | null;
  /** All text headers, first values, without those of gRPC itself: to forward a call. */
  headers(): Readonly<Record<string, string>>;
  /** When the caller gives up, in wall-clock milliseconds; null = it set no deadline. */
  readonly deadlineMs: number | null;
  /** When the server read the call's headers, on the clock of `performance.now`. */
  readonly startedAtMs?: number;
  /** `host:port` of the caller. */
  readonly peer: string;
  /** The server enforces mutual TLS and the caller has no node certificate, so it is not a broker. */
  readonly lacksNodeCertificate?: boolean;
  /** The caller's connection uses TLS. */
  readonly isSecure?: boolean;
  /** Aborted when the caller cancels, its deadline passes or its connection breaks. Made at first use. */
  readonly signal: CancelSignal;
  /**
   * Watches the response until the caller confirms it with a PING acknowledgment, which may be long
   * after the call. One watch per call; it fires at once if the response is already lost.
   */
  watchResponse(watch: ResponseWatch): void;
  /** Sends the response headers now instead of with the first message; later calls do nothing. */
  sendInitialMetadata(): void;
}

/** The writing half of a stream. */
export interface StreamWriter<Out> {
  /**
   * Queues one message, in order; drops it if the stream is closed. Takes ownership of a Buffer.
   *
   * @returns false above the high-water mark (backpressure): wait for `drained()` before writing
   */
  write(message: Out): boolean;
  /**
   * Like {@link write}, for one or more whole messages that each have their five-byte gRPC prefix.
   * They count as one queued message. Absent if the writer needs to see each message.
   *
   * @param page the memory of `messages`, which the writer releases after the socket has written them
   */
  writeFramed?(messages: Buffer, page?: Page): boolean;
  /** Resolves when the queue is below the high-water mark again, or the stream is closed. */
  drained(): Promise<void>;
  /** The number of queued messages that the connection has not sent yet. */
  readonly pending: number;
  /** The size of the queued messages. */
  readonly pendingBytes: number;
  readonly closed: boolean;
}

/** What happens on a stream. Calls come one at a time; `closed` is the last and comes exactly once. */
export interface StreamListener<In> {
  message(message: In): void;
  /** The other side will send no more; this side may. */
  ended?(): void;
  /** The call is over. null = it ended with OK. */
  closed(failure: Error | null): void;
}

/** Both halves of a stream; the same on either end of a call. */
export interface RpcStream<In, Out> extends StreamWriter<Out> {
  /** Starts delivery; earlier messages are buffered until then. Call it once. */
  listen(listener: StreamListener<In>): void;
  /** Stops delivery until `resume`. Flow control soon stops the sender too. */
  pause(): void;
  resume(): void;
  /** On a server, ends the call with OK. On a client, half-closes it. Queued messages are sent. */
  end(): void;
  /**
   * On a server, ends the call with the status of `error`. On a client, cancels the call. Queued
   * messages may be lost.
   */
  fail(error: Error): void;
}

/** Memory for the partially received messages of a connection or a method. */
export interface MessageMemory {
  /** A message of more bytes is refused as soon as its prefix is there. */
  readonly messageBytesMax: number;
  /** Up to this size the whole message gets its memory at once; larger ones as their bytes come. */
  readonly wholeBytesMax: number;
  /** @returns false if the budget is exhausted */
  reserve(sizeBytes: number): boolean;
  release(sizeBytes: number): void;
}

/** Decides about a call on an unauthenticated connection from its headers alone. */
export interface CallScreen {
  /** The memory for the call's messages; null = the usual limits. */
  memory(context: CallContext): MessageMemory | null;
  /**
   * Responds to a call whose message does not fit into that memory. May throw the status.
   *
   * @returns the only response; null = fail with RESOURCE_EXHAUSTED
   */
  refusal(context: CallContext): Buffer | null;
}

/**
 * The response of a unary call that is still in progress: a promise, or a cheaper object with one
 * subscriber, which may be called before `then` returns.
 */
export interface PendingResponse {
  then(send: (response: Buffer) => void, fail: (error: unknown) => void): void;
}

/** A method that works on encoded messages. The server takes ownership of returned Buffers. */
export type RawMethod = { readonly screen?: CallScreen | undefined } & MethodHandler;

type MethodHandler =
  | {
      readonly kind: 'unary';
      readonly path: string;
      /** `request` is a view that stays valid. Rejections become the status of the call. */
      readonly handler: (request: Buffer, context: CallContext) => PendingResponse | Buffer;
    }
  | {
      readonly kind: 'server-stream';
      readonly path: string;
      /** The call ends with OK when the promise resolves. */
      readonly handler: (
        request: Buffer,
        writer: StreamWriter<Buffer>,
        context: CallContext,
      ) => Promise<void>;
    }
  | {
      readonly kind: 'bidi';
      readonly path: string;
      /** Has to call `stream.listen`. A throw ends the call; returning does not. */
      readonly handler: (stream: RpcStream<Buffer, Buffer>, context: CallContext) => void;
      /** Replaces the server's size limit and memory budget for the messages of this method. */
      readonly memory?: MessageMemory | undefined;
    };

export type RawMethodOf<Kind extends RawMethod['kind']> = Extract<RawMethod, { kind: Kind }>;

/**
 * The handlers of a service by method name, on decoded messages. The parameter types are not
 * checked against the `.proto` file.
 */
export type ProtoHandlers = Readonly<Record<string, ProtoHandler>>;

export type ProtoHandler =
  | { readonly unary: (request: never, context: CallContext) => Promise<object> | object }
  | {
      readonly serverStream: (
        request: never,
        writer: StreamWriter<object>,
        context: CallContext,
      ) => Promise<void>;
    }
  | { readonly bidi: (stream: RpcStream<never, object>, context: CallContext) => void };
