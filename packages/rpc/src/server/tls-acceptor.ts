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
  /**
   * Takes a client that negotiated HTTP/2.
   *
   * @param client `host:port` from a PROXY protocol header; null = use the socket's address
   */
  readonly taken: (socket: TLSSocket, client: string | null) => void;
  /** Takes a client without ALPN, such as a remoting client. By default it is refused. */
  readonly unnamed?: TlsAcceptorOptions['taken'] | undefined;
  /** The handshake failed, or was for another protocol. */
  readonly refused: (socket: Socket) => void;
}

/** When a certificate is valid, by the wall clock. */
interface Validity {
  readonly fromMs: number;
  readonly throughMs: number;
}

/** The interval at which the certificate files are checked for changes. */
const POLL_MS = 10_000;
const POLLS_PER_HOUR = 360;
const DAY_MS = 86_400_000;
/** Warn when a certificate expires within a week and within a fifth of its validity period. */
const RENEWED_BEFORE_MS = 7 * DAY_MS;
const RENEWED_BEFORE_SHARE = 0.2;

/**
 * Performs TLS handshakes. Reloads the certificate when its files change (certificate rotation):
 * new connections get the new certificate, and open connections continue.
 */
export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  /** Real client addresses by load balancer address, because a handshake yields a new socket. */
  readonly #clients = new Map<string, string>();
  readonly #reminders = new LogRateLimiter(DAY_MS);
  #server: Server | null = null;
  /** Pending while the certificate is generated on demand. */
  #loading: Promise<void> | null = null;
  #certificate: Certificate | null = null;
  #validity: Validity = { fromMs: 0, throughMs: 0 };
  #cancelReload: CancelTimer = () => undefined;
  #closed = false;
  /** Consecutive checks that found unusable files. */
  #failures = 0;

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
  }

  /** When the certificate in use expires, by the wall clock; 0 = none is loaded yet. */
  get expiresAtMs(): number {
    return this.#validity.throughMs;
  }

  /**
   * Loads or generates the certificate, unless it is generated on demand.
   *
   * @throws MqError CONFIG_INVALID if the certificate is unusable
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
    this.#warnOfExpiry();
    if ('certificateFile' in source) this.#scheduleReload();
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

  /** Stops checking the certificate files. */
  close(): void {
    this.#closed = true;
    this.#cancelReload();
  }

  #scheduleReload(): void {
    if (this.#closed) return;
    this.#cancelReload = this.#options.clock.setTimer(POLL_MS, () => {
      void this.#reloadIfChanged().then(() => this.#scheduleReload());
    });
  }

  async #reloadIfChanged(): Promise<void> {
    const { source, logger } = this.#options;
    try {
      const found = await loadCertificate(source);
      const { certificate, key } = this.#certificate!;
      if (!found.certificate.equals(certificate) || !found.key.equals(key)) this.#renew(found);
      this.#failures = 0;
    } catch (error) {
      // The two files are not replaced atomically, so only a second failure in a row is an error.
      if (++this.#failures % POLLS_PER_HOUR === 2)
        logger.error(
          { ...source, expiresAt: isoTime(this.expiresAtMs), error: errorText(error) },
          'TLS certificate reload failed, keeping the old certificate; check both files',
        );
    }
    this.#warnOfExpiry();
  }

  /** @throws MqError if the new certificate is not valid now while the current one is */
  #renew(found: Certificate): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.wallMs();
    const validity = validityOf(found);
    if (!isValid(validity, nowMs) && isValid(this.#validity, nowMs)) {
      const [from, through] = [isoTime(validity.fromMs), isoTime(validity.throughMs)];
      throw new MqError(
        'CONFIG_INVALID',
        `the certificate is valid only from ${from} to ${through}`,
      );
    }
    this.#server!.setSecureContext({ cert: found.certificate, key: found.key });
    this.#certificate = found;
    this.#validity = validity;
    const expiresAt = isoTime(validity.throughMs);
    logger.info({ expiresAt }, 'TLS certificate reloaded');
  }

  /** Warns once a day that the certificate needs to be renewed. */
  #warnOfExpiry(): void {
    const { clock, logger } = this.#options;
    const { fromMs, throughMs } = this.#validity;
    const leftMs = throughMs - clock.wallMs();
    if (leftMs > Math.min(RENEWED_BEFORE_MS, (throughMs - fromMs) * RENEWED_BEFORE_SHARE)) return;
    if (this.#reminders.pass(clock.monotonicMs()) === null) return;
    const what =
      leftMs > 0 ? 'expires soon' : 'has expired, so clients that verify it cannot connect';
    const hint = 'replace its files, which are reloaded without a restart';
    logger.warn({ expiresAt: isoTime(throughMs) }, `TLS certificate ${what}; ${hint}`);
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
