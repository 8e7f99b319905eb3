/*
 * How RaftMQ treats the keys of RocketMQ's configuration files. The broker and the NameServer each
 * have a table of these rules; this file has the keys that both of them read.
 */

/** What happens to one of RocketMQ's keys. */
export type KeyRule =
  | {
      /** The key sets a setting of RaftMQ. */
      readonly kind: 'setting';
      readonly setting: string;
      /** The setting's value for a value of 1, if the units differ. */
      readonly scale?: number;
    }
  | {
      /** The start scripts combine the key with other keys. `effect` documents how. */
      readonly kind: 'combined';
      readonly effect: string;
    }
  | { readonly kind: 'unneeded'; readonly reason: string }
  | {
      /** Not needed with a value that describes what RaftMQ does, and refused with any other. */
      readonly kind: 'fixed';
      /** A regular expression for the whole value. Empty = the key must not have a value. */
      readonly accepts: string;
      readonly remedy: string;
    };

export type KeyRules = ReadonlyMap<string, KeyRule>;
type Rows = [key: string, rule: KeyRule][];

const rows = (keys: string, rule: KeyRule): Rows =>
  keys
    .trim()
    .split(/\s+/)
    .map((key) => [key, rule]);

/** Builds the rows of a table. `keys` are separated by white space. */
export const keyRows = {
  setting: (keys: string, setting: string, scale?: number): Rows =>
    rows(keys, { kind: 'setting', setting, ...(scale === undefined ? {} : { scale }) }),
  combined: (keys: string, effect: string): Rows => rows(keys, { kind: 'combined', effect }),
  unneeded: (reason: string, keys: string): Rows => rows(keys, { kind: 'unneeded', reason }),
  fixed: (accepts: string, remedy: string, keys: string): Rows =>
    rows(keys, { kind: 'fixed', accepts, remedy }),
};

/** Whether a key of kind `fixed` may have this value. */
export const acceptsValue = ({ accepts }: { readonly accepts: string }, value: string): boolean =>
  new RegExp(`^(?:${accepts})$`, 'i').test(value);

/** Converts the value of a key to the text of its setting. A value that is no number stays. */
export const scaledValue = ({ scale }: { readonly scale?: number }, value: string): string =>
  scale !== undefined && /^\d+$/.test(value) ? String(Number(value) * scale) : value;

const { setting, unneeded, fixed } = keyRows;

/** The keys of NettyServerConfig and NettyClientConfig, and the TLS system properties. */
export const NETWORK_KEYS: Readonly<Rows> = [
  ...setting('bindAddress', 'host'),
  ...setting('tls.server.mode', 'tlsMode'),
  ...setting('tls.server.certPath', 'tlsCertFile'),
  ...setting('tls.server.keyPath', 'tlsKeyFile'),
  ...setting('tls.server.trustCertPath', 'tlsClientCaFile'),
  ...setting('tls.client.trustCertPath', 'tlsClusterCaFile'),
  ...setting('useTLS tls.enable', 'tlsOutgoing'),
  ...keyRows.combined(
    'tls.server.need.client.auth',
    'Sets `tlsClientAuth`; `require` becomes `required`.',
  ),
  ...keyRows.combined('tls.config.file', 'Reads further `tls.*` keys from this file.'),
  ...unneeded(
    'a node uses tlsCertFile for incoming and outgoing connections, and tlsClientAuth and tlsClusterCaFile decide what it verifies',
    `tls.test.mode.enable tls.server.authClient tls.client.authServer tls.client.certPath
     tls.client.keyPath`,
  ),
  ...fixed(
    '',
    'RaftMQ reads unencrypted keys only; decrypt the key with "openssl pkey"',
    'tls.server.keyPassword tls.client.keyPassword',
  ),
  ...fixed('\\{\\}', 'RaftMQ does not connect through SOCKS proxies', 'socksProxyConfig'),
  ...unneeded(
    'RaftMQ does not use Netty',
    `serverWorkerThreads serverCallbackExecutorThreads serverSelectorThreads
     serverOnewaySemaphoreValue serverAsyncSemaphoreValue serverChannelMaxIdleTimeSeconds
     serverSocketSndBufSize serverSocketRcvBufSize writeBufferHighWaterMark writeBufferLowWaterMark
     serverSocketBacklog serverNettyWorkerGroupEnable serverPooledByteBufAllocatorEnable
     useEpollNativeSelector clientWorkerThreads clientCallbackExecutorThreads
     clientOnewaySemaphoreValue clientAsyncSemaphoreValue connectTimeoutMillis
     channelNotActiveInterval isScanAvailableNameSrv scanAvailableNameSrv
     clientChannelMaxIdleTimeSeconds clientSocketSndBufSize clientSocketRcvBufSize
     clientPooledByteBufAllocatorEnable clientCloseSocketIfTimeout disableCallbackExecutor
     disableNettyWorkerGroup maxReconnectIntervalTimeSeconds enableReconnectForGoAway`,
  ),
  ...unneeded('RaftMQ always shuts down gracefully', 'enableShutdownGracefully'),
  ...unneeded(
    'RaftMQ reads no files from an installation directory, and never rewrites its configuration',
    'rocketmqHome configBlackList',
  ),
];
