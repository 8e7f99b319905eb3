import { createCipheriv, createHash } from 'node:crypto';
import { BULK_BYTES } from '../history/events.js';
import { type Decision } from './sdk.js';

/**
 * The content of a message body. It includes the outcome of the transaction, so that any producer
 * can respond to a transaction check, as if all shared one database.
 */
interface Content {
  readonly id: string;
  readonly decision?: Decision;
  readonly dueMs?: number;
  readonly isBulk?: true;
}

/** A JSON line plus derived padding: usually a few hundred bytes, 1 in 256 up to 64 KiB. */
export function bodyOf(content: Content): Buffer {
  const head = Buffer.from(`${JSON.stringify(content)}\n`);
  const hash = createHash('sha1').update(head).digest();
  if (content.isBulk === true) {
    const key = hash.subarray(0, 16);
    const noise = createCipheriv('aes-128-ctr', key, key).update(Buffer.alloc(BULK_BYTES));
    return Buffer.concat([head, noise]);
  }
  return Buffer.concat([
    head,
    Buffer.alloc(hash.length + hash[0]! * (hash[1] === 0 ? 256 : 1), hash),
  ]);
}

/** Parses a body. A corrupt body gets an id that was never sent. */
export function contentOf(body: Buffer): Content {
  try {
    const content = JSON.parse(body.toString('utf8', 0, body.indexOf('\n'))) as Content;
    if (bodyOf(content).equals(body)) return content;
  } catch {
    // Invalid JSON counts as corrupt.
  }
  return { id: `damaged:${body.toString('latin1', 0, 40)}` };
}
