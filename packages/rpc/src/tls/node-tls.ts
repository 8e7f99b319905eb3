/*
 * TLS of a broker or a NameServer: its certificates, the policy of each port, and mutual TLS to
 * other nodes (docs/internals/adr/0039-tls.md).
 *
 * A node certificate is one that a CA in `tlsClusterCaFile` issued, and that has one of the
 * `tlsClusterNames`. Nodes connect only to holders of a node certificate. With `tlsMode=enforcing`
 * they also accept broker calls and Raft connections only from such holders. The one exception is
 * the Raft connection to and from the witness of the node's own broker group (ADR 0112).
 */

import { type PeerCertificate, type TLSSocket } from 'node:tls';
import {
  defaultsOf,
  LogRateLimiter,
  type Clock,
  type Logger,
  type ProbedMetric,
  type Sample,
} from '@raftmq/base';
import { type TlsSource } from '../certificate.js';
import { dialTls, type TlsDialer, type TlsFailure, type TlsTarget } from './client-tls.js';
import { NodeCertificates } from './node-certificates.js';
import { type TlsRefusal } from './refused-clients.js';
import { tlsSettings, type TlsSettings } from './settings.js';
import { TlsPort, type PortName } from './tls-port.js';
import { alternativeNames, memberKindOf, witnessNameOf } from './x509.js';

interface NodeTlsOptions {
  /** Checked by `checkTlsSettings`. Default: the defaults of the settings. */
  readonly settings?: TlsSettings;
  /** The certificate to use if `tlsCertFile` is empty. */
  readonly fallback: TlsSource;
  /** Of a broker or a witness. */
  readonly brokerGroup?: string;
  readonly isWitness?: boolean;
  readonly logger: Logger;
  readonly clock: Clock;
}

const LOG_INTERVAL_MS = 10_000;
const REMEDIES: Readonly<Record<TlsFailure, string>> = {
  untrusted: 'give that node a tlsCertFile from a CA in the tlsClusterCaFile of this node',
  name: 'give that node a certificate with one of the tlsClusterNames of this node',
  expired: "renew that node's certificate or its CA, or correct this machine's clock",
  'no-tls': 'that node is stopping, or its tlsMode is disabled',
  other: "check that node's log",
};

/** The TLS state that all ports and outgoing connections of a node share. The owner closes it. */
export class NodeTls {
  /** Opens connections to other nodes; null if they are plaintext. Use it after {@link open}. */
  readonly outgoing: TlsDialer | null;
  /** Like {@link outgoing}, but also accepts the certificate of this broker group's witness. */
  readonly toWitness: TlsDialer | null;
  readonly #options: NodeTlsOptions & { readonly settings: TlsSettings };
  readonly #source: TlsSource;
  readonly #certificates: NodeCertificates;
  readonly #ports = new Map<PortName, TlsPort>();
  readonly #logRateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #outgoingFailures = 0;

  constructor({ settings = defaultsOf(tlsSettings), ...options }: NodeTlsOptions) {
    const { tlsCertFile: certificateFile, tlsKeyFile: keyFile } = settings;
    this.#options = { ...options, settings };
    this.#source = certificateFile === '' ? options.fallback : { certificateFile, keyFile };
    const witnessOf = options.isWitness === true ? options.brokerGroup : undefined;
    this.#certificates = new NodeCertificates({
      ...this.#options,
      source: this.#source,
      witnessOf,
    });
    const isSecure = settings.tlsOutgoing || settings.tlsMode === 'enforcing';
    this.outgoing = isSecure ? { dial: (target) => this.#dial(target) } : null;
    this.toWitness = isSecure
      ? { dial: (target) => this.#dial(target, options.brokerGroup) }
      : null;
  }

  /** When the certificate in use expires, by the wall clock; Infinity = none is loaded. */
  get expiresAtMs(): number {
    return this.#certificates.current?.throughMs ?? Infinity;
  }

  /** When the first CA certificate that this node depends on expires; Infinity = there is none. */
  get caExpiresAtMs(): number {
    return this.#certificates.current?.caThroughMs ?? Infinity;
  }

  /** Why the TLS files on disk are not in use; null if they are. */
  get reloadFailure(): string | null {
    return this.#certificates.reloadFailure;
  }

  /**
   * Loads the files, or generates a certificate, unless that can wait for the first TLS client.
   * Repeated calls do nothing.
   *
   * @throws MqError CONFIG_INVALID if a file is unusable
   */
  async open(): Promise<void> {
    const { tlsMode, tlsMetricsMode, tlsClientCaFile } = this.#options.settings;
    const source = this.#source;
    const isUnused = tlsMode === 'disabled' && ['same', 'disabled'].includes(tlsMetricsMode);
    const isOnDemand = 'selfSignedDirectory' in source && source.selfSignedDirectory === null;
    if (!isUnused && (!isOnDemand || tlsClientCaFile !== '')) await this.#certificates.load();
  }

  /** Stops checking the files for changes. */
  close(): void {
    this.#certificates.close();
  }

  /** The policy of a port. */
  port(name: PortName): TlsPort {
    const port =
      this.#ports.get(name) ??
      new TlsPort({ ...this.#options, name, certificates: this.#certificates });
    this.#ports.set(name, port);
    return port;
  }

  /** The addresses that the client port keeps refusing. */
  repeatedRefusals(): TlsRefusal[] {
    return this.port('client').refusedClients.repeated(this.#options.clock.monotonicMs());
  }

  /** The first IP addresses that are connected to the client port without TLS. */
  plaintextHosts(): string[] {
    const hosts = new Set<string>();
    for (const { remoteAddress } of this.port('client').plaintext) {
      if (remoteAddress !== undefined) hosts.add(remoteAddress.replace(/^::ffff:/, ''));
      if (hosts.size === 10) break;
    }
    return [...hosts];
  }

  metrics(): ProbedMetric[] {
    const seconds = (atMs: number): number => (atMs === Infinity ? 0 : atMs / 1000);
    const byPort = (read: (port: TlsPort) => number) => (): Sample[] =>
      Array.from(this.#ports, ([port, policy]) => ({ labels: { port }, value: read(policy) }));
    return [
      {
        name: 'raftmq_tls_certificate_expiry_seconds',
        help: 'Expiry time of the TLS certificate, in Unix seconds; 0 if there is none.',
        kind: 'gauge',
        read: () => seconds(this.expiresAtMs),
      },
      {
        name: 'raftmq_tls_ca_expiry_seconds',
        help: 'Expiry time of the first CA certificate that the node depends on, in Unix seconds; 0 if there is none.',
        kind: 'gauge',
        read: () => seconds(this.caExpiresAtMs),
      },
      {
        name: 'raftmq_tls_reload_failing',
        help: '1 while the TLS files on disk are unusable, and the node keeps their previous contents.',
        kind: 'gauge',
        read: () => (this.reloadFailure === null ? 0 : 1),
      },
      {
        name: 'raftmq_tls_connections_refused_total',
        help: 'Connections that the TLS policy refused, by port and reason.',
        kind: 'counter',
        labels: ['port', 'reason'],
        read: () =>
          [...this.#ports].flatMap(([port, { refused }]) =>
            Array.from(refused, ([reason, value]) => ({ labels: { port, reason }, value })),
          ),
      },
      {
        name: 'raftmq_tls_plaintext_connections',
        help: 'Open connections that tlsMode=enforcing would refuse because they are plaintext.',
        kind: 'gauge',
        labels: ['port'],
        read: byPort(({ plaintext }) => plaintext.size),
      },
      {
        name: 'raftmq_tls_plaintext_accepted_total',
        help: 'Accepted connections that tlsMode=enforcing would refuse because they are plaintext.',
        kind: 'counter',
        labels: ['port'],
        read: byPort(({ plaintextAccepted }) => plaintextAccepted),
      },
      {
        name: 'raftmq_tls_outgoing_failures_total',
        help: 'Failed TLS handshakes of connections to other brokers and to NameServers.',
        kind: 'counter',
        read: () => this.#outgoingFailures,
      },
    ];
  }

  #dial(target: TlsTarget, witnessOf?: string): TLSSocket {
    const { settings, logger, clock } = this.#options;
    return dialTls(
      {
        ...target,
        secureContext: this.#certificates.current?.outgoing,
        rejectUnauthorized: true,
        // Nodes are addressed by names and IP addresses that change, so the host is not compared.
        checkServerIdentity: (_host, peer) => nameError(peer, settings.tlsClusterNames, witnessOf),
      },
      (failure, reason) => {
        const remedy =
          failure === 'name' && witnessOf !== undefined
            ? `give the witness a certificate with the name ${witnessNameOf(witnessOf)}`
            : REMEDIES[failure];
        const suppressed = this.#logRateLimiter.pass(clock.monotonicMs());
        this.#outgoingFailures++;
        if (suppressed !== null) {
          const fields = { host: target.host, port: target.port, reason, remedy, suppressed };
          logger.warn(fields, 'TLS handshake with another node failed');
        }
        return remedy;
      },
    );
  }
}

function nameError(
  { subjectaltname }: PeerCertificate,
  clusterNames: readonly string[],
  witnessOf: string | undefined,
): Error | undefined {
  if (memberKindOf(subjectaltname, clusterNames, witnessOf) !== null) return undefined;
  const names = alternativeNames(subjectaltname).join(', ');
  const error = new Error(`the certificate is not a node certificate; its names are: ${names}`);
  return Object.assign(error, { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
}
