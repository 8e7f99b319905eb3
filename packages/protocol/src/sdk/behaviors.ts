/*
 * The differences between client SDKs that servers adapt to. No other file checks a client's
 * language or version: add a named behavior here instead.
 */
import { type ClientLanguage } from '../model/language.js';
import { consumeLimits, largeMessageLimits } from '../model/limits.js';
import { type Compression } from '../stored/compressed-body.js';

/** A {@link ClientLanguage}, or the language in a remoting frame. */
interface Client {
  readonly language: string;
}

const only =
  (...languages: ClientLanguage[]) =>
  ({ language }: Client): boolean =>
    languages.includes(language as ClientLanguage);

/** What a kind of client can receive and decompress. */
export interface BodyReader {
  /** The formats that it gets as they are stored. */
  readonly stored: readonly Compression[];
  /** The format for a body that is too large without compression; null if it reads none. */
  readonly large: 'gzip' | 'zlib' | null;
  /** The largest response that it accepts, or the largest that a broker sends. */
  readonly frameBytesMax: number;
  /** Its SDK is unknown, and may accept larger responses. */
  readonly isFrameAssumed?: true;
}

/** The default of gRPC libraries, which some SDKs keep. */
const SMALL_FRAMES = { frameBytesMax: consumeLimits.receiveFrameSizeBytesMax };
const LARGE_FRAMES = { frameBytesMax: largeMessageLimits.frameBytesMax };

/** A gRPC client that decompresses nothing, such as the Rust SDK. */
export const PLAIN_READER: BodyReader = { stored: [], large: null, ...SMALL_FRAMES };
/** Every remoting client reads zlib. */
export const ZLIB_READER: BodyReader = { stored: ['zlib'], large: 'zlib', ...LARGE_FRAMES };
/** The Java remoting client, from release 4.9.4. */
const JAVA_REMOTING_READER: BodyReader = {
  stored: ['zlib', 'lz4', 'zstd'],
  large: 'zlib',
  ...LARGE_FRAMES,
};

/**
 * The format that all releases of an SDK read. It is delivered as stored only if the SDK reports a
 * malformed body for that message alone: some SDKs fail the whole response or ignore the error.
 */
const GRPC_READERS: Readonly<Record<ClientLanguage, BodyReader>> = {
  JAVA: ZLIB_READER,
  GO: { stored: ['gzip'], large: 'gzip', ...LARGE_FRAMES },
  RAFTMQ: { stored: ['gzip'], large: 'gzip', ...LARGE_FRAMES },
  CPP: { stored: [], large: 'zlib', ...LARGE_FRAMES },
  DOTNET: { stored: [], large: 'gzip', ...SMALL_FRAMES },
  NODE_JS: { stored: [], large: 'gzip', ...SMALL_FRAMES },
  PYTHON: { stored: [], large: 'gzip', ...LARGE_FRAMES },
  RUST: PLAIN_READER,
  OTHER: { ...PLAIN_READER, isFrameAssumed: true },
};

/** The behaviors of the gRPC SDKs. */
export const grpcSdk = {
  /** What it can decompress. */
  bodyReader: ({ language }: Client): BodyReader =>
    GRPC_READERS[language as ClientLanguage] ?? GRPC_READERS.OTHER,
  /** Is known to fail a response above 4 MiB. The limit of an unknown SDK is only assumed. */
  failsLargeResponses: only('NODE_JS', 'DOTNET', 'RUST'),
  /** The cheapest body digest that it supports. The SDKs spell a CRC32 differently. */
  bodyDigest: ({ language }: Client) =>
    language === 'JAVA' ? 'CRC32' : language === 'RAFTMQ' ? 'STORED_CRC32' : 'MD5',
  /** Panics on the status codes that are newer than its copy of the protocol. */
  panicsOnNewStatusCodes: only('RUST'),
  /** Joins a broker's addresses into one gRPC target, which must then start with the scheme. */
  needsSchemeInHost: only('NODE_JS'),
  /** Joins them too, and with TLS its gRPC core expects that whole text in the certificate. */
  verifiesJoinedAddresses: only('CPP', 'PYTHON'),
  /**
   * Connects for up to 5 s under a lock that all its calls need, and again after each failure. One
   * broker of its route without a reachable address therefore stalls its calls to all others.
   */
  stallsOnUnreachableBroker: only('GO'),
  /** Tells the application which broker group has stored a message. */
  reportsBrokerGroup: only('RAFTMQ'),
  /** Sends a message group to one broker of its route only, and respects the queues' permissions. */
  pinsMessageGroups: only('JAVA', 'PYTHON', 'NODE_JS'),

  /** Misses Settings that arrive before its last route, so they must be repeated. */
  missesEarlySettings: only('NODE_JS'),
  /** Does not tell the application that its Settings were refused for lack of a permission. */
  hidesRefusedSettings: only('GO', 'JAVA'),
  /** Its push consumer has no call that could report a missing permission after the start. */
  hidesPushConsumerErrors: only('JAVA'),
  /** Fails to start, with the error text, if its Settings are invalid. Other SDKs hang. */
  reportsInvalidSettings: only('JAVA'),

  /** Does not support a list of retry delays. */
  needsExponentialBackoff: only('NODE_JS'),
  /** Appends the retry delays of each Settings to those that it has. */
  appendsBackoffSteps: only('CPP'),
  /**
   * Reads the `seconds` of a backoff as milliseconds. List only releases known to do so: a fixed
   * one would wait 17 minutes instead of 1 s, whereas an unlisted one only retries too fast.
   */
  readsBackoffSecondsAsMs: (client: Client & { readonly clientVersion?: string }): boolean =>
    client.language === 'NODE_JS' && /^1\.0\.[0-8]$/.test(client.clientVersion ?? ''),

  /**
   * Retries a receive with the same attempt id if a response is lost and the queue is still in its
   * assignment, and so gets the same messages. Other SDKs retry only after a timeout, or never.
   */
  retriesLostReceives: only('JAVA', 'CPP', 'PYTHON', 'NODE_JS', 'RAFTMQ'),
  /** Processes a batch sequentially, even if it spans several lite topics. */
  consumesSequentially: only('NODE_JS'),
  /**
   * Responds to transaction checks in an `async void` method that does not catch exceptions, and
   * never sets the transaction source.
   */
  crashesOnEndTransactionError: only('DOTNET'),

  /** How often a push consumer asks for its assignment. No request makes it ask sooner. */
  assignmentIntervalMs: 5_000,
  /** How often it sends a heartbeat. Several SDKs send nothing else after they have reconnected. */
  heartbeatIntervalMs: ({ language }: Client): number => (language === 'RUST' ? 30_000 : 10_000),

  /** Consumes a message on an administrator's request. */
  verifiesMessages: only('RAFTMQ', 'JAVA', 'CPP'),
  /** Returns its stack traces on an administrator's request. */
  printsStacks: only('RAFTMQ', 'JAVA', 'GO'),
} as const;

/** The version codes of RocketMQ releases in remoting frames. */
const V4_0_0 = 212;
const V3_4_9 = 121;
const V4_9_3 = 399;
const V4_9_4 = 401;
const V4_9_8 = 409;
const V5_1_0 = 433;
const V5_1_1 = 435;

interface RemotingRequest extends Client {
  readonly version: number;
  readonly fields: Readonly<Record<string, string | undefined>>;
}

/** The behaviors of the remoting clients. */
export const remotingSdk = {
  /** How often it sends a heartbeat, which is what identifies a new connection. */
  heartbeatIntervalMs: 30_000,
  /** How often it asks for its routes. No error or request makes it ask sooner. */
  routeIntervalMs: 30_000,
  /** How often a consumer divides the queues of its routes, unless its group changes. */
  rebalanceIntervalMs: 20_000,
  /** Sends each route query to the next NameServer. */
  rotatesNameServers: only('GO'),
  /**
   * Is known to respond to the requests of a broker. `ali-ons` responds to none, and calls itself a
   * Java client of release 3.
   */
  respondsToBroker: ({ language, version }: Client & { readonly version: number }): boolean =>
    language === 'GO' || (language === 'JAVA' && version >= V4_0_0),
  /** Takes any response to a send-back for success. Only a timeout makes it keep the message. */
  ignoresSendBackErrors: only('GO'),
  /** RocketMQ ignores the `maxReconsumeTimes` of older clients, and of those that name no version. */
  setsRetryLimit: ({ version }: { readonly version: number }): boolean => version >= V3_4_9,
  /** What it can decompress. */
  bodyReader: ({ language, version }: Client & { readonly version: number }): BodyReader =>
    language === 'JAVA' && version >= V4_9_4 ? JAVA_REMOTING_READER : ZLIB_READER,
  /** Returns a consumer's current subscriptions and its `consumeFromWhere` when the broker asks. */
  reportsRunningInfo: only('JAVA'),
  /**
   * For that response, its lite pull consumer queries the offsets that it lacks, on a thread that
   * also completes its other requests. Asking it during an offset query can block all such threads.
   */
  queriesOffsetsWhenAsked: ({ version }: { readonly version: number }): boolean =>
    version >= V5_1_1,
  /**
   * In POP mode, its push consumer acknowledges a delivery above its retry limit without calling the
   * listener. The Rust client is a port of the Java client, but does not report its limit.
   */
  discardsAboveRetryLimit: only('JAVA', 'RUST'),
  /**
   * At the retry limit 0, it can throw while it reports a failure in POP mode. It then counts the rest
   * of the listener's batch as in flight forever, and stops polling.
   */
  stallsAfterFailedBatch: only('JAVA'),
  /** The constants of those push consumers in POP mode. */
  pop: {
    /** The `pollTime` of all its requests. */
    pollingMs: 15_000,
    /** Its limit if `maxReconsumeTimes` is -1, the default. */
    defaultRetriesMax: 16,
    /** It acknowledges a failed message that is at its limit, and was born longer ago than this. */
    givesUpAtAgeMs: 4 * 3_600_000,
  },
  /**
   * Whether a commit is from `resetOffsetByQueueId` (`mqadmin resetOffsetByTime -q`), which sends a
   * reset to the same offset next. Every other commit of these releases names its broker group.
   */
  resetsAfterCommit: ({ language, version, fields }: RemotingRequest): boolean =>
    language === 'JAVA' && version >= V5_1_0 && fields['bname'] === undefined,
  /** Its response to a transaction check names the broker group, so any broker can forward it. */
  namesCheckedBrokerGroup: ({
    language,
    version,
  }: Client & { readonly version: number }): boolean =>
    language === 'JAVA' && (version === V4_9_8 || version >= V5_1_0),
  /** Leaves the field `_UNIQUE_KEY_QUERY` out of the signature. */
  leavesQueryFlagUnsigned: (version: number): boolean => version <= V4_9_3,
} as const;
