import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorText, MqError } from '@raftmq/base';

/** How a client verifies the server's TLS certificate. */
export interface ClientTls {
  /** false accepts any certificate, as RocketMQ's own clients do. */
  readonly verify: boolean;
  /** Certificates that servers are verified with, PEM. Default: those that come with Node.js. */
  readonly rootCertificates?: Buffer;
  /**
   * A file with root certificates. Each new connection reads it, so it can be replaced at run time.
   * While the file is invalid, its last valid content is used.
   */
  readonly rootCertificatesFile?: string;
}

/** The root certificates of one channel. */
export class RootCertificates {
  readonly #file: string | undefined;
  #last: Buffer | undefined;

  constructor({ rootCertificates, rootCertificatesFile }: ClientTls) {
    this.#last = rootCertificates;
    this.#file = rootCertificatesFile;
  }

  /**
   * Returns the certificates for a new connection; undefined = those of Node.js.
   *
   * @throws MqError CONFIG_INVALID if the file has never contained a certificate
   */
  read(): Buffer | undefined {
    if (this.#file === undefined) return this.#last;
    try {
      const found = readFileSync(this.#file);
      // Throws when there is none in it.
      new X509Certificate(found);
      this.#last = found;
    } catch (error) {
      if (this.#last === undefined) {
        const details = `no root certificates in ${this.#file}: ${errorText(error)}`;
        throw new MqError('CONFIG_INVALID', details, { cause: error });
      }
    }
    return this.#last;
  }
}
