/*
 * The RPC server: gRPC and the remoting protocol on one port, with or without TLS.
 *
 * `Listener` accepts connections and detects their protocol, `ServerConnection` and `ServerCall`
 * implement gRPC over HTTP/2, and `CallRunner` runs the handlers. `RpcServerLimits` bounds the
 * connections, calls and memory that clients can hold. Closing is graceful (GOAWAY). Brokers and
 * NameServers use it through `GuardedServer` in `@raftmq/auth`.
 */

import { type Socket } from 'node:net';
import { type TLSSocket } from 'node:tls';
import {
  systemClock,
  type Clock,
  type Logger,
  type MqError,
  type ProbedMetric,
  counter,
  gauge,
  samplesBy,
  systemScheduler,
  type WorkClass,
} from '@raftmq/base';
import { AddressShares, type ShareWatcher } from '../address-shares.js';
import { type ProtoHandlers, type RawMethod } from '../call.js';
import { CallRunner, type RpcServerProbe } from './call-runner.js';
import { type TlsSource } from '../certificate.js';
import { type ConnectionResets } from './connection-resets.js';
import { Connections } from './connections.js';
import { Listener, type ListenerProbe } from './listener.js';
import { connectionsWithinFileLimit } from './open-files.js';
import { type ConnectionProbe, LIGHT_FRAMES_MAX } from '../http2/frames/limits.js';
import { protoMethods } from '../proto-method.js';
import { ReadAhead } from '../read-ahead.js';
import { type RpcStatus } from '../status.js';
import { NodeTls } from '../tls/node-tls.js';
import { readSecured, type ByteReceiver } from './socket-reader.js';
import { RefusedConnections } from './refused-connections.js';
import { UnauthenticatedConnections } from '../remoting/unauthenticated.js';
import { type RemotingHandler } from '../remoting/connection.js';
import { RemotingConnections } from '../remoting/connections.js';

export interface RpcServerOptions {
  /** Address to listen on; '0.0.0.0' or '::' for all. */
  readonly host: string;
  /** 0 = any free port; see `RpcServer.port`. */
  readonly port: number;
  /** null = plaintext only. A `TlsSource` means the default settings. The server closes it. */
  readonly tls: NodeTls | TlsSource | null;
  readonly logger: Logger;
  /** Status of a call whose handler threw an MqError. Default: {@link defaultErrorStatus}. */
  readonly errorStatus?: (error: MqError) => RpcStatus;
  /**
   * Sentences that direct a client on the wrong port to the right one. They are sent as the status
   * of a call to an unknown service, or as an HTTP/1 or remoting response. Without a hint, clients
   * of other protocols are disconnected without a response.
   */
  readonly hint?: () => string;
  /** Handles remoting requests on the same port. Without it, remoting clients get the hint. */
  readonly remoting?: RemotingHandler;
  /** The IP addresses and CIDR ranges whose PROXY protocol headers count. Default: none. */
  readonly trustedProxies?: readonly string[];
  readonly onShareReached?: ShareWatcher;
  /** How many bytes of requests the handlers can serve in time. Limits reading ahead, to 2 MiB or more. */
  readonly timelyBytes?: () => number;
  /** The class of work of a gRPC method's path, or of a remoting request code. Default: `clients`. */
  readonly workClassOf?: (request: string | number) => WorkClass;
  readonly clock?: Clock;
  readonly limits?: Partial<RpcServerLimits>;
}

export interface RpcServerLimits {
  /** A larger request, before or after decompression, fails with RESOURCE_EXHAUSTED. */
  readonly receiveBytesMax: number;
  /** Open connections in all; more are closed at once. */
  readonly maxConnections: number;
  readonly connectionsPerAddressMax: number;
  /** Concurrent calls on one connection; the client queues further calls. */
  readonly callsPerConnectionMax: number;
  /**
   * Concurrent gRPC calls of all connections on which no user or broker has authenticated. Beyond
   * it, such a connection has two calls, and further ones are refused with REFUSED_STREAM.
   */
  readonly anonymousCallsMax: number;
  /** The longest duration of a call with a single request, even if it has no deadline. */
  readonly callMsMax: number;
  /** A connection without a call for this long is closed with GOAWAY. */
  readonly idleMs: number;
  /** Restricts connections until they are authenticated, and closes them after this time. */
  readonly unauthenticatedMs?: number | undefined;
  /** A new connection has to send its first bytes within this time. */
  readonly peekTimeoutMs: number;
  /**
   * Sends a keepalive PING after this much silence, and closes the connection if nothing arrives
   * within `keepaliveTimeoutMs`. By default a vanished client is noticed within 30 s. Clients with
   * a Telemetry stream send something every 10 s anyway.
   */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  /** The flow-control window of one connection: request bytes that may be in flight unread. */
  readonly connectionWindowBytes: number;
  /** The same for one call. */
  readonly streamWindowBytes: number;
  /** Memory for partially received requests, in total and per connection. Beyond it, calls fail. */
  readonly partialBytesMax: number;
  readonly partialBytesPerConnectionMax: number;
  /** The part of that memory for one IP address. Default: all. */
  readonly partialBytesPerAddressMax?: number;
  /** A larger gRPC request counts as partially received until its stream ends. */
  readonly uncountedBytesMax: number;
  /** Memory for requests that wait to be handled; see `ClientConnection.waitedMs`. */
  readonly readAheadBytesMax: number;
  /** A larger remoting frame closes its connection. Default: the protocol's limit of 16 MiB. */
  readonly frameBytesMax?: number;
  /**
   * Memory for unread responses, in total and per connection. Beyond it, a slow reader's calls
   * fail.
   */
  readonly pendingBytesMax: number;
  readonly pendingBytesPerConnectionMax: number;
}

export const rpcServerLimits: RpcServerLimits = {
  receiveBytesMax: 130 * 1024 * 1024,
  maxConnections: 10_000,
  connectionsPerAddressMax: 5_000,
  callsPerConnectionMax: 16_384,
  anonymousCallsMax: Infinity,
  callMsMax: 300_000,
  idleMs: 120_000,
  peekTimeoutMs: 10_000,
  keepaliveMs: 12_000,
  keepaliveTimeoutMs: 10_000,
  connectionWindowBytes: 8 * 1024 * 1024,
  streamWindowBytes: 1024 * 1024,
  partialBytesMax: 1024 * 1024 * 1024,
  partialBytesPerConnectionMax: 256 * 1024 * 1024,
  uncountedBytesMax: 64 * 1024,
  readAheadBytesMax: 64 * 1024 * 1024,
  pendingBytesMax: 512 * 1024 * 1024,
  pendingBytesPerConnectionMax: 64 * 1024 * 1024,
};

/**
 * A gRPC server for TLS and plaintext clients on one port. Register all methods, then start it.
 * Handlers receive Buffers or decoded messages, and a {@link CallContext}.
 */
export class RpcServer {
  readonly probe: RpcServerProbe;
  readonly connectionProbe: ConnectionProbe;
  /** The configured limit, or less if the limit on open files requires it. */
  readonly maxConnections: number;
  readonly #runner: CallRunner;
  readonly #connections: Connections;
  readonly #remoting: RemotingConnections | null;
  readonly #tls: NodeTls | null;
  readonly #refused: RefusedConnections;
  readonly #readAhead: ReadAhead;
  readonly #listener: Listener;
  readonly #unauthenticated: UnauthenticatedConnections | null;
  #closing: Promise<void> | null = null;

  constructor(options: RpcServerOptions) {
    const {
      logger,
      errorStatus,
      hint,
      clock = systemClock,
      workClassOf = () => 'clients',
    } = options;
    const limits = { ...rpcServerLimits, ...options.limits };
    this.#runner = new CallRunner({ logger, errorStatus, hint, workClassOf });
    this.probe = this.#runner.probe;
    const connectionLimits = {
      ...limits,
      messageBytesMax: limits.receiveBytesMax,
      streamsMax: limits.callsPerConnectionMax,
      openingMs: limits.peekTimeoutMs,
      partialBytesMax: limits.partialBytesPerConnectionMax,
      pendingBytesMax: limits.pendingBytesPerConnectionMax,
      lightFramesMax: LIGHT_FRAMES_MAX,
    };
    this.#connections = new Connections(this.#runner, connectionLimits, limits, logger);
    if (limits.partialBytesPerAddressMax !== undefined)
      this.#connections.partialMemory.shares = new AddressShares(
        limits.partialBytesPerAddressMax,
        (address, held) =>
          options.onShareReached?.('request_bytes', address, held, limits.partialBytesMax),
      );
    this.#refused = new RefusedConnections(connectionLimits, logger);
    this.#readAhead = new ReadAhead(limits.readAheadBytesMax, options.timelyBytes);
    this.connectionProbe = this.#connections.probe;
    const { remoting: handler } = options;
    const remoting =
      handler === undefined
        ? null
        : new RemotingConnections(
            (request, connection) => {
              systemScheduler.enter(workClassOf(request.code));
              return handler(request, connection);
            },
            limits,
            this.#connections.partialMemory,
            logger,
          );
    this.#remoting = remoting;
    const { tls } = options;
    this.#tls =
      tls === null || tls instanceof NodeTls ? tls : new NodeTls({ fallback: tls, logger, clock });
    const { unauthenticatedMs } = limits;
    const unauthenticated =
      unauthenticatedMs === undefined ? null : new UnauthenticatedConnections(unauthenticatedMs);
    this.#unauthenticated = this.#connections.unauthenticated = unauthenticated;
    if (remoting !== null) remoting.unauthenticated = unauthenticated;
    this.maxConnections = connectionsWithinFileLimit(limits.maxConnections, logger);
    this.#listener = new Listener({
      unauthenticated,
      host: options.host,
      port: options.port,
      maxConnections: this.maxConnections,
      // The share shrinks with the limit, or one address could take every connection.
      connectionsPerAddressMax: Math.ceil(
        (limits.connectionsPerAddressMax * this.maxConnections) / limits.maxConnections,
      ),
      onShareReached: options.onShareReached,
      peekTimeoutMs: limits.peekTimeoutMs,
      trustedProxies: options.trustedProxies,
      plain: (socket, client) => this.#serve(socket, client, true),
      remoting: remoting === null ? null : (socket, client) => this.#serve(socket, client, false),
      tls: tls === null ? null : (socket, client) => this.#secure(socket, client),
      hint,
      logger,
    });
  }

  /** Passes a plaintext or secured connection to its protocol, unless the TLS policy refuses it. */
  #serve(socket: Socket, client: string | null, isHttp2: boolean): ByteReceiver {
    const policy = this.#tls?.port('client');
    const refusal = policy?.refusalOf(socket) ?? null;
    if (refusal !== null) return this.#refused.add(socket, isHttp2, refusal);
    const receive = isHttp2
      ? this.#connections.add(socket, client, policy?.lacksNodeCertificate(socket))
      : this.#remoting!.add(socket, client);
    return this.#readAhead.open(socket, receive);
  }

  /** Performs the handshake. A client that does not negotiate HTTP/2 is a remoting client. */
  #secure(socket: Socket, client: string | null): void {
    const failed = (): void => void this.#listener.probe.refusedProtocol++;
    socket.once('close', failed);
    this.#tls!.port('client').secure(socket, (secured) => {
      const isHttp2 = (secured as TLSSocket).alpnProtocol === 'h2';
      if (!isHttp2 && this.#remoting === null) {
        secured.destroy();
        return;
      }
      socket.off('close', failed);
      readSecured(secured, this.#serve(secured, client, isHttp2));
    });
  }

  /** The port that it listens on; as configured before `start`. */
  get port(): number {
    return this.#listener.port;
  }

  /** Connections open now. */
  get connections(): number {
    return this.#listener.connections;
  }

  get resets(): ConnectionResets {
    return this.#listener.resets;
  }

  /** Counters of the listening port. */
  get listenerProbe(): ListenerProbe {
    return this.#listener.probe;
  }

  /** The metrics of the remoting connections and of PROXY protocol headers. */
  metrics(): ProbedMetric[] {
    return [
      ...(this.#remoting?.metrics() ?? []),
      ...(this.#unauthenticated?.metrics() ?? []),
      {
        name: 'raftmq_rpc_proxy_headers_ignored_total',
        help: 'PROXY protocol headers that were ignored because the peer is not in trustedProxies.',
        kind: 'counter',
        read: () => this.#listener.probe.proxyHeadersIgnored,
      },
    ];
  }

  /**
   * Listens on an additional port, after `start`.
   *
   * @throws MqError CONFIG_INVALID if the port is in use
   */
  async listenAt(port: number): Promise<void> {
    await this.#listener.listenAt(port);
  }

  /**
   * Closes the connections that call a gRPC service, and refuses new ones from their hosts at the same
   * port until {@link admitAll}. A gRPC client tries its next address only if it cannot connect.
   */
  turnAway(serviceName: string): void {
    const { turnedAway } = this.#listener;
    for (const connection of this.#connections.callersOf(serviceName)) {
      const { localPort, remoteAddress } = connection;
      turnedAway.set(localPort, (turnedAway.get(localPort) ?? new Set()).add(remoteAddress));
      connection.destroy();
    }
  }

  /** Ends the refusals of {@link turnAway}. */
  admitAll(): void {
    this.#listener.turnedAway.clear();
  }

  /** Serves a paused, unread socket that was accepted on another port. Does not need `start`. */
  take(socket: Socket): void {
    this.#listener.take(socket);
  }

  /** Adds a method that works on bytes. A path is registered once (asserted). */
  register(method: RawMethod): void {
    this.#runner.register(method);
  }

  /** The gRPC status for a handler's error. It counts the error, and logs an unexpected one. */
  statusOf(path: string, error: unknown): { readonly code: number; readonly details: string } {
    return this.#runner.statusOf(path, error);
  }

  /**
   * Adds methods that work on decoded messages. Methods without a handler respond UNIMPLEMENTED.
   *
   * @param serviceName in full, such as `raftmq.namesrv.v1.NameServer`
   */
  registerProto(serviceName: string, handlers: ProtoHandlers): void {
    for (const method of protoMethods(serviceName, handlers)) this.register(method);
  }

  /**
   * Listens. In self-signed mode makes the certificate at the first start.
   * @throws MqError CONFIG_INVALID when the port is taken or a TLS file is not usable
   */
  async start(): Promise<void> {
    await this.#tls?.open();
    await this.#listener.listen();
  }

  /**
   * Stops accepting connections, sends GOAWAY, and waits for calls in progress. Closes the
   * remaining connections after `graceMs`. Owners of long-lived streams must end them first.
   */
  close(graceMs: number): Promise<void> {
    this.#closing ??= this.#close(graceMs);
    return this.#closing;
  }

  /** The metrics of gRPC calls and of the listener. NameServers do not export them. */
  grpcMetrics(): ProbedMetric[] {
    const probe = this.connectionProbe;
    return [
      counter(
        'raftmq_rpc_failed_calls_total',
        'Calls that ended with a gRPC status other than OK.',
        () => this.probe.callsFailed,
      ),
      gauge(
        'raftmq_rpc_read_ahead_bytes',
        'Bytes of requests of any protocol that wait in memory because the broker is behind.',
        () => this.#readAhead.usedBytes,
      ),
      gauge('raftmq_rpc_connections', 'Open client connections.', () => this.connections),
      counter(
        'raftmq_rpc_connections_ended_total',
        'Connections rejected or closed by the broker, by reason.',
        () =>
          samplesBy(
            'reason',
            Object.entries({
              over_limit: this.listenerProbe.refusedOverLimit,
              unknown_protocol: this.listenerProbe.refusedProtocol,
              protocol_error: probe.protocolErrors,
              flood: probe.floods,
              keepalive_timeout: probe.keepaliveTimeouts,
              idle: probe.idleClosed,
            }),
          ),
        ['reason'],
      ),
      counter(
        'raftmq_rpc_calls_refused_total',
        'Calls that did not reach a method, by reason.',
        () =>
          samplesBy(
            'reason',
            Object.entries({
              malformed: probe.malformedCalls,
              too_many_calls: probe.refusedCalls,
              slow_reader: probe.refusedSlowReader,
              unfinished_requests: probe.refusedMemory,
            }),
          ),
        ['reason'],
      ),
      counter(
        'raftmq_rpc_calls_cancelled_total',
        'Calls that the client canceled, or whose deadline passed.',
        () => [
          { labels: { reason: 'client' }, value: probe.resetsReceived },
          { labels: { reason: 'deadline' }, value: probe.deadlinesPassed },
        ],
        ['reason'],
      ),
    ];
  }

  async #close(graceMs: number): Promise<void> {
    this.#listener.stopAccepting();
    this.#tls?.close();
    this.#refused.close();
    this.#connections.drain();
    this.#remoting?.drain();
    await this.#listener.closeConnections(graceMs);
  }
}
