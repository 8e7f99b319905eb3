/** Limits of a connection; what is the same for both ends. */
export interface ConnectionLimits {
  /** A larger message, before or after decompression, fails with RESOURCE_EXHAUSTED. */
  readonly messageBytesMax: number;
  /** The flow-control window of the connection; at least 65,535. */
  readonly connectionWindowBytes: number;
  /** The same for one call. */
  readonly streamWindowBytes: number;
  /** Calls that the peer may have open. */
  readonly streamsMax: number;
  /** The silence before a keepalive PING, and how long its acknowledgment may take. */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  /** A connection without a call for this long is closed with GOAWAY; Infinity = never. */
  readonly idleMs: number;
  /** The peer has to send its first frame within this time. */
  readonly openingMs: number;
  /** The longest duration of a call with a single request; Infinity = no limit. */
  readonly callMsMax: number;
  /** Memory for partially received messages, per connection. */
  readonly partialBytesMax: number;
  /** The burst limit for small frames (see {@link LIGHT_FRAMES_MAX}); Infinity on a client. */
  readonly lightFramesMax: number;
  /** When more response bytes than this are unread, further calls of the peer fail. */
  readonly pendingBytesMax: number;
}

/* Fixed limits, which are not configurable. */

/** The largest frame payload from the peer. DATA is not buffered, so a high limit costs nothing. */
export const FRAME_BYTES_MAX = 256 * 1024;
/** Size of the header fields of one call, as HPACK counts: what gRPC allows by default elsewhere. */
export const HEADER_LIST_BYTES_MAX = 16 * 1024;
/** Encoded header fields of one call, and the frames that they come in. */
export const HEADER_BLOCK_BYTES_MAX = 32 * 1024;
export const CONTINUATIONS_MAX = 16;
export const HEADER_TABLE_BYTES = 4096;
/**
 * The rate limit (burst, and per second) for frames that cause work but carry no data: PING,
 * SETTINGS and empty DATA. Clients that estimate bandwidth send a PING for each response, so every
 * response refills this bucket.
 */
export const IDLE_FRAMES_MAX = 1_000;
export const IDLE_FRAMES_PER_SECOND = 20;
/**
 * The rate limit for small frames: WINDOW_UPDATE, PRIORITY, acknowledgments and short DATA. It has
 * a burst, a rate per second, and a credit for each time that a call sends something, because the
 * client may react with such frames.
 */
export const LIGHT_FRAMES_MAX = 20_000;
export const LIGHT_FRAMES_PER_SECOND = 1_000;
export const LIGHT_FRAMES_PER_TURN = 32;
export const LIGHT_DATA_BYTES = 64;
/**
 * The rate limit for stream resets by either end, against the rapid reset attack. A client may
 * cancel all its calls at once, but not continuously.
 */
export const RESETS_MAX = 10_000;
export const RESETS_PER_SECOND = 200;
/** How many reset streams are remembered, so that frames in flight for them can be ignored. */
export const RECENT_RESETS_MAX = 256;
/** Bytes that may be queued in a socket. Beyond it, responses wait in their calls. */
export const SOCKET_BYTES_MAX = 1024 * 1024;
/** Bytes of one flush, and of one call in it. */
export const FLUSH_BYTES_MAX = 1024 * 1024;
export const CALL_QUANTUM_BYTES = 128 * 1024;
/** Control frames and short refusals that may wait for a peer which does not read. */
export const CONTROL_BYTES_MAX = 4 * 1024 * 1024;
/** What a client may leave unread while all clients together leave too much. */
export const FAIR_PENDING_BYTES = 1024 * 1024;
/** The high-water marks of a stream, above which `write` returns false. */
export const STREAM_MESSAGES_HIGH = 256;
export const STREAM_BYTES_HIGH = 256 * 1024;
/** How long a peer may take to acknowledge the PING after GOAWAY, and to close its socket. */
export const DRAIN_PING_MS = 1_000;
export const LINGER_MS = 1_000;

/** Counters of connections; read at scrape. */
export class ConnectionProbe {
  /** Connections closed for a protocol violation, and for exceeding a rate limit. */
  protocolErrors = 0;
  floods = 0;
  /** Calls reset because the peer broke the protocol in them alone. */
  malformedCalls = 0;
  /** Calls refused for too many streams, unread responses, and partially received requests. */
  refusedCalls = 0;
  refusedSlowReader = 0;
  refusedMemory = 0;
  /** Calls that the peer canceled. */
  resetsReceived = 0;
  deadlinesPassed = 0;
  keepaliveTimeouts = 0;
  idleClosed = 0;
}
