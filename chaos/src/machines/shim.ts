import { spawnSync } from 'node:child_process';
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/** The layout of `struct switches` in shim.c: 8 bytes per field, then 2 bytes per port. */
const FIELDS = ['hits', 'syncFails', 'syncDelayMs', 'looksFull', 'isFull', 'clockOffsetS'] as const;
export type Switch = Exclude<(typeof FIELDS)[number], 'hits'>;
const PORTS_AT = FIELDS.length * 8;

/**
 * Compiles shim.c into `directory`.
 * @returns the path of the library, or the reason why it cannot be built
 */
export function buildShim(directory: string): string | Error {
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch))
    return new Error('the fault injection library requires 64-bit Linux');
  if (/[\s:]/.test(directory))
    return new Error(
      `cannot preload a library from ${directory}: choose a path without spaces or colons`,
    );
  const library = join(directory, 'shim.so');
  const args = ['-shared', '-fPIC', '-O1', '-pthread', '-o', library, join(__dirname, 'shim.c')];
  const { status, error, stderr } = spawnSync('cc', args, { encoding: 'utf8' });
  if (error !== undefined) return new Error('no C compiler (cc) was found');
  return status === 0 ? library : new Error(`cc failed: ${stderr}`);
}

/** The fault switches of one machine, shared with its shim. A change takes effect immediately. */
export class Switches {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
    writeFileSync(path, Buffer.alloc(PORTS_AT + 65_536 * 2));
  }

  /** The number of calls that a switch has affected. */
  get hits(): number {
    return Number(readFileSync(this.path).readBigInt64LE(0));
  }

  /** @param value 0 = off */
  set(name: Switch, value: number): void {
    this.#write(BigInt64Array.of(BigInt(value)), FIELDS.indexOf(name) * 8);
  }

  /** Redirects new connections to `port` to `relayPort`. */
  divert(port: number, relayPort: number): void {
    this.#write(Uint16Array.of(relayPort), PORTS_AT + port * 2);
  }

  #write(value: NodeJS.ArrayBufferView, position: number): void {
    const fd = openSync(this.path, 'r+');
    writeSync(fd, value, 0, value.byteLength, position);
    closeSync(fd);
  }
}
