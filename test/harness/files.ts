import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Every directory below `directory`, and every regular file with its SHA-256 digest. */
export function filesOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .sort()
    .flatMap((name) => {
      const path = join(directory, name);
      if (!statSync(path).isFile()) return statSync(path).isDirectory() ? name : [];
      return `${name} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`;
    });
}
