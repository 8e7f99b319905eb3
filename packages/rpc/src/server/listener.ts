import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import {
  errorText,
  LogRateLimiter,
  MqError,
  type Logger,
  systemScheduler,
  RingQueue,
  listen,
} from '@raftmq/base';
import { type ShareWatcher } from '../address-shares.js';
import { ConnectionResets } from './connection-resets.js';
import { AddressRanges } from './address-ranges.js';
import { type UnauthenticatedConnections } from '../remoting/unauthenticated.js';
import { wrongPortResponse } from './wrong-port-hint.js';
import { type TakePlain, type TakeTls, ProtocolSniffer } from './protocol-sniffer.js';

interface ListenerOptions {
  readonly host: string;
  /** 0 = any free port. */
  readonly port: number;
  /** Open connections in all, and per address; more are closed at once. */
  readonly maxConnections: number;
  readonly connectionsPerAddressMax: number;
  readonly onShareReached?: ShareWatcher | undefined;
  /** A connection that has not shown its protocol by then is closed. */
  readonly peekTimeoutMs: number;
  /** See `RpcServerOptions`. */
  readonly trustedProxies?: readonly string[] | undefined;
  /** At a connection limit, the oldest of these is closed instead of the new connection. */
  readonly unauthenticated?: UnauthenticatedConnections | null;
  readonly plain: TakePlain;
  /** Absent if the remoting protocol is not offered. */
  readonly remoting?: TakePlain | null;
  /** null = TLS is not offered. */
  readonly tls: TakeTls | null;
  /** The wrong-port hint for other protocols; undefined = close them without a response. */
  readonly hint: (() => string) | undefined;
  readonly logger: Logger;
}

/** The counters of a listener, read when metrics are scraped. */
export interface ListenerProbe {
  accepted: number;
  refusedOverLimit: number;
  /** First bytes were neither HTTP/2 nor TLS, or none came in time. */
  refusedProtocol: number;
  /** PROXY protocol headers from peers that are not trusted proxies. */
  proxyHeadersIgnored: number;
}

const LOG_INTERVAL_MS = 10_000;
/** A reset discards the responses that a client has not yet received, so such a client gets more time. */
const UNREAD_GRACE_MS = 5_000;
/** All plaintext connections share one read buffer, which holds hundreds of small calls. */
const READ_BYTES = 64 * 1024;
/** The first request of a connection takes about this long. It is read in the next turn. */
const FIRST_READ_MS = 0.25;

/**
 * Accepts connections and routes each by its first bytes: 0x16 starts a TLS record, `PRI` the
 * HTTP/2 preface, and 0x00 a remoting frame. A PROXY protocol header may precede them. HTTP/1
 * clients, and remoting clients where that protocol is not offered, get the wrong-port hint. Other
 * connections are closed without a response.
 *
 * In a burst, new connections wait unread, and their timeouts have not begun. So the work for those
 * that have begun comes first, and none of them expires because the server was busy with later ones.
 */
export class Listener {
  readonly probe: ListenerProbe = {
    accepted: 0,
    refusedOverLimit: 0,
    refusedProtocol: 0,
    proxyHeadersIgnored: 0,
  };
  readonly resets: ConnectionResets;
  /** By port, the IP addresses whose new connections are closed at once. */
  readonly turnedAway = new Map<number, Set<string>>();
  readonly #options: ListenerOptions;
  /** By port. */
  readonly #servers = new Map<number, Server>();
  readonly #buffer = Buffer.allocUnsafeSlow(READ_BYTES);
  readonly #sockets = new Set<Socket>();
  /** The open connections that have not been started, oldest first. */
  readonly #unstarted = new RingQueue<ProtocolSniffer>();
  readonly #perAddress = new Map<string, number>();
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #proxyLogRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #trustedProxies: AddressRanges;
  #port: number;
  #isAccepting = true;
  #whenEmpty: (() => void) | null = null;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#port = options.port;
    this.resets = new ConnectionResets({
      servers: this.#servers,
      sockets: this.#sockets,
      listenAgain: async (port) => this.#isAccepting && this.listenAt(port),
      logger: options.logger,
    });
    this.#trustedProxies = new AddressRanges(options.trustedProxies ?? []);
  }

  /** Connections open now. */
  get connections(): number {
    return this.#sockets.size;
  }

  /** The port that it listens on, or listened on; as configured before `listen`. */
  get port(): number {
    return this.#port;
  }

  /** @throws MqError CONFIG_INVALID when the port is taken or the address is not ours */
  async listen(): Promise<void> {
    this.#port = await this.listenAt(this.#options.port);
  }

  /**
   * Listens on an additional port.
   *
   * @returns the port number
   * @throws as {@link listen}
   */
  async listenAt(port: number): Promise<number> {
    const { host } = this.#options;
    const server = createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: 60_000,
      pauseOnConnect: true,
    });
    server.on('connection', (accepted) => this.#arrived(accepted));
    await listen(server, { host, port }).catch((error: unknown) => {
      const hint = 'choose another port or stop the process that uses it';
      const message = `cannot listen on ${host}:${port}: ${errorText(error)}; ${hint}`;
      throw new MqError('CONFIG_INVALID', message, { cause: error });
    });
    // Running out of file descriptors must not end the process or its open connections.
    server.on('error', (error) =>
      this.#log('cannot accept connections', { error: errorText(error) }),
    );
    const { port: open } = server.address() as AddressInfo;
    this.#servers.set(open, server);
    if (!this.#isAccepting) server.close();
    return open;
  }

  /** Takes over a connection that was accepted elsewhere. The socket must be paused and unread. */
  take(accepted: Socket): void {
    this.#arrived(accepted);
  }

  /** Stops accepting connections. */
  stopAccepting(): void {
    this.#isAccepting = false;
    for (const server of this.#servers.values()) server.close();
  }

  /** Resolves when all connections are closed, those still open after `graceMs` by force. */
  async closeConnections(graceMs: number): Promise<void> {
    if (this.#sockets.size === 0) return;
    await new Promise<void>((resolve) => {
      const destroy = (isKept: (socket: Socket) => boolean): void => {
        for (const socket of this.#sockets) if (!isKept(socket)) socket.destroy();
      };
      const timers = [
        setTimeout(destroy, graceMs, (socket: Socket) => this.resets.covers(socket)),
        setTimeout(destroy, graceMs + UNREAD_GRACE_MS, () => false),
      ];
      this.#whenEmpty = () => {
        for (const timer of timers) clearTimeout(timer);
        resolve();
      };
    });
  }

  #arrived(accepted: Socket): void {
    systemScheduler.enter('clients');
    const address = accepted.remoteAddress ?? '';
    if (this.turnedAway.get(accepted.localPort ?? 0)?.has(address) === true) {
      accepted.destroy();
      return;
    }
    const here = this.#perAddress.get(address) ?? 0;
    const { maxConnections, connectionsPerAddressMax, unauthenticated } = this.#options;
    const isAddressFull = here >= connectionsPerAddressMax;
    const isFull = isAddressFull || this.#sockets.size >= maxConnections;
    if (isFull && unauthenticated?.evict(isAddressFull ? address : null) !== true) {
      this.probe.refusedOverLimit++;
      if (isAddressFull)
        this.#options.onShareReached?.('connections', address, here, maxConnections);
      this.#log('too many connections', { address, open: this.#sockets.size, fromAddress: here });
      accepted.destroy();
      return;
    }
    this.probe.accepted++;
    this.#perAddress.set(address, here + 1);
    const sniffer = new ProtocolSniffer(accepted, this.#buffer, {
      timeoutMs: this.#options.peekTimeoutMs,
      plain: this.#options.plain,
      remoting: this.#options.remoting ?? null,
      tls: this.#options.tls,
      trustsProxy: () => this.#trustsProxy(address),
      respond: (seen) => {
        const { hint } = this.#options;
        return hint === undefined ? null : wrongPortResponse(seen, hint());
      },
      refuse: (socket, reason) => this.#refuse(socket, reason),
    });
    const { socket } = sniffer;
    this.#sockets.add(socket);
    socket.on('close', () => this.#left(socket, address));
    // Never removed: a reset while the socket changes owners must not become an uncaught error.
    socket.on('error', () => undefined);
    this.#unstarted.push(sniffer);
    if (this.#unstarted.size === 1) systemScheduler.run('clients', this.#startConnections);
  }

  /** One job at a time, which queues behind the handshakes and requests that the last one has caused. */
  readonly #startConnections = (): void => {
    do {
      const sniffer = this.#unstarted.shift()!;
      if (sniffer.socket.destroyed) continue;
      this.#options.unauthenticated?.add(sniffer.socket);
      sniffer.start();
      systemScheduler.reserve('clients', FIRST_READ_MS);
    } while (this.#unstarted.size > 0 && systemScheduler.hasTime('clients'));
    if (this.#unstarted.size > 0) systemScheduler.queue('clients', this.#startConnections);
  };

  #trustsProxy(address: string): boolean {
    if (this.#trustedProxies.has(address)) return true;
    this.probe.proxyHeadersIgnored++;
    const suppressed = this.#proxyLogRateLimiter.pass(performance.now());
    const remedy = 'if this is your load balancer, add its address to the setting trustedProxies';
    if (suppressed !== null)
      this.#options.logger.warn({ address, remedy, suppressed }, 'PROXY header ignored');
    return false;
  }

  #left(socket: Socket, address: string): void {
    this.#sockets.delete(socket);
    const rest = (this.#perAddress.get(address) ?? 1) - 1;
    if (rest === 0) this.#perAddress.delete(address);
    else this.#perAddress.set(address, rest);
    if (this.#sockets.size === 0) this.#whenEmpty?.();
  }

  #refuse(socket: Socket, reason: string): void {
    this.probe.refusedProtocol++;
    this.#log('connection refused', { address: socket.remoteAddress ?? '', reason });
    socket.destroy();
  }

  #log(message: string, fields: Record<string, unknown>): void {
    const suppressed = this.#logRateLimiter.pass(performance.now());
    if (suppressed !== null) this.#options.logger.warn({ ...fields, suppressed }, message);
  }
}
