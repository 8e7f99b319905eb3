import { readFileSync } from 'node:fs';
import { isIP, type OnReadOpts, type Socket } from 'node:net';
import { checkServerIdentity, connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { errorText, MqError } from '@raftmq/base';
import { checkKeyPair, parseCertificates, TLS_VERSION_MIN } from './x509.js';

/**
 * The TLS options of a client. `{}` verifies the server with the CAs that Node.js trusts.
 *
 * Each new connection reads the files, so you can replace them at run time. While a file is
 * invalid, its last valid content is used.
 */
export interface ClientTls {
  /** false accepts any certificate, and so does not protect from impersonation. Default: true. */
  readonly verify?: boolean;
  /** The CA certificates that servers are verified with, PEM. Default: those of Node.js. */
  readonly rootCertificates?: Buffer;
  /** A PEM file with such CA certificates. */
  readonly rootCertificatesFile?: string;
  /** A PEM file with the client's certificate, for servers that require one. Needs `keyFile`. */
  readonly certificateFile?: string;
  /** A PEM file with the private key of `certificateFile`. */
  readonly keyFile?: string;
  /** The name that every server's certificate must have. Default: the host of its address. */
  readonly serverName?: string;
}

/** Where to connect to. With `socket`, the handshake runs on that connection. */
export interface TlsTarget {
  readonly host: string;
  readonly port?: number;
  readonly socket?: Socket;
  readonly onread?: OnReadOpts;
  readonly ALPNProtocols?: string[];
}

/** Opens TLS connections. The message of a handshake error includes a remedy. */
export interface TlsDialer {
  /** @throws MqError CONFIG_INVALID if a file has never been usable */
  readonly dial: (target: TlsTarget) => TLSSocket;
}

/** The kinds of handshake failures that have different remedies. */
export type TlsFailure = 'untrusted' | 'name' | 'expired' | 'no-tls' | 'other';

const FAILURES: readonly (readonly [RegExp, TlsFailure])[] = [
  [/^ERR_TLS_CERT_ALTNAME/, 'name'],
  [/^CERT_(HAS_EXPIRED|NOT_YET_VALID)/, 'expired'],
  [/SELF_SIGNED|^UNABLE_TO_|^CERT_|^INVALID_(CA|PURPOSE)/, 'untrusted'],
  [/^(ECONNRESET|EPIPE|EPROTO|ERR_SSL_WRONG_VERSION_NUMBER)$/, 'no-tls'],
  [/^ERR_(SSL|TLS)_/, 'other'],
];

const REMEDIES: Readonly<Record<TlsFailure, string>> = {
  untrusted:
    'give the client the certificate of the CA (--tls-ca, tls.rootCertificatesFile), or for a test skip the verification (--insecure, tls.verify)',
  name: 'connect to a name in the certificate, or set one (--tls-server-name, tls.serverName)',
  expired: "renew the server's certificate, or correct this machine's clock",
  'no-tls': 'check the port, and that tlsMode is not disabled there',
  other: "check the server's log; TLS 1.2 or newer is required",
};

/**
 * Connects with TLS.
 *
 * @param remedyOf called if the handshake fails; its result is appended to the error's message
 */
export function dialTls(
  options: TlsTarget & ConnectionOptions,
  remedyOf: (failure: TlsFailure, reason: string) => string,
): TLSSocket {
  // The name for SNI, which does not allow IP addresses.
  const sni = isIP(options.host) === 0 ? { servername: options.host } : {};
  const socket = connect({ ...sni, minVersion: TLS_VERSION_MIN, ...options }).setNoDelay();
  const explain = (error: NodeJS.ErrnoException & { readonly reason?: string }): void => {
    const failure = FAILURES.find(([code]) => code.test(error.code ?? ''))?.[1];
    if (failure === undefined) return;
    // The message of an OpenSSL error has file names and codes around its reason.
    const reason = failure === 'name' ? error.message : (error.reason ?? error.message);
    error.message = `${reason}; ${remedyOf(failure, reason)}`;
  };
  return socket.once('error', explain).once('secureConnect', () => socket.off('error', explain));
}

/** Opens the TLS connections of a client. */
export class ClientDialer implements TlsDialer {
  readonly #tls: ClientTls;
  #roots: Buffer | undefined;
  #identity: { readonly cert: Buffer; readonly key: Buffer } | undefined;

  constructor(tls: ClientTls) {
    this.#tls = tls;
    this.#roots = tls.rootCertificates;
  }

  dial(target: TlsTarget): TLSSocket {
    const { verify, serverName } = this.#tls;
    this.readFiles();
    return dialTls(
      {
        ...target,
        ...this.#identity,
        ca: this.#roots,
        rejectUnauthorized: verify !== false,
        ...(serverName === undefined ? {} : nameOptions(serverName)),
      },
      (failure) => REMEDIES[failure],
    );
  }

  /** @throws MqError CONFIG_INVALID if a file has never been usable */
  readFiles(): void {
    const { rootCertificatesFile, certificateFile, keyFile } = this.#tls;
    if (rootCertificatesFile !== undefined) {
      this.#roots = orLast(this.#roots, `no root certificates in ${rootCertificatesFile}`, () => {
        const roots = readFileSync(rootCertificatesFile);
        parseCertificates(roots);
        return roots;
      });
    }
    if (certificateFile === undefined && keyFile === undefined) return;
    if (certificateFile === undefined || keyFile === undefined)
      throw new MqError('CONFIG_INVALID', 'give both tls.certificateFile and tls.keyFile');
    const problem = `cannot use the client certificate ${certificateFile} with the key ${keyFile}`;
    this.#identity = orLast(this.#identity, problem, () => {
      const identity = { cert: readFileSync(certificateFile), key: readFileSync(keyFile) };
      checkKeyPair(identity.cert, identity.key);
      return identity;
    });
  }
}

function nameOptions(name: string): Pick<ConnectionOptions, 'servername' | 'checkServerIdentity'> {
  return {
    ...(isIP(name) === 0 ? { servername: name } : {}),
    checkServerIdentity: (_host, certificate) => checkServerIdentity(name, certificate),
  };
}

function orLast<T>(last: T | undefined, problem: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (last !== undefined) return last;
    throw new MqError('CONFIG_INVALID', `${problem}: ${errorText(error)}`, { cause: error });
  }
}

/** Accepts a client's options or a node's dialer; null = plaintext. */
export function dialerOf(tls: ClientTls | TlsDialer | null): TlsDialer | null {
  if (tls === null) return null;
  return (tls as Partial<TlsDialer>).dial === undefined
    ? new ClientDialer(tls as ClientTls)
    : (tls as TlsDialer);
}
