import { type Socket } from 'node:net';
import {
  systemClock,
  type Clock,
  type Logger,
  type MqError,
  type ProbedMetric,
} from '@raftmq/base';
import { type ProtoHandlers, type RawMethod } from '../call.js';
import { CallRunner, type RpcServerProbe } from './call-runner.js';
import { type TlsSource } from '../certificate.js';
import { Connections } from './connections.js';
import { Listener, type ListenerProbe } from './listener.js';
import { affordableConnections } from './open-files.js';
import { type ConnectionProbe, LIGHT_FRAMES_MAX } from '../http2/frames/limits.js';
import { protoMethods } from '../proto-method.js';
import { type RpcStatus } from '../status.js';
import { TlsAcceptor } from './tls-acceptor.js';
import { type RemotingHandler } from '../remoting/connection.js';
import { RemotingConnections } from '../remoting/connections.js';

export interface RpcServerOptions {
  /** Address to listen on; '0.0.0.0' or '::' for all. */
  readonly host: string;
  /** 0 = any free port; see `RpcServer.port`. */
  readonly port: number;
  /** null = plaintext only. */
  readonly tls: TlsSource | null;
  readonly logger: Logger;
  /** Status of a call whose handler threw an MqError. Default: {@link defaultErrorStatus}. */
  readonly errorStatus?: (error: MqError) => RpcStatus;
  /**
   * Where those go who want something else than this port has: in sentences, for people. They read it as the status of a call to
   * an unknown service, or in HTTP/1 or RocketMQ's classic protocol, whichever they speak. Default: these are closed without a word.
   */
  readonly hint?: () => string;
  /** Answers those who speak RocketMQ's classic protocol, at the same port. Left out: they read the directions. */
  readonly remoting?: RemotingHandler;
  readonly clock?: Clock;
  readonly limits?: Partial<RpcServerLimits>;
}

export interface RpcServerLimits {
  /** A larger request ends its call with RESOURCE_EXHAUSTED; also counted after unpacking. */
  readonly receiveBytesMax: number;
  /** Open connections in all; more are closed at once. */
  readonly maxConnections: number;
  readonly connectionsPerAddressMax: number;
  /** Calls open on one connection; the client waits with more. */
  readonly callsPerConnectionMax: number;
  /** A call with one request is over after this long, even without a deadline: nobody holds memory for ever. */
  readonly callMsMax: number;
  /** A connection without a call for this long is closed politely. */
  readonly idleMs: number;
  /** A new connection has to send its first bytes within this time. */
  readonly peekTimeoutMs: number;
  /**
   * After this long without a word the client is asked for a sign of life, and given up when none comes within the second
   * time: one whose machine vanished is noticed within 30 s. Clients with a Telemetry stream speak every 10 s by themselves.
   */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Request bytes that one connection may have under way before it waits for us to read. */
  readonly connectionWindowBytes: number;
  /** The same for one call. */
  readonly streamWindowBytes: number;
  /** Memory for requests that have not come in whole, over all connections and for one; more calls are refused. */
  readonly partialBytesMax: number;
  readonly partialBytesPerConnectionMax: number;
  /** Answers that wait for clients to read them, over all connections and for one; who has more waiting gets no others. */
  readonly pendingBytesMax: number;
  readonly pendingBytesPerConnectionMax: number;
}

export const rpcServerLimits: RpcServerLimits = {
  receiveBytesMax: 130 * 1024 * 1024,
  maxConnections: 10_000,
  connectionsPerAddressMax: 5_000,
  callsPerConnectionMax: 16_384,
  callMsMax: 300_000,
  idleMs: 120_000,
  peekTimeoutMs: 10_000,
  keepaliveMs: 12_000,
  keepaliveTimeoutMs: 10_000,
  connectionWindowBytes: 8 * 1024 * 1024,
  streamWindowBytes: 1024 * 1024,
  partialBytesMax: 1024 * 1024 * 1024,
  partialBytesPerConnectionMax: 256 * 1024 * 1024,
  pendingBytesMax: 512 * 1024 * 1024,
  pendingBytesPerConnectionMax: 64 * 1024 * 1024,
};

/**
 * A gRPC server on one port, for TLS and plaintext clients alike, on our own HTTP/2 (`http2/`). Register all methods, then
 * start. Handlers see Buffers or decoded messages and a {@link CallContext}.
 */
export class RpcServer {
  readonly probe: RpcServerProbe;
  readonly connectionProbe: ConnectionProbe;
  readonly #runner: CallRunner;
  readonly #connections: Connections;
  readonly #remoting: RemotingConnections | null;
  readonly #tls: TlsAcceptor | null;
  readonly #listener: Listener;
  #closing: Promise<void> | null = null;

  constructor(options: RpcServerOptions) {
    const { logger, errorStatus, hint, clock = systemClock } = options;
    const limits = { ...rpcServerLimits, ...options.limits };
    this.#runner = new CallRunner({ logger, errorStatus, hint });
    this.probe = this.#runner.probe;
    this.#connections = new Connections(
      this.#runner,
      {
        ...limits,
        messageBytesMax: limits.receiveBytesMax,
        streamsMax: limits.callsPerConnectionMax,
        openingMs: limits.peekTimeoutMs,
        partialBytesMax: limits.partialBytesPerConnectionMax,
        pendingBytesMax: limits.pendingBytesPerConnectionMax,
        lightFramesMax: LIGHT_FRAMES_MAX,
      },
      limits,
      logger,
    );
    this.connectionProbe = this.#connections.probe;
    const remoting =
      options.remoting === undefined
        ? null
        : new RemotingConnections(
            options.remoting,
            limits,
            this.#connections.partialMemory,
            logger,
          );
    this.#remoting = remoting;
    const tls =
      options.tls === null
        ? null
        : new TlsAcceptor({
            source: options.tls,
            handshakeTimeoutMs: limits.peekTimeoutMs,
            logger,
            clock,
            taken: (socket, client) => socket.on('data', this.#connections.add(socket, client)),
            unnamed:
              remoting === null
                ? undefined
                : (socket, client) => socket.on('data', remoting.add(socket, client)),
            refused: (socket) => {
              this.#listener.probe.refusedProtocol++;
              socket.destroy();
            },
          });
    this.#tls = tls;
    this.#listener = new Listener({
      host: options.host,
      port: options.port,
      maxConnections: affordableConnections(limits.maxConnections, logger),
      connectionsPerAddressMax: limits.connectionsPerAddressMax,
      peekTimeoutMs: limits.peekTimeoutMs,
      plain: (socket, client) => this.#connections.add(socket, client),
      remoting: remoting === null ? null : (socket, client) => remoting.add(socket, client),
      tls: tls === null ? null : (socket, client) => tls.take(socket, client),
      hint,
      logger,
    });
  }

  /** When the certificate in use ends, by the wall clock; 0 = there is none. */
  get certificateExpiresAtMs(): number {
    return this.#tls?.expiresAtMs ?? 0;
  }

  /** The port that it listens on; as configured before `start`. */
  get port(): number {
    return this.#listener.port;
  }

  /** Connections open now. */
  get connections(): number {
    return this.#listener.connections;
  }

  /** Counters of the listening port. */
  get listenerProbe(): ListenerProbe {
    return this.#listener.probe;
  }

  /** Of the connections that speak the classic protocol. */
  remotingMetrics(): ProbedMetric[] {
    return this.#remoting?.metrics() ?? [];
  }

  /** Serves at a second port too, after `start`. @throws MqError CONFIG_INVALID when it is taken */
  async listenAt(port: number): Promise<void> {
    await this.#listener.listenAt(port);
  }

  /** Serves a connection that came at another port: paused, with all that it said still to be read. Needs no `start`. */
  take(socket: Socket): void {
    this.#listener.take(socket);
  }

  /** Adds a method that works on bytes. A path is registered once (asserted). */
  register(method: RawMethod): void {
    this.#runner.register(method);
  }

  /**
   * Adds methods of a service that work on decoded messages; methods without a handler answer UNIMPLEMENTED.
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
   * Accepts nothing new, tells clients to go, and waits for calls in progress; closes what is left after `graceMs`.
   * Streams that would stay open are to be ended by their owners before.
   */
  close(graceMs: number): Promise<void> {
    this.#closing ??= this.#close(graceMs);
    return this.#closing;
  }

  async #close(graceMs: number): Promise<void> {
    this.#listener.stopAccepting();
    this.#tls?.close();
    this.#connections.drain();
    this.#remoting?.drain();
    await this.#listener.closeConnections(graceMs);
  }
}
