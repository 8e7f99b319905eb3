import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto';
import { type ClusterSecret } from './cluster-secret.js';

const ALGORITHM = 'aes-256-gcm';
const KEY_ID_BYTES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const HEADER_BYTES = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES;

interface Key {
  /** Hexadecimal. It reveals nothing about the key. */
  readonly id: string;
  readonly bytes: Buffer;
}

/** The ID of the key that encrypted a password. */
export function keyIdOf(ciphertext: Buffer): string {
  return ciphertext.toString('hex', 0, KEY_ID_BYTES);
}

/**
 * Encrypts the passwords of users with keys that are derived from the cluster secrets. A ciphertext
 * is bound to one user name. The layout is in docs/internals/formats/users.md.
 */
export class PasswordCipher {
  readonly #secret: Pick<ClusterSecret, 'deriveKeys'>;
  #derived: readonly Buffer[] = [];
  #keys: readonly Key[] = [];

  constructor(secret: Pick<ClusterSecret, 'deriveKeys'>) {
    this.#secret = secret;
  }

  /** One ID per cluster secret. The key of the first one encrypts. */
  get keyIds(): readonly string[] {
    return this.#current().map(({ id }) => id);
  }

  encrypt(user: string, password: string): Buffer {
    const { id, bytes } = this.#current()[0]!;
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(ALGORITHM, bytes, nonce).setAAD(Buffer.from(user));
    const encrypted = Buffer.concat([cipher.update(password, 'utf8'), cipher.final()]);
    return Buffer.concat([Buffer.from(id, 'hex'), nonce, cipher.getAuthTag(), encrypted]);
  }

  /** @returns null if the key is unknown, or the ciphertext is damaged or another user's */
  decrypt(user: string, ciphertext: Buffer): string | null {
    const wanted = keyIdOf(ciphertext);
    const key = this.#current().find(({ id }) => id === wanted);
    if (key === undefined || ciphertext.length < HEADER_BYTES) return null;
    const nonce = ciphertext.subarray(KEY_ID_BYTES, KEY_ID_BYTES + NONCE_BYTES);
    const decipher = createDecipheriv(ALGORITHM, key.bytes, nonce, { authTagLength: TAG_BYTES })
      .setAAD(Buffer.from(user))
      .setAuthTag(ciphertext.subarray(HEADER_BYTES - TAG_BYTES, HEADER_BYTES));
    const password = decipher.update(ciphertext.subarray(HEADER_BYTES));
    try {
      return Buffer.concat([password, decipher.final()]).toString();
    } catch {
      return null;
    }
  }

  #current(): readonly Key[] {
    const derived = this.#secret.deriveKeys('password encryption');
    if (derived === this.#derived) return this.#keys;
    this.#derived = derived;
    this.#keys = derived.map((bytes) => ({
      id: keyIdOf(createHmac('sha256', bytes).update('key id').digest()),
      bytes,
    }));
    return this.#keys;
  }
}
