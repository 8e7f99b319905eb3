import { X509Certificate } from 'node:crypto';
import { type Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import {
  errorText,
  LogRateLimiter,
  MqError,
  type CancelTimer,
  type Clock,
  type Logger,
} from '@raftmq/base';
import { loadCertificate, type Certificate, type TlsSource } from '../certificate.js';
import { addressOf } from './server-connection.js';

interface TlsAcceptorOptions {
  readonly source: TlsSource;
  readonly handshakeTimeoutMs: number;
  readonly logger: Logger;
  readonly clock: Clock;
  /** A client that speaks HTTP/2. @param client `host:port` that a load balancer told; null = the socket knows */
  readonly taken: (socket: TLSSocket, client: string | null) => void;
  /** The same for one that names no protocol, as classic clients do. Left out: it is refused. */
  readonly unnamed?: TlsAcceptorOptions['taken'] | undefined;
  /** The handshake failed, or was for another protocol. */
  readonly refused: (socket: Socket) => void;
}

/** When a certificate is valid, by the wall clock. */
interface Validity {
  readonly fromMs: number;
  readonly throughMs: number;
}

/** Time between two looks at the files of the certificate. */
const LOOK_MS = 10_000;
const LOOKS_PER_HOUR = 360;
const DAY_MS = 86_400_000;
/** A certificate that ends within a week, or within a fifth of its life, should have been renewed. */
const RENEWED_BEFORE_MS = 7 * DAY_MS;
const RENEWED_BEFORE_SHARE = 0.2;

/**
 * Makes the TLS handshake of connections that began with one. The files of a certificate are read again when they change:
 * new connections get the new one, and those that are open go on.
 */
export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  /** What load balancers told, by their own addresses: the socket that comes out of a handshake is another one. */
  readonly #clients = new Map<string, string>();
  readonly #reminders = new LogRateLimiter(DAY_MS);
  #server: Server | null = null;
  /** The certificate is being made for those who wait for it. */
  #loading: Promise<void> | null = null;
  #certificate: Certificate | null = null;
  #validity: Validity = { fromMs: 0, throughMs: 0 };
  #cancelLook: CancelTimer = () => undefined;
  #closed = false;
  /** Looks in a row that found files which cannot be used. */
  #failures = 0;

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
  }

  /** When the certificate in use ends, by the wall clock; 0 = none is loaded yet. */
  get expiresAtMs(): number {
    return this.#validity.throughMs;
  }

  /**
   * Loads the certificate, or makes it if it is to be kept.
   * @throws MqError CONFIG_INVALID when it cannot be used
   */
  async open(): Promise<void> {
    const { source } = this.#options;
    const isMadeOnDemand = 'selfSignedDirectory' in source && source.selfSignedDirectory === null;
    if (!isMadeOnDemand) await this.#load();
  }

  async #load(): Promise<void> {
    const { source, handshakeTimeoutMs, taken, unnamed, refused } = this.#options;
    const found = await loadCertificate(source);
    let server: Server;
    try {
      server = createServer({
        cert: found.certificate,
        key: found.key,
        ALPNProtocols: ['h2'],
        handshakeTimeout: handshakeTimeoutMs,
      });
    } catch (error) {
      throw new MqError(
        'CONFIG_INVALID',
        `the certificate or its key is not usable: ${errorText(error)}`,
        { cause: error },
      );
    }
    server.on('tlsClientError', (_error, socket) => refused(socket));
    server.on('secureConnection', (socket) => {
      const take = socket.alpnProtocol === 'h2' ? taken : unnamed;
      if (take !== undefined) take(socket, this.#clients.get(addressOf(socket)) ?? null);
      else refused(socket);
    });
    this.#server = server;
    this.#certificate = found;
    this.#validity = validityOf(found);
    this.#remind();
    if ('certificateFile' in source) this.#lookLater();
  }

  /** Takes over a connection whose first bytes were put back unread; `client` as in the options. */
  take(socket: Socket, client: string | null): void {
    if (client !== null) {
      const address = addressOf(socket);
      this.#clients.set(address, client);
      socket.once('close', () => this.#clients.delete(address));
    }
    if (this.#server !== null) {
      this.#server.emit('connection', socket);
      return;
    }
    this.#loading ??= this.#load();
    this.#loading.then(
      () => this.#server!.emit('connection', socket),
      () => this.#options.refused(socket),
    );
  }

  /** Looks at the files no more. */
  close(): void {
    this.#closed = true;
    this.#cancelLook();
  }

  #lookLater(): void {
    if (this.#closed) return;
    this.#cancelLook = this.#options.clock.setTimer(LOOK_MS, () => {
      void this.#look().then(() => this.#lookLater());
    });
  }

  async #look(): Promise<void> {
    const { source, logger } = this.#options;
    try {
      const found = await loadCertificate(source);
      const { certificate, key } = this.#certificate!;
      if (!found.certificate.equals(certificate) || !found.key.equals(key)) this.#renew(found);
      this.#failures = 0;
    } catch (error) {
      // The two files are renewed one after the other: only when the next look finds no pair either is something wrong.
      if (++this.#failures % LOOKS_PER_HOUR === 2)
        logger.error(
          { ...source, expiresAt: isoTime(this.expiresAtMs), error: errorText(error) },
          'the renewed certificate cannot be used, and the old one stays: check both files',
        );
    }
    this.#remind();
  }

  /** @throws when it is worse than the one in use, which stays */
  #renew(found: Certificate): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.wallMs();
    const validity = validityOf(found);
    if (!isValid(validity, nowMs) && isValid(this.#validity, nowMs)) {
      const [from, through] = [isoTime(validity.fromMs), isoTime(validity.throughMs)];
      throw new MqError('CONFIG_INVALID', `it is valid from ${from} to ${through} only`);
    }
    this.#server!.setSecureContext({ cert: found.certificate, key: found.key });
    this.#certificate = found;
    this.#validity = validity;
    const expiresAt = isoTime(validity.throughMs);
    logger.info({ expiresAt }, 'the certificate was renewed: new connections get it');
  }

  /** Says once a day that the certificate should have been renewed. */
  #remind(): void {
    const { clock, logger } = this.#options;
    const { fromMs, throughMs } = this.#validity;
    const leftMs = throughMs - clock.wallMs();
    if (leftMs > Math.min(RENEWED_BEFORE_MS, (throughMs - fromMs) * RENEWED_BEFORE_SHARE)) return;
    if (this.#reminders.pass(clock.monotonicMs()) === null) return;
    const what = leftMs > 0 ? 'ends soon' : 'has ended: clients that verify it do not connect';
    const hint = 'put a new one into its files, they are read without a restart';
    logger.warn({ expiresAt: isoTime(throughMs) }, `the certificate ${what}; ${hint}`);
  }
}

function validityOf({ certificate }: Certificate): Validity {
  const { validFrom, validTo } = new X509Certificate(certificate);
  return { fromMs: Date.parse(validFrom), throughMs: Date.parse(validTo) };
}

function isValid({ fromMs, throughMs }: Validity, atMs: number): boolean {
  return fromMs <= atMs && atMs <= throughMs;
}

function isoTime(ms: number): string {
  return new Date(ms).toISOString();
}
