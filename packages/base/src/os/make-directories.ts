import { existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/**
 * Creates a directory and its missing parents, with a single attempt for each.
 * @throws the system error, with its `code`
 */
export function makeDirectories(path: string, mode = 0o777): void {
  for (const directory of missingDirectories(path)) {
    try {
      mkdirSync(directory, { mode });
    } catch (error) {
      if (!existsSync(directory)) throw error;
    }
  }
}

/**
 * The missing directories of a path, outermost first, as absolute paths.
 * @throws ENOTDIR if a part of the path is a file, for which Windows would report ENOENT
 */
export function missingDirectories(path: string): readonly string[] {
  const missing: string[] = [];
  let at = resolve(path);
  for (; !existsSync(at) && at !== dirname(at); at = dirname(at)) missing.unshift(at);
  if (missing.length > 0 && statSync(at).isFile())
    throw Object.assign(new Error(`ENOTDIR: not a directory, mkdir '${path}'`), {
      code: 'ENOTDIR',
    });
  return missing;
}
