/* Runs the jobs that need root for a user who has only `sudo`. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import { say } from '../say.js';
import { toolEnv } from '../tools.js';

/** Where npm, Maven, Go, micromamba and RocketMQ's clients write, below the home directory. */
const HOME_PATHS = [
  '.npm',
  '.m2',
  'go',
  '.cache',
  '.conda',
  '.mamba',
  '.local/share/mamba',
  'logs',
];

/** The command line that runs Node.js with these arguments, with `sudo` if it needs root. */
export function nodeCommand(words: string[], needsRoot: boolean): [string, string[]] {
  if (!needsRoot || process.getuid?.() === 0) return [process.execPath, words];
  return ['sudo', ['-E', 'env', `PATH=${toolEnv()['PATH']}`, process.execPath, ...words]];
}

/**
 * Gives the user what a command has created as root in the build directory and in the user's caches.
 * Later commands could not replace these files. Does nothing unless `file` is `sudo`.
 */
export function restoreOwner(file: string, checkout: string): void {
  if (file !== 'sudo') return;
  const { uid, gid } = userInfo();
  const paths = [join(checkout, '.build'), ...HOME_PATHS.map((path) => join(homedir(), path))];
  const chown = ['chown', '--recursive', '--no-dereference', '--from=0', `${uid}:${gid}`];
  const words = [...chown, ...paths.filter((path) => existsSync(path))];
  if (spawnSync('sudo', words, { stdio: 'inherit' }).status !== 0)
    say(`Some files still belong to root. To change that, run: sudo ${words.join(' ')}`);
}
