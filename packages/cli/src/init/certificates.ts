/* The certificate authority of `raftmq init`. All keys are ECDSA P-256, and all texts are PEM. */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  webcrypto,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import { UsageError } from '../command.js';

/** The name by which nodes recognize each other. No other certificate may have it. */
export const NODE_NAME = 'node.raftmq.internal';
export const CA_VALID_DAYS = 3_650;
const DAY_MS = 86_400_000;
/** By the curve or the type of a CA's key. */
const ALGORITHMS: Readonly<Record<string, { name: string; namedCurve?: string; hash: string }>> = {
  prime256v1: { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' },
  secp384r1: { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' },
  rsa: { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' },
};

export interface Authority {
  readonly certificate: string;
  readonly key: string;
}

/** Returns a private key in PKCS #8 format. */
export function createKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

export async function createAuthority(): Promise<Authority> {
  const key = createKey();
  // Trust stores look up a CA by its name, so the CAs of two clusters need different ones.
  const subject = `CN=RaftMQ CA ${randomBytes(4).toString('hex')}`;
  const certificate = await sign(key, key, {
    subject,
    issuer: subject,
    notAfter: new Date(Date.now() + CA_VALID_DAYS * DAY_MS),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    ],
  });
  return { certificate, key };
}

/** Issues certificates that expire together. */
export class Issuer {
  /** After `validDays`, or with the CA if that is earlier. */
  readonly expiresAt: Date;
  readonly #authority: Authority;

  /** @throws UsageError if the CA has expired, or the key is not its own */
  constructor(authority: Authority, validDays: number) {
    const ca = new X509Certificate(authority.certificate);
    if (!ca.checkPrivateKey(createPrivateKey(authority.key)))
      throw new UsageError('ca.key does not belong to ca.crt; restore both from your backup');
    const caExpiresAtMs = Date.parse(ca.validTo);
    if (caExpiresAtMs <= Date.now())
      throw new UsageError(`ca.crt expired on ${ca.validTo}; replace the CA`);
    this.#authority = authority;
    this.expiresAt = new Date(Math.min(caExpiresAtMs, Date.now() + validDays * DAY_MS));
  }

  /** @param names host names and IP addresses */
  issue(
    role: 'node' | 'console' | 'witness',
    key: string,
    names: readonly string[],
  ): Promise<string> {
    const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
    const all = [...new Set(role === 'node' ? [...names, NODE_NAME] : names)];
    const ca = new x509.X509Certificate(this.#authority.certificate);
    return sign(key, this.#authority.key, {
      subject: `CN=RaftMQ ${role}`,
      // As encoded, because another CA may use other string types.
      issuer: ca.subjectName,
      notAfter: this.expiresAt,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension(
          role === 'console' ? [serverAuth] : [serverAuth, clientAuth],
        ),
        new x509.SubjectAlternativeNameExtension(
          all.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
        ),
      ],
    });
  }
}

async function sign(
  subjectKey: string,
  issuerKey: string,
  fields: {
    subject: string;
    issuer: string | x509.Name;
    notAfter: Date;
    extensions: x509.Extension[];
  },
): Promise<string> {
  const publicOf = (key: string): x509.PublicKey =>
    new x509.PublicKey(createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString());
  const signingKey = createPrivateKey(issuerKey);
  const kind = signingKey.asymmetricKeyDetails?.namedCurve ?? signingKey.asymmetricKeyType!;
  const algorithm = ALGORITHMS[kind];
  if (algorithm === undefined)
    throw new UsageError(`the key of the CA is ${kind}; it must be RSA, P-256 or P-384`);
  const issuerDer = signingKey.export({ type: 'pkcs8', format: 'der' });
  const certificate = await x509.X509CertificateGenerator.create({
    ...fields,
    // The clock of a host may be behind that of this machine.
    notBefore: new Date(Date.now() - DAY_MS),
    publicKey: publicOf(subjectKey),
    signingKey: await webcrypto.subtle.importKey('pkcs8', issuerDer, algorithm, false, ['sign']),
    signingAlgorithm: algorithm,
    // Strict verifiers require the key identifiers.
    extensions: [
      ...fields.extensions,
      await x509.SubjectKeyIdentifierExtension.create(publicOf(subjectKey)),
      await x509.AuthorityKeyIdentifierExtension.create(publicOf(issuerKey)),
    ],
  });
  return `${certificate.toString('pem')}\n`;
}
