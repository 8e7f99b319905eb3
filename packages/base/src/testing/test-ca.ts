import { generateKeyPairSync, randomBytes, sign, type KeyObject } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';

interface IssueOptions {
  /** Subject alternative names: DNS names and IPv4 addresses. Default: loopback. */
  readonly names?: readonly string[];
  /** Days from now until the certificate expires; negative = expired. Default: 365. */
  readonly days?: number;
  /** The extended key usages. Default: both. */
  readonly usages?: readonly ('server' | 'client')[];
}

const NODE_NAME = 'node.raftmq.test';
const LOOPBACK = ['localhost', '127.0.0.1'];
const DAY_MS = 86_400_000;
/** The object identifiers of RFC 5280 and RFC 5758, DER-encoded. */
const OID = {
  commonName: '550403',
  ecdsaWithSha256: '2a8648ce3d040302',
  basicConstraints: '551d13',
  subjectAltName: '551d11',
  extendedKeyUsage: '551d25',
  server: '2b06010505070301',
  client: '2b06010505070302',
};

/** A certificate authority for tests. It writes ECDSA P-256 certificates into a directory. */
export class TestCa {
  /** The path of the CA's certificate. */
  readonly file: string;
  readonly #directory: string;
  readonly #name: string;
  readonly #key: KeyObject;
  /** The intermediate certificates that follow each issued certificate. */
  readonly #chain: string;

  /** @param options `parent` makes this an intermediate CA */
  constructor(directory: string, options: { name?: string; days?: number; parent?: TestCa } = {}) {
    const { name = 'ca', days = 3650, parent } = options;
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    this.#directory = directory;
    this.#name = name;
    this.#key = privateKey;
    const isCa = extension(OID.basicConstraints, sequence(der(0x01, Buffer.of(0xff))));
    const pem = (parent ?? this).#sign(name, publicKey, days, [isCa]);
    this.#chain = parent === undefined ? '' : pem + parent.#chain;
    this.file = join(directory, `${name}.crt`);
    mkdirSync(directory, { recursive: true });
    writeFileSync(this.file, pem);
  }

  /** Writes `NAME.crt` and `NAME.key`, replacing earlier files. */
  issue(name: string, options: IssueOptions = {}): { certificateFile: string; keyFile: string } {
    const { names = LOOPBACK, days = 365, usages = ['server', 'client'] } = options;
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const pem = this.#sign(name, publicKey, days, [
      extension(OID.subjectAltName, sequence(...names.map(alternativeName))),
      extension(OID.extendedKeyUsage, sequence(...usages.map((usage) => oid(OID[usage])))),
    ]);
    const certificateFile = join(this.#directory, `${name}.crt`);
    const keyFile = join(this.#directory, `${name}.key`);
    writeFileSync(certificateFile, pem + this.#chain);
    writeFileSync(keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
    return { certificateFile, keyFile };
  }

  /** Issues a certificate for brokers and NameServers on loopback, and returns their settings. */
  nodeSettings(
    name = 'node',
    options: IssueOptions = {},
  ): Record<'tlsCertFile' | 'tlsKeyFile' | 'tlsClusterCaFile' | 'tlsClusterNames', string> {
    const files = this.issue(name, { names: [...LOOPBACK, NODE_NAME], ...options });
    return {
      tlsCertFile: files.certificateFile,
      tlsKeyFile: files.keyFile,
      tlsClusterCaFile: this.file,
      tlsClusterNames: NODE_NAME,
    };
  }

  #sign(subject: string, key: KeyObject, days: number, extensions: readonly Buffer[]): string {
    const algorithm = sequence(oid(OID.ecdsaWithSha256));
    const body = sequence(
      der(0xa0, der(0x02, Buffer.of(2))),
      der(0x02, Buffer.of(1), randomBytes(8)),
      algorithm,
      distinguishedName(this.#name),
      sequence(time(-90), time(days)),
      distinguishedName(subject),
      key.export({ type: 'spki', format: 'der' }),
      der(0xa3, sequence(...extensions)),
    );
    const signature = der(0x03, Buffer.of(0), sign('sha256', body, this.#key));
    const lines = sequence(body, algorithm, signature)
      .toString('base64')
      .match(/.{1,64}/g)!;
    return ['-----BEGIN CERTIFICATE-----', ...lines, '-----END CERTIFICATE-----', ''].join('\n');
  }
}

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const size = content.length;
  const length = size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size];
  return Buffer.concat([Buffer.of(tag, ...length), content]);
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(0x30, ...parts);
}

function oid(hex: string): Buffer {
  return der(0x06, Buffer.from(hex, 'hex'));
}

function extension(id: string, value: Buffer): Buffer {
  return sequence(oid(id), der(0x04, value));
}

function distinguishedName(name: string): Buffer {
  return sequence(der(0x31, sequence(oid(OID.commonName), der(0x0c, Buffer.from(name)))));
}

function alternativeName(name: string): Buffer {
  return isIPv4(name)
    ? der(0x87, Buffer.from(name.split('.').map(Number)))
    : der(0x82, Buffer.from(name));
}

/** A UTCTime this many days from now. */
function time(days: number): Buffer {
  const digits = new Date(Date.now() + days * DAY_MS).toISOString().replace(/\D/g, '');
  return der(0x17, Buffer.from(`${digits.slice(2, 14)}Z`));
}
