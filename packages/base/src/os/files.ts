import * as fs from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { operatingSystem } from './system.js';

/** What Windows reports while another program, such as a virus scanner, has a file open. */
const SHARING_ERRORS: ReadonlySet<string> = new Set(['EPERM', 'EBUSY', 'EACCES', 'ENOTEMPTY']);
const SHARING_TIMEOUT_MS = 10_000;
/** Shorter than an election timeout, because the event loop is blocked meanwhile. */
const BLOCKING_SHARING_TIMEOUT_MS = 500;
const RETRY_MS = 20;
/** The errors of a Windows file system that cannot flush a directory. */
const NO_DIRECTORY_FLUSH: ReadonlySet<string> = new Set([
  'EPERM',
  'EACCES',
  'EBUSY',
  'EISDIR',
  'EINVAL',
  'ENOTSUP',
]);

/** The `code` of a system error; '' for any other value. */
export function systemErrorCode(error: unknown): string {
  return (error as NodeJS.ErrnoException | null)?.code ?? '';
}

function mayRetry(error: unknown, untilMs: number): boolean {
  const isShared = operatingSystem() === 'windows' && SHARING_ERRORS.has(systemErrorCode(error));
  return isShared && performance.now() < untilMs;
}

/**
 * Runs a file operation. On Windows, repeats it while another program has the file open.
 * @throws the system error of the last attempt
 */
export async function retryWhileInUse<T>(
  operation: () => Promise<T> | T,
  timeoutMs = SHARING_TIMEOUT_MS,
): Promise<T> {
  for (const untilMs = performance.now() + timeoutMs; ; await delay(RETRY_MS)) {
    try {
      return await operation();
    } catch (error) {
      if (!mayRetry(error, untilMs)) throw error;
    }
  }
}

/** Like {@link retryWhileInUse}, but blocks the thread, for at most half a second. */
export function retryWhileInUseSync<T>(operation: () => T): T {
  for (const untilMs = performance.now() + BLOCKING_SHARING_TIMEOUT_MS; ;) {
    try {
      return operation();
    } catch (error) {
      if (!mayRetry(error, untilMs)) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
}

/**
 * Renames a file or directory, and replaces a file at `to`. This process must have neither `to` nor
 * a file below `from` open. Asynchronous code uses `nodeDisk.rename`.
 * @throws the system error
 */
export function replaceFileSync(from: string, to: string): void {
  retryWhileInUseSync(() => fs.renameSync(from, to));
}

/**
 * Deletes a file, or a directory with its contents, if it exists. Asynchronous code uses
 * `nodeDisk.removeDirectory`.
 * @throws the system error
 */
export function removeSync(path: string): void {
  retryWhileInUseSync(() => fs.rmSync(path, { recursive: true, force: true }));
}

/**
 * Makes the names in a directory durable. Windows does not document this operation, so a refusal
 * there is no error.
 * @throws the system error
 */
export async function syncDirectory(directory: string): Promise<void> {
  const isWindows = operatingSystem() === 'windows';
  try {
    // Windows flushes only through a handle with write access.
    const handle = await fs.promises.open(directory, isWindows ? 'r+' : 'r');
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
  } catch (error) {
    if (!isWindows || !NO_DIRECTORY_FLUSH.has(systemErrorCode(error))) throw error;
  }
}

/**
 * Whether the mode of a file lets every user read it. Windows has no modes, so the result is false.
 * @throws the system error
 */
export function isWorldReadable(path: string): boolean {
  return operatingSystem() !== 'windows' && (fs.statSync(path).mode & 0o004) !== 0;
}
