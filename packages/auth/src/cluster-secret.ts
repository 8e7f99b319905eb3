import {
  createCipheriv,
  createSecretKey,
  hash,
  randomBytes,
  timingSafeEqual,
  type KeyObject,
} from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorText, MqError } from '@raftmq/base';
import { type CallSigner } from '@raftmq/rpc';

/** Header that counts how often a request was passed on between replicas. */
export const FORWARDED_HEADER = 'x-raftmq-forwarded';
/** Header with the address of the client of a request that was passed on. */
export const FORWARDED_PEER_HEADER = 'x-raftmq-peer';
/** Header with the time that a request spent at the replica that passed it on, in milliseconds. */
export const FORWARDED_AGE_HEADER = 'x-raftmq-age-ms';
/** Header with the broker group that a request was passed on to. */
export const FORWARDED_GROUP_HEADER = 'x-raftmq-group';
/** Header by which a call proves that a broker made it. */
export const SIGNATURE_HEADER = 'x-raftmq-signature';

/** Those that say for whom a call is made. Brokers of other versions have to sign the same ones. */
const SIGNED_HEADERS = [
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  FORWARDED_AGE_HEADER,
  FORWARDED_GROUP_HEADER,
  'x-mq-client-id',
  'x-mq-namespace',
];
const SECRET_LENGTH_MIN = 32;
/** The one in use, and the one before or after it. */
const SECRETS_MAX = 2;
const NONCE_BYTES = 12;
const COUNTER_BYTES = 6;
const TAG_BYTES = 16;

/** What is signed of a gRPC call, in front of its request. No header can hold a line feed. */
export function callWords(path: string, header: (name: string) => string | null): string {
  let words = `${path}\n`;
  for (const name of SIGNED_HEADERS) words += `${header(name)?.trim() ?? ''}\n`;
  return words;
}

/** What the brokers and NameServers of a cluster know, and no client. It never travels (docs/adr/0023-one-authorizer.md). */
export class ClusterSecret {
  readonly #keys: readonly KeyObject[];
  readonly #nonce = randomBytes(NONCE_BYTES);

  /** @param file one or two secrets, a line each @throws MqError CONFIG_INVALID */
  constructor(file: string) {
    const wrong = (reason: string): MqError =>
      new MqError(
        'CONFIG_INVALID',
        `setting "clusterSecretFile": ${reason}. Make it once with "openssl rand -hex 32", and copy it to all brokers and NameServers`,
      );
    let secrets: readonly string[];
    try {
      secrets = readFileSync(file, 'utf8').match(/\S+/g) ?? [];
    } catch (error) {
      throw wrong(errorText(error));
    }
    const isShort = secrets.some(({ length }) => length < SECRET_LENGTH_MIN);
    if (isShort || secrets.length === 0 || secrets.length > SECRETS_MAX)
      throw wrong(
        `${file} must hold one or two secrets of ${SECRET_LENGTH_MIN} or more characters without blanks`,
      );
    this.#keys = secrets.map((secret) => createSecretKey(hash('sha256', secret, 'buffer')));
  }

  /** For channels to brokers and NameServers. */
  readonly signCall: CallSigner = (path, headers, request) => {
    const words = callWords(path, (name) => headers[name] ?? null);
    return Object.assign({}, headers, { [SIGNATURE_HEADER]: this.sign(words, request) });
  };

  /** A nonce, and the GMAC of words and body by the first secret, as base64url. */
  sign(words: string, body: Buffer | null): string {
    const nonce = this.#nonce;
    // No nonce may be used twice with one key, in any process: each counts on from a random one.
    nonce.writeUIntBE(
      (nonce.readUIntBE(0, COUNTER_BYTES) + 1) % 256 ** COUNTER_BYTES,
      0,
      COUNTER_BYTES,
    );
    return Buffer.concat([nonce, gmac(this.#keys[0]!, nonce, words, body)]).toString('base64url');
  }

  /** Whether any of the secrets made this signature. */
  hasSigned(signature: string, words: string, body: Buffer | null): boolean {
    const given = Buffer.from(signature, 'base64url');
    if (given.length !== NONCE_BYTES + TAG_BYTES) return false;
    const [nonce, tag] = [given.subarray(0, NONCE_BYTES), given.subarray(NONCE_BYTES)];
    return this.#keys.some((key) => timingSafeEqual(tag, gmac(key, nonce, words, body)));
  }
}

/** AES-GCM with nothing to encrypt (NIST SP 800-38D): for a batch of messages several times as fast as HMAC-SHA256. */
function gmac(key: KeyObject, nonce: Buffer, words: string, body: Buffer | null): Buffer {
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(words));
  if (body !== null) cipher.setAAD(body);
  cipher.final();
  return cipher.getAuthTag();
}
