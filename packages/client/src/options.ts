import { type Logger, silentLogger } from '@raftmq/base';
import { type ClientTls } from '@raftmq/rpc';

/** The options that all clients share. */
export interface ClientOptions {
  /** Broker or proxy addresses, as `host:port;host:port`. One reachable address is enough. */
  readonly endpoints: string;
  /** Timeout of one request in milliseconds, excluding long polling. Default: 3000. */
  readonly requestTimeoutMs?: number;
  /** TLS options; `{}` verifies servers with the CAs of Node.js. Default: null, for plaintext. */
  readonly tls?: ClientTls | null;
  /** A namespace that the server prefixes to topic and group names. Default: none. */
  readonly namespace?: string;
  /** The keys that sign every request. Default: requests are not signed. */
  readonly credentials?: ClientCredentials | null;
  /** Receives warnings about background work. Default: nothing is logged. */
  readonly logger?: Logger;
}

/** The keys of an access control account. */
export interface ClientCredentials {
  /** The account name, which is sent with every request. */
  readonly accessKey: string;
  /** The signing key, which is never sent. */
  readonly secretKey: string;
}

/** {@link ClientOptions} with all defaults filled in. */
export type CompiledClientOptions = Required<ClientOptions>;

export function compileClientOptions(options: ClientOptions): CompiledClientOptions {
  return {
    endpoints: options.endpoints,
    requestTimeoutMs: options.requestTimeoutMs ?? 3_000,
    tls: options.tls ?? null,
    namespace: options.namespace ?? '',
    credentials: options.credentials ?? null,
    logger: options.logger ?? silentLogger,
  };
}

/** Intervals and limits that are the same for all clients. */
export const clientLimits = {
  heartbeatMs: 10_000,
  routeRefreshMs: 30_000,
  settingsSyncMs: 300_000,
  telemetryReopenMs: 1_000,
  /** How long `start` waits for the server's settings before it continues with defaults. */
  settingsWaitMs: 3_000,
  /** A failed address is tried last for this long, or until it responds to a heartbeat. */
  isolationMs: 10_000,
  /** Maximum number of connections per client. */
  channelsMax: 512,
  /** Maximum number of cached topic routes per client. */
  maxTopics: 10_000,
} as const;
