import { createHash } from 'node:crypto';
import { type Decision } from './sdk.js';

/** What a body says. Any producer can tell from it how its transaction ends, as from a database that all share. */
interface Content {
  readonly id: string;
  readonly decision?: Decision;
  readonly dueMs?: number;
}

/** A line of JSON, and bytes that follow from it: mostly a few hundred, one time in 256 up to 64 KiB. */
export function bodyOf(content: Content): Buffer {
  const head = Buffer.from(`${JSON.stringify(content)}\n`);
  const hash = createHash('sha1').update(head).digest();
  return Buffer.concat([
    head,
    Buffer.alloc(hash.length + hash[0]! * (hash[1] === 0 ? 256 : 1), hash),
  ]);
}

/** A body that {@link bodyOf} cannot have made has an id that nobody sent. */
export function contentOf(body: Buffer): Content {
  try {
    const content = JSON.parse(body.toString('utf8', 0, body.indexOf('\n'))) as Content;
    if (bodyOf(content).equals(body)) return content;
  } catch {
    // No JSON: damaged as well.
  }
  return { id: `damaged:${body.toString('latin1', 0, 40)}` };
}
