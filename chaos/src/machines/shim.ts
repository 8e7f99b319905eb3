import { spawnSync } from 'node:child_process';
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';

/** As `struct switches` in shim.c has them: 8 bytes each, and then 2 for each port. */
const FIELDS = ['hits', 'syncFails', 'syncDelayMs', 'looksFull', 'isFull', 'clockOffsetS'] as const;
export type Switch = Exclude<(typeof FIELDS)[number], 'hits'>;
const PORTS_AT = FIELDS.length * 8;

/** Compiles shim.c into `directory`. @returns the library, or why there is none */
export function buildShim(directory: string): string | Error {
  if (process.platform !== 'linux' || !['x64', 'arm64'].includes(process.arch))
    return new Error('this is no 64-bit Linux');
  if (/[\s:]/.test(directory))
    return new Error(`no library is loaded from a path with blanks or colons, as ${directory}`);
  const library = join(directory, 'shim.so');
  const args = ['-shared', '-fPIC', '-O1', '-pthread', '-o', library, join(__dirname, 'shim.c')];
  const { status, error, stderr } = spawnSync('cc', args, { encoding: 'utf8' });
  if (error !== undefined) return new Error('there is no C compiler (cc)');
  return status === 0 ? library : new Error(`cc failed: ${stderr}`);
}

/** What goes wrong for the processes of one machine. A change takes effect at once. */
export class Switches {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
    writeFileSync(path, Buffer.alloc(PORTS_AT + 65_536 * 2));
  }

  /** Calls that a switch had an effect on. */
  get hits(): number {
    return Number(readFileSync(this.path).readBigInt64LE(0));
  }

  /** @param value 0 = off */
  set(name: Switch, value: number): void {
    this.#write(BigInt64Array.of(BigInt(value)), FIELDS.indexOf(name) * 8);
  }

  /** New connections to `port` go to `relayPort`. */
  divert(port: number, relayPort: number): void {
    this.#write(Uint16Array.of(relayPort), PORTS_AT + port * 2);
  }

  #write(value: NodeJS.ArrayBufferView, position: number): void {
    const fd = openSync(this.path, 'r+');
    writeSync(fd, value, 0, value.byteLength, position);
    closeSync(fd);
  }
}
