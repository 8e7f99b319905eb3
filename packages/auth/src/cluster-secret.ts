import {
  createCipheriv,
  createSecretKey,
  hash,
  hkdfSync,
  randomBytes,
  timingSafeEqual,
  type KeyObject,
} from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorText, MqError, isWorldReadable } from '@raftmq/base';
import { type CallSigner } from '@raftmq/rpc';

/** Header with the number of times that a request has been forwarded between replicas. */
export const FORWARDED_HEADER = 'x-raftmq-forwarded';
/** Header with the address of the client that sent a forwarded request. */
export const FORWARDED_PEER_HEADER = 'x-raftmq-peer';
/** Header with the milliseconds that a request spent on the forwarding replica. */
export const FORWARDED_AGE_HEADER = 'x-raftmq-age-ms';
/** Header with the broker group to which a request was forwarded. */
export const FORWARDED_GROUP_HEADER = 'x-raftmq-group';
/** Header with the identity of a forwarded request's caller; see identity.ts. */
export const FORWARDED_USER_HEADER = 'x-raftmq-user';
/** Header with the envelope of a forwarded gRPC call, unless it is empty. */
export const FORWARDED_ENVELOPE_HEADER = 'x-raftmq-envelope';
/** Header with which a broker says that its data directory may be a copy (ADR 0103). */
export const COPY_HEADER = 'x-raftmq-copy';
/** Header with the signature that authenticates a broker. */
export const SIGNATURE_HEADER = 'x-raftmq-signature';

/**
 * Header with a signature over no call. It only lifts the limits of an unauthenticated connection,
 * which must happen before the body of the first call is read.
 */
export const BROKER_TOKEN_HEADER = 'x-raftmq-token';

/** Differs from every other signed text, which has a line feed or names a replica. */
const TOKEN_TEXT = 'token';
/** The headers that describe the original caller. All broker versions must sign the same list. */
const SIGNED_HEADERS = [
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  FORWARDED_AGE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_ENVELOPE_HEADER,
  'x-mq-client-id',
  'x-mq-namespace',
];
const SECRET_LENGTH_MIN = 32;
/** The current secret, and the previous or next secret during a rotation. */
const SECRETS_MAX = 2;
const NONCE_BYTES = 12;
const COUNTER_BYTES = 6;
const TAG_BYTES = 16;
const DERIVED_KEY_BYTES = 32;

/** The text that is signed before the request bytes. A header cannot contain a line feed. */
export function signedTextOf(path: string, header: (name: string) => string | null): string {
  // Versions without users sign the same text, as long as no user is forwarded.
  const user = header(FORWARDED_USER_HEADER);
  let signedText = user === null ? `${path}\n` : `${path} ${user}\n`;
  for (const name of SIGNED_HEADERS) signedText += `${header(name)?.trim() ?? ''}\n`;
  return signedText;
}

/**
 * The shared secret of a cluster's brokers and NameServers. It signs and verifies calls, and is
 * never sent over the network (docs/internals/adr/0023-one-authorizer.md).
 */
export class ClusterSecret {
  /** The mode of the file lets every user of this machine read it. */
  readonly isWorldReadable: boolean;
  readonly #keys: readonly KeyObject[];
  readonly #nonce = randomBytes(NONCE_BYTES);
  #token: string | null = null;
  readonly #derived = new Map<string, readonly Buffer[]>();

  /**
   * @param file contains one or two secrets, one per line
   * @param content of a file that is yet to be written
   * @throws MqError CONFIG_INVALID
   */
  constructor(file: string, content?: string) {
    const wrong = (reason: string): MqError =>
      new MqError(
        'CONFIG_INVALID',
        `setting "clusterSecretFile": ${reason}. Create the file once with "openssl rand -hex 32", and copy it to all brokers and NameServers`,
      );
    let secrets: readonly string[];
    try {
      secrets = (content ?? readFileSync(file, 'utf8')).match(/\S+/g) ?? [];
      this.isWorldReadable = content === undefined && isWorldReadable(file);
    } catch (error) {
      throw wrong(errorText(error));
    }
    const isShort = secrets.some(({ length }) => length < SECRET_LENGTH_MIN);
    if (isShort || secrets.length === 0 || secrets.length > SECRETS_MAX)
      throw wrong(
        `${file} must hold one or two secrets of ${SECRET_LENGTH_MIN} or more characters without spaces`,
      );
    this.#keys = secrets.map((secret) => createSecretKey(hash('sha256', secret, 'buffer')));
  }

  /** Adds the signature header to calls on channels to brokers and NameServers. */
  readonly signCall: CallSigner = (path, headers, request) => {
    const signedText = signedTextOf(path, (name) => headers[name] ?? null);
    return Object.assign({}, headers, {
      [BROKER_TOKEN_HEADER]: (this.#token ??= this.sign(TOKEN_TEXT, null)),
      [SIGNATURE_HEADER]: this.sign(signedText, request),
    });
  };

  /** Whether a broker made this value of {@link BROKER_TOKEN_HEADER}. */
  isToken(token: string | null): boolean {
    return token !== null && this.hasSigned(token, TOKEN_TEXT, null);
  }

  /** Returns a nonce and the GMAC of the text and body under the first secret, as base64url. */
  sign(signedText: string, body: Buffer | null): string {
    const nonce = this.#nonce;
    // A nonce must never repeat under one key, even across processes, so each process counts up
    // from a random value.
    nonce.writeUIntBE(
      (nonce.readUIntBE(0, COUNTER_BYTES) + 1) % 256 ** COUNTER_BYTES,
      0,
      COUNTER_BYTES,
    );
    return Buffer.concat([nonce, gmac(this.#keys[0]!, nonce, signedText, body)]).toString(
      'base64url',
    );
  }

  /** Returns one independent key per secret (HKDF-SHA256), in the order of the file. */
  deriveKeys(purpose: string): readonly Buffer[] {
    let keys = this.#derived.get(purpose);
    if (keys === undefined) {
      keys = this.#keys.map((key) =>
        Buffer.from(hkdfSync('sha256', key, 'raftmq', purpose, DERIVED_KEY_BYTES)),
      );
      this.#derived.set(purpose, keys);
    }
    return keys;
  }

  /**
   * Returns, for each secret, the SHA-256 of the prefix followed by the secret's own SHA-256, both in
   * hexadecimal. Unlike {@link deriveKeys}, a template of the Helm chart can compute this.
   */
  digests(prefix: string): readonly string[] {
    return this.#keys.map((key) => hash('sha256', prefix + key.export().toString('hex')));
  }

  /** Whether any of the secrets made this signature. */
  hasSigned(signature: string, signedText: string, body: Buffer | null): boolean {
    const given = Buffer.from(signature, 'base64url');
    if (given.length !== NONCE_BYTES + TAG_BYTES) return false;
    const nonce = given.subarray(0, NONCE_BYTES);
    const tag = given.subarray(NONCE_BYTES);
    return this.#keys.some((key) => timingSafeEqual(tag, gmac(key, nonce, signedText, body)));
  }
}

/**
 * AES-GCM without plaintext (NIST SP 800-38D): several times faster than HMAC-SHA256 on a batch.
 */
function gmac(key: KeyObject, nonce: Buffer, signedText: string, body: Buffer | null): Buffer {
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(signedText));
  if (body !== null) cipher.setAAD(body);
  cipher.final();
  return cipher.getAuthTag();
}
