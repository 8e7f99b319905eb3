import { constants, type X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import {
  errorText,
  LogRateLimiter,
  MqError,
  type CancelTimer,
  type Clock,
  type Logger,
} from '@raftmq/base';
import { loadCertificate, readPem, type Certificate, type TlsSource } from '../certificate.js';
import { type TlsSettings } from './settings.js';
import {
  alternativeNames,
  checkKeyPair,
  issuersOf,
  memberKindOf,
  parseCertificates,
  TLS_VERSION_MIN,
  witnessNameOf,
} from './x509.js';

interface NodeCertificatesOptions {
  readonly source: TlsSource;
  readonly settings: TlsSettings;
  /** This node is the witness of this broker group, and may have the certificate of one. */
  readonly witnessOf?: string | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** The contents of a node's TLS files. A CA file that is not configured is null. */
interface Files extends Certificate {
  readonly clusterCa: Buffer | null;
  readonly clientCa: Buffer | null;
}

/** A consistent and validated set of TLS files. */
export interface Material {
  readonly files: Files;
  readonly server: SecureContextOptions;
  /** For connections to other nodes: it trusts the cluster's CAs only. */
  readonly outgoing: SecureContext;
  readonly clusterCas: readonly X509Certificate[];
  readonly clientCas: readonly X509Certificate[];
  /** The validity period of the node's certificate, by the wall clock. */
  readonly fromMs: number;
  readonly throughMs: number;
  /** When the first CA certificate that the node depends on expires; Infinity = there is none. */
  readonly caThroughMs: number;
}

/** The interval at which the files are checked for changes. */
const POLL_MS = 10_000;
const POLLS_PER_HOUR = 360;
const DAY_MS = 86_400_000;
/** Warn when a certificate expires within a week and within a fifth of its validity period. */
const RENEWED_BEFORE_MS = 7 * DAY_MS;
const RENEWED_BEFORE_FRACTION = 0.2;
/** The extended key usages serverAuth and clientAuth (RFC 5280, 4.2.1.12). */
const NODE_USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'];

/**
 * Holds a node's certificate, key and CAs, and reloads them when their contents change (certificate
 * rotation). It compares contents, so it also notices the symlink swap of a Kubernetes Secret.
 * The files are replaced as a set, and only by a usable set.
 */
export class NodeCertificates {
  /** null until {@link load} has finished. */
  current: Material | null = null;
  /** Why the files on disk are not in use; null if they are. */
  reloadFailure: string | null = null;
  readonly #options: NodeCertificatesOptions;
  readonly #reminders = new LogRateLimiter(DAY_MS);
  #loading: Promise<void> | null = null;
  #cancelReload: CancelTimer = () => undefined;
  #closed = false;
  /** Consecutive checks that found unusable files. */
  #failures = 0;

  constructor(options: NodeCertificatesOptions) {
    this.#options = options;
  }

  /**
   * Loads or generates the certificate, once.
   *
   * @throws MqError CONFIG_INVALID if a file is unusable
   */
  load(): Promise<void> {
    this.#loading ??= this.#read().then((files) => {
      this.current = materialOf(files, this.#options);
      this.#warnOfExpiry();
      this.#warnOfNodeCertificate(files);
      if ('certificateFile' in this.#options.source || files.clientCa !== null)
        this.#scheduleReload();
    });
    return this.#loading;
  }

  /** Stops checking the files. */
  close(): void {
    this.#closed = true;
    this.#cancelReload();
  }

  async #read(): Promise<Files> {
    const { source, settings } = this.#options;
    const generated = 'certificateFile' in source ? undefined : this.current?.files;
    const { certificate, key } = generated ?? (await loadCertificate(source));
    const readCa = async (path: string): Promise<Buffer | null> =>
      path === '' ? null : readPem(path);
    const clusterCa = await readCa(settings.tlsClusterCaFile);
    return { certificate, key, clusterCa, clientCa: await readCa(settings.tlsClientCaFile) };
  }

  #scheduleReload(): void {
    if (this.#closed) return;
    this.#cancelReload = this.#options.clock.setTimer(POLL_MS, () => {
      void this.#reloadIfChanged().then(() => this.#scheduleReload());
    });
  }

  async #reloadIfChanged(): Promise<void> {
    const { source, logger } = this.#options;
    const current = this.current!;
    try {
      const files = await this.#read();
      const names = Object.keys(files) as (keyof Files)[];
      if (names.some((name) => files[name]?.equals(current.files[name]!) === false))
        this.#renew(files);
      this.#failures = 0;
      this.reloadFailure = null;
    } catch (error) {
      // The files are not replaced atomically, so only a second failure in a row is an error.
      if (++this.#failures >= 2) this.reloadFailure = errorText(error);
      if (this.#failures % POLLS_PER_HOUR === 2)
        logger.error(
          { ...source, expiresAt: isoTime(current.throughMs), error: errorText(error) },
          'TLS certificate reload failed, keeping the old certificate; check the TLS files',
        );
    }
    this.#warnOfExpiry();
  }

  #warnOfNodeCertificate({ certificate }: Files): void {
    const { witnessOf, settings, logger } = this.#options;
    if (witnessOf === undefined) return;
    const { subjectAltName } = parseCertificates(certificate)[0]!;
    if (memberKindOf(subjectAltName, settings.tlsClusterNames, witnessOf) !== 'node') return;
    const remedy = `when both replicas run this version, give it a certificate with the name ${witnessNameOf(witnessOf)}; "raftmq init witness" writes one`;
    logger.warn({ remedy }, 'witness has a node certificate, with which it can pose as a broker');
  }

  /** @throws MqError if the files are unusable, or the certificate is worse than the current one */
  #renew(files: Files): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.wallMs();
    const found = materialOf(files, this.#options);
    if (!isValid(found, nowMs) && isValid(this.current!, nowMs)) {
      const from = isoTime(found.fromMs);
      const through = isoTime(found.throughMs);
      throw invalid(`the certificate is valid only from ${from} to ${through}`);
    }
    this.current = found;
    logger.info({ expiresAt: isoTime(found.throughMs) }, 'TLS certificate reloaded');
  }

  /** Warns once a day that the certificate needs to be renewed. */
  #warnOfExpiry(): void {
    const { clock, logger } = this.#options;
    const { fromMs, throughMs } = this.current!;
    const leftMs = throughMs - clock.wallMs();
    if (leftMs > Math.min(RENEWED_BEFORE_MS, (throughMs - fromMs) * RENEWED_BEFORE_FRACTION))
      return;
    if (this.#reminders.pass(clock.monotonicMs()) === null) return;
    const what =
      leftMs > 0 ? 'expires soon' : 'has expired, so clients that verify it cannot connect';
    const hint = 'replace its files, which are reloaded without a restart';
    logger.warn({ expiresAt: isoTime(throughMs) }, `TLS certificate ${what}; ${hint}`);
  }
}

/** @throws MqError CONFIG_INVALID naming the setting whose file is unusable */
function materialOf(files: Files, { settings, witnessOf }: NodeCertificatesOptions): Material {
  const { certificate: cert, key, clusterCa, clientCa } = files;
  const parse = (name: keyof TlsSettings, pem: Buffer | null): X509Certificate[] =>
    pem === null ? [] : attempt(`setting "${name}"`, () => parseCertificates(pem));
  const chain = parse('tlsCertFile', cert);
  const clusterCas = parse('tlsClusterCaFile', clusterCa);
  const clientCas = parse('tlsClientCaFile', clientCa);
  const base = { cert, key, minVersion: TLS_VERSION_MIN } as const;
  const outgoing = attempt('the certificate or its key', () => {
    checkKeyPair(cert, key);
    return createSecureContext({ ...base, ca: clusterCa ?? undefined });
  });
  const own = chain[0]!;
  const issuers = issuersOf(chain, clusterCas);
  if (clusterCa !== null)
    checkNodeCertificate(own, issuers.length > 0, settings.tlsClusterNames, witnessOf);
  const ca = [clusterCa, clientCa].filter((pem) => pem !== null);
  // A resumed session has no certificate chain, so nodes that verify clients resume none.
  const verifying = ca.length === 0 ? {} : { ca, secureOptions: constants.SSL_OP_NO_TICKET };
  // During a rotation a CA file also has the old CA, which may expire.
  const lastOf = (cas: readonly X509Certificate[]): number =>
    cas.length === 0 ? Infinity : Math.max(...cas.map(expiryMs));
  return {
    files,
    server: { ...base, ...verifying },
    outgoing,
    clusterCas,
    clientCas,
    fromMs: Date.parse(own.validFrom),
    throughMs: expiryMs(own),
    caThroughMs: Math.min(...chain.slice(1).map(expiryMs), lastOf(issuers), lastOf(clientCas)),
  };
}

/** Refuses a certificate that the other nodes, which have the same settings, would refuse. */
function checkNodeCertificate(
  { subjectAltName, keyUsage }: X509Certificate,
  isIssued: boolean,
  clusterNames: readonly string[],
  witnessOf: string | undefined,
): void {
  const subject = 'the certificate in "tlsCertFile"';
  if (!isIssued)
    throw invalid(
      `${subject} was not issued by a CA in "tlsClusterCaFile"; add the CA there first, and append any intermediate certificates to "tlsCertFile"`,
    );
  const wanted =
    witnessOf === undefined
      ? `has none of the "tlsClusterNames" (${clusterNames.join(', ')}), or belongs to a witness`
      : `lacks the name ${witnessNameOf(witnessOf)}`;
  if (memberKindOf(subjectAltName, clusterNames, witnessOf) === null)
    throw invalid(
      `${subject} ${wanted}; its subject alternative names are: ${alternativeNames(subjectAltName).join(', ') || 'none'}`,
    );
  // Despite its name, `keyUsage` has the extended key usages, and is undefined without any.
  const usages = keyUsage as readonly string[] | undefined;
  if (usages !== undefined && !NODE_USAGES.every((usage) => usages.includes(usage)))
    throw invalid(`${subject} needs both extended key usages, serverAuth and clientAuth`);
}

function attempt<T>(subject: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw invalid(`${subject} is not usable: ${errorText(error)}`);
  }
}

function invalid(message: string): MqError {
  return new MqError('CONFIG_INVALID', message);
}

function expiryMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function isValid({ fromMs, throughMs }: Material, atMs: number): boolean {
  return fromMs <= atMs && atMs <= throughMs;
}

function isoTime(atMs: number): string {
  return new Date(atMs).toISOString();
}
