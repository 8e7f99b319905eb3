import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { filesBelow } from '@raftmq/base/testing';

/** Every directory below `directory`, and every regular file with its SHA-256 digest. */
export function filesOf(directory: string): string[] {
  return filesBelow(directory).flatMap((name) => {
    const path = join(directory, name);
    if (!statSync(path).isFile()) return statSync(path).isDirectory() ? name : [];
    return `${name} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`;
  });
}
