/*
 * Keeps a second run out of a checkout, because its jobs would share files and processors with those of
 * the first. The jobs are registered too: they outlive a runner that is killed.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';

const directoryOf = (checkout: string): string => join(checkout, '.build', 'jobs', 'processes');

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** @returns a function that ends the registration */
export function register(checkout: string, pid: number): () => void {
  const file = join(directoryOf(checkout), String(pid));
  mkdirSync(directoryOf(checkout), { recursive: true });
  writeFileSync(file, '');
  return () => rmSync(file, { force: true });
}

/** Call it after {@link register}. @throws if another registered process still runs */
export function expectNoOtherRun(checkout: string): void {
  for (const name of readdirSync(directoryOf(checkout))) {
    const file = join(directoryOf(checkout), name);
    if (!exists(Number(name))) rmSync(file, { force: true });
    else if (Number(name) !== process.pid)
      throw new Error(
        `process ${name} still runs jobs in this checkout: wait for it, or stop it with \`kill ${name}\`. If that is another program, delete ${relative(checkout, file)}`,
      );
  }
}
