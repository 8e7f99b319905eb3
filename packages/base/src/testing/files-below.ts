import { readdirSync } from 'node:fs';
import { sep } from 'node:path';

/** The sorted paths of all files and folders below a directory, with slashes on every system. */
export function filesBelow(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .map((name) => name.replaceAll(sep, '/'))
    .sort();
}
