import { type Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { errorText, LogRateLimiter, type Clock, type Logger, type PortTls } from '@raftmq/base';
import { type Material, type NodeCertificates } from './node-certificates.js';
import { RefusedClients, type TlsRefusal } from './refused-clients.js';
import { type TlsSettings } from './settings.js';
import { hasWitnessName, issuersOf, memberKindOf, peerChain } from './x509.js';

/** The kinds of listening ports. `client` is also the port of a NameServer. */
export type PortName = 'client' | 'raft' | 'metrics';

interface TlsPortOptions {
  readonly name: PortName;
  readonly settings: TlsSettings;
  /** The Raft port also accepts the witness of this broker group. */
  readonly brokerGroup?: string;
  readonly certificates: NodeCertificates;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** What the certificate of a connection proves. */
interface Peer {
  readonly kind: 'node' | 'witness' | 'client' | 'anonymous' | 'untrusted';
  /** The verification error of an untrusted certificate. */
  readonly problem?: string;
}

/** The values of the metric's `reason` label, and the explanations for clients and the log. */
const REFUSALS = {
  plaintext:
    'this port requires TLS (tlsMode is enforcing): enable TLS in the client, with --tls for the raftmq command, or set tlsOutgoing on a broker',
  tls_disabled: 'the client uses TLS, but tlsMode is disabled',
  handshake:
    "the TLS handshake failed: the client must support TLS 1.2 or newer, and trust this node's certificate",
  certificate_missing:
    'this port requires a client certificate (tlsClientAuth is required): give the client a certificate and its key, with --tls-cert and --tls-key for the raftmq command',
  certificate_untrusted:
    'the client certificate is not accepted: use a valid certificate from a CA in tlsClientCaFile',
  not_a_node:
    'this port requires a node certificate: one from a CA in tlsClusterCaFile, with one of the tlsClusterNames',
} as const;
type Reason = keyof typeof REFUSALS;

/** The ALPN protocols by preference. The metrics port takes h2 for the wrong-port hint only. */
const PROTOCOLS = { client: ['h2'], raft: undefined, metrics: ['http/1.1', 'h2'] };
const HANDSHAKE_TIMEOUT_MS = 10_000;
const LOG_INTERVAL_MS = 10_000;

/** Performs the TLS handshakes of a port, and decides which connections the port serves. */
export class TlsPort implements PortTls {
  readonly refused = new Map<Reason, number>();
  readonly refusedClients = new RefusedClients<TlsRefusal>();
  /** Plaintext connections that were admitted: all of them, and those that are open. */
  plaintextAccepted = 0;
  readonly plaintext = new Set<Socket>();
  readonly #options: TlsPortOptions;
  readonly #mode: TlsSettings['tlsMode'];
  /** The handshakes in flight by {@link keyOf}, because a handshake yields a new socket. */
  readonly #pending = new Map<string, (socket: Socket) => void>();
  readonly #peers = new WeakMap<Socket, Peer>();
  readonly #logRateLimiters = new Map<Reason, LogRateLimiter>();
  #server: { readonly material: Material; readonly tls: Server } | null = null;

  constructor(options: TlsPortOptions) {
    const { tlsMode, tlsMetricsMode } = options.settings;
    this.#options = options;
    this.#mode = options.name === 'metrics' && tlsMetricsMode !== 'same' ? tlsMetricsMode : tlsMode;
  }

  secure(socket: Socket, secured: (socket: Socket) => void): void {
    const { certificates } = this.#options;
    const material = certificates.current;
    if (this.#mode === 'disabled') {
      this.#refuse(socket, 'tls_disabled');
      socket.destroy();
    } else if (material === null) {
      certificates.load().then(
        () => this.secure(socket, secured),
        () => socket.destroy(),
      );
    } else if (!socket.destroyed) {
      const key = keyOf(socket);
      this.#pending.set(key, secured);
      socket.once('close', () => this.#pending.get(key) === secured && this.#pending.delete(key));
      if (this.#server?.material !== material)
        this.#server = { material, tls: this.#newServer(material) };
      this.#server.tls.emit('connection', socket);
    }
  }

  refusalOf(socket: Socket): string | null {
    const peer = this.#peers.get(socket);
    if (peer === undefined) return this.#admitPlaintext(socket);
    const { name, settings } = this.#options;
    if (name === 'raft')
      return this.lacksNodeCertificate(socket) && peer.kind !== 'witness'
        ? this.#refuse(socket, 'not_a_node', peer.problem)
        : null;
    if (peer.kind === 'untrusted' && settings.tlsClientAuth !== 'none')
      return this.#refuse(socket, 'certificate_untrusted', peer.problem);
    if (peer.kind === 'anonymous' && settings.tlsClientAuth === 'required')
      return this.#refuse(socket, 'certificate_missing');
    return null;
  }

  /** Whether brokers need a node certificate on this port, and this connection has none. */
  lacksNodeCertificate(socket: Socket): boolean {
    return this.#mode === 'enforcing' && this.#peers.get(socket)?.kind !== 'node';
  }

  hasWitnessCertificate(socket: Socket): boolean {
    return this.#peers.get(socket)?.kind === 'witness';
  }

  #admitPlaintext(socket: Socket): string | null {
    if (this.#mode === 'enforcing') return this.#refuse(socket, 'plaintext');
    if (this.plaintext.has(socket) || socket.destroyed) return null;
    this.plaintextAccepted++;
    this.plaintext.add(socket);
    socket.once('close', () => this.plaintext.delete(socket));
    return null;
  }

  #newServer(material: Material): Server {
    const server = createServer({
      ...material.server,
      ALPNProtocols: PROTOCOLS[this.#options.name],
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      requestCert: material.server.ca !== undefined,
      // `refusalOf` decides after the handshake, so that a refused client learns the reason.
      rejectUnauthorized: false,
    });
    server.on('tlsClientError', (error: Error & { readonly reason?: string }, socket) => {
      // The TLS socket has lost its address by now, but the TCP socket below it has cached it.
      const { _parent: tcp } = socket as { readonly _parent?: Socket | null };
      this.#refuse(tcp ?? socket, 'handshake', error.reason ?? errorText(error));
      socket.destroy();
    });
    server.on('secureConnection', (socket) => {
      const secured = this.#pending.get(keyOf(socket));
      if (secured === undefined) {
        socket.destroy();
        return;
      }
      // A renegotiation could change the certificate, and costs the server more than the client.
      socket.disableRenegotiation();
      socket.on('error', () => socket.destroy());
      this.#peers.set(socket, this.#identify(socket, material));
      secured(socket);
    });
    return server;
  }

  #identify(socket: TLSSocket, { clusterCas, clientCas }: Material): Peer {
    const chain = peerChain(socket);
    if (chain.length === 0) return { kind: 'anonymous' };
    if (!socket.authorized)
      return { kind: 'untrusted', problem: String(socket.authorizationError) };
    const { name, settings, brokerGroup } = this.#options;
    const { subjectAltName } = chain[0]!;
    const witnessOf = name === 'raft' ? brokerGroup : undefined;
    const kind = memberKindOf(subjectAltName, settings.tlsClusterNames, witnessOf);
    if (kind !== null && issuersOf(chain, clusterCas).length > 0) return { kind };
    if (hasWitnessName(subjectAltName))
      return { kind: 'untrusted', problem: 'a witness may only connect to its own replicas' };
    if (issuersOf(chain, clientCas).length > 0) return { kind: 'client' };
    return { kind: 'untrusted', problem: 'it has none of the tlsClusterNames' };
  }

  /** Counts and logs a refusal, and returns its explanation. */
  #refuse(socket: Socket, reason: Reason, problem?: string): string {
    const { name: port, logger, clock } = this.#options;
    const explanation = `${REFUSALS[reason]}${problem === undefined ? '' : ` (${problem})`}`;
    this.refused.set(reason, (this.refused.get(reason) ?? 0) + 1);
    const address = socket.remoteAddress ?? '';
    this.refusedClients.add({ host: address, reason, explanation }, clock.monotonicMs());
    const limiter = this.#logRateLimiters.get(reason) ?? new LogRateLimiter(LOG_INTERVAL_MS);
    this.#logRateLimiters.set(reason, limiter);
    const suppressed = limiter.pass(clock.monotonicMs());
    if (suppressed !== null) {
      const fields = { port, address, reason, explanation, suppressed };
      logger.warn(fields, 'connection refused by the TLS policy');
    }
    return explanation;
  }
}

function keyOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return [remoteAddress, remotePort, localAddress, localPort].join(' ');
}
