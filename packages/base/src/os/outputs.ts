import * as fs from 'node:fs';
import { promisify } from 'node:util';
import { LineOutput, type LineTarget } from '../line-output.js';
import { operatingSystem } from './system.js';

const { O_WRONLY, O_APPEND, O_CREAT, O_NONBLOCK = 0 } = fs.constants;
/** The path may name a pipe, which must not keep a thread waiting. */
const APPEND = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK;
const DESCRIPTORS = { stdout: 1, stderr: 2 } as const;

type StreamName = keyof typeof DESCRIPTORS;

const streams: Partial<Record<StreamName, LineOutput>> = {};

/** The stdout or stderr of a server. Unlike `process.stdout`, it never blocks, and its buffer is bounded. */
export function standardOutput(name: StreamName): LineOutput {
  // After `2>&1`, one buffer keeps the order of both.
  return (streams[name] ??=
    name === 'stdout' && isOneFile()
      ? standardOutput('stderr')
      : new LineOutput(name, streamTarget(name)));
}

/**
 * Makes a write to a full pipe, socket or terminal fail with EAGAIN. The main thread must call it for
 * its workers, in which it has no effect. Windows has no such mode.
 */
export function makeNonBlocking(name: StreamName): void {
  if (operatingSystem() === 'windows') return;
  const stream = process[name] as { _handle?: { setBlocking?(isBlocking: boolean): void } };
  stream._handle?.setBlocking?.(false);
}

/**
 * Appends to a file, which is opened for each write, so that it can be rotated without a signal.
 * @param name the value of the metric's label `output`
 */
export function fileOutput(
  name: string,
  path: string,
  options: Required<Pick<LineTarget, 'onError'>> & {
    readonly mode?: number;
    /** Runs before the file is opened, except during the exit. */
    readonly prepare?: () => Promise<void>;
  },
): LineOutput {
  return new LineOutput(name, {
    onError: options.onError,
    write(bytes) {
      const fd = fs.openSync(path, APPEND, options.mode);
      try {
        return fs.writeSync(fd, bytes);
      } finally {
        fs.closeSync(fd);
      }
    },
    async writeInPool(bytes, onQueued) {
      await options.prepare?.();
      const file = await fs.promises.open(path, APPEND, options.mode);
      return writeInPool(file.fd, bytes, onQueued).finally(() => file.close());
    },
  });
}

function streamTarget(name: StreamName): LineTarget {
  const fd = DESCRIPTORS[name];
  const write = (bytes: Buffer): number => fs.writeSync(fd, bytes);
  // A file has no non-blocking mode.
  if (statsOf(fd)?.isFile() === true)
    return { write, writeInPool: (bytes, onQueued) => writeInPool(fd, bytes, onQueued) };
  return {
    write(bytes) {
      // The mode is shared with other processes that have the pipe, and they may have reset it.
      makeNonBlocking(name);
      return write(bytes);
    },
  };
}

async function writeInPool(fd: number, bytes: Buffer, onQueued: () => void): Promise<number> {
  onQueued();
  return (await promisify(fs.write)(fd, bytes)).bytesWritten;
}

function isOneFile(): boolean {
  const out = statsOf(DESCRIPTORS.stdout);
  const err = statsOf(DESCRIPTORS.stderr);
  // Windows gives pipes no inode.
  return out !== null && out.ino !== 0n && out.ino === err?.ino && out.dev === err.dev;
}

function statsOf(fd: number): fs.BigIntStats | null {
  try {
    return fs.fstatSync(fd, { bigint: true });
  } catch {
    return null;
  }
}
