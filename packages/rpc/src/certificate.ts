import type * as X509 from '@peculiar/x509';
import { createPrivateKey, KeyObject, webcrypto, X509Certificate } from 'node:crypto';
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { errorText, MqError, nodeDisk } from '@raftmq/base';

/**
 * The source of a server's certificate: the operator's files, or a directory for a self-signed
 * certificate. Without a directory, one is generated in memory for the first TLS client.
 */
export type TlsSource =
  | { readonly certificateFile: string; readonly keyFile: string }
  | { readonly selfSignedDirectory: string | null };

/** A certificate chain and its private key, PEM. Never log the key. */
export interface Certificate {
  readonly certificate: Buffer;
  readonly key: Buffer;
}

const CERTIFICATE_FILE = 'server-cert.pem';
const KEY_FILE = 'server-key.pem';
const VALID_MS = 3_653 * 86_400_000;
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/**
 * Reads the certificate. In self-signed mode, generates and stores it at the first start (the key
 * with mode 0600), so that it survives restarts. A damaged certificate is generated again.
 *
 * @throws MqError CONFIG_INVALID if a file cannot be read or written
 */
export async function loadCertificate(source: TlsSource): Promise<Certificate> {
  if ('certificateFile' in source) {
    return {
      certificate: await readPem(source.certificateFile),
      key: await readPem(source.keyFile),
    };
  }
  if (source.selfSignedDirectory === null) return makeSelfSigned();
  const certificateFile = join(source.selfSignedDirectory, CERTIFICATE_FILE);
  const keyFile = join(source.selfSignedDirectory, KEY_FILE);
  try {
    const kept = { certificate: await readFile(certificateFile), key: await readFile(keyFile) };
    if (isIntact(kept)) return kept;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
      throw new MqError('CONFIG_INVALID', `cannot read the certificate: ${errorText(error)}`, {
        cause: error,
      });
    }
  }
  const generated = await makeSelfSigned();
  try {
    await mkdir(source.selfSignedDirectory, { recursive: true, mode: 0o700 });
    await writeWhole(keyFile, generated.key);
    await writeWhole(certificateFile, generated.certificate);
  } catch (error) {
    throw new MqError(
      'CONFIG_INVALID',
      `cannot store the self-signed certificate: ${errorText(error)}`,
      { cause: error },
    );
  }
  return generated;
}

function isIntact({ certificate, key }: Certificate): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}

/** @throws MqError CONFIG_INVALID if the file cannot be read */
export async function readPem(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (error) {
    throw new MqError('CONFIG_INVALID', `cannot read the TLS file ${path}: ${errorText(error)}`, {
      cause: error,
    });
  }
}

async function writeWhole(path: string, bytes: Buffer): Promise<void> {
  const temporary = `${path}.${process.pid}.tmp`;
  await writeFile(temporary, bytes, { mode: 0o600, flush: true });
  await chmod(temporary, 0o600);
  await nodeDisk.rename(temporary, path);
}

/**
 * Generates an ECDSA P-256 certificate for this host and loopback. Loads the large library lazily.
 */
export async function makeSelfSigned(
  name = 'RaftMQ',
  notBefore = new Date(),
  notAfter = new Date(notBefore.getTime() + VALID_MS),
): Promise<Certificate> {
  // Not `import()`: users run brokers in Jest, which rejects it in installed packages.
  // eslint-disable-next-line @typescript-eslint/no-require-imports
  const x509 = require('@peculiar/x509') as typeof X509;
  const { digitalSignature, keyEncipherment } = x509.KeyUsageFlags;
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: `CN=${name}`,
    notBefore,
    notAfter,
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(false),
      new x509.KeyUsagesExtension(digitalSignature | keyEncipherment),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.SubjectAlternativeNameExtension([
        { type: 'dns', value: 'localhost' },
        { type: 'dns', value: hostname() },
        { type: 'ip', value: '127.0.0.1' },
        { type: 'ip', value: '::1' },
      ]),
    ],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { certificate: Buffer.from(`${certificate.toString('pem')}\n`), key: Buffer.from(key) };
}
