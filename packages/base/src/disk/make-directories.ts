import { existsSync, mkdirSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/**
 * Makes a directory and the parents that it lacks. Each of them is tried once, whatever its file system answers.
 * @throws Error of the system, with its `code`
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

/** What does not exist of a path, outermost first, as absolute paths. */
export function missingDirectories(path: string): readonly string[] {
  const missing: string[] = [];
  for (let at = resolve(path); !existsSync(at) && at !== dirname(at); at = dirname(at))
    missing.unshift(at);
  return missing;
}
