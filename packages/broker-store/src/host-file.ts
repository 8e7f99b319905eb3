import { realpath, stat } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { JsonFile, type JsonFileOptions } from './json-file.js';

export const HOST_FILE_NAME = 'host.json';

/** Where a data directory is. */
export interface HostLocation {
  /** The absolute path of the data directory, and its inode. */
  readonly directory: string;
  /** The IP addresses of the machine. */
  readonly hostAddresses: readonly string[];
}

/** Where, and with which servers, a data directory is known to serve its broker group (ADR 0103). */
export interface HostRecord extends HostLocation {
  readonly cluster: string;
  readonly namesrvAddr: readonly string[];
  readonly peers: readonly string[];
  readonly floatingAddress: string;
  /** After a restore: the broker addresses in its metadata that its own NameServers have listed. */
  readonly listedAddresses?: readonly string[];
}

/** `<data>/host.json`. */
export function hostFile(options: JsonFileOptions): Pick<JsonFile<HostRecord>, 'load' | 'save'> {
  const layout = { name: HOST_FILE_NAME, valueField: 'host', checksumField: 'checksum' };
  return new JsonFile<HostRecord>(options, layout);
}

export async function hostLocationOf(
  dataDir: string,
  floatingAddress: string,
): Promise<HostLocation> {
  const directory = `${await realpath(dataDir)}#${(await stat(dataDir, { bigint: true })).ino}`;
  const hostAddresses = machineAddresses().filter((address) => address !== floatingAddress);
  return { directory, hostAddresses };
}

/** Whether a directory was moved or copied. A further IP address does not count. */
export function hasMoved(before: HostLocation, now: HostLocation): boolean {
  return (
    before.directory !== now.directory ||
    before.hostAddresses.some((address) => !now.hostAddresses.includes(address))
  );
}

/** IPv6 addresses count only without IPv4, because temporary ones change daily. */
function machineAddresses(): string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
    const external = all.filter(({ internal }) => !internal);
    const ipv4 = external.filter(({ family }) => family === 'IPv4');
    return (ipv4.length > 0 ? ipv4 : external).map(({ address }) => address);
  } catch {
    // A sandbox may forbid the query. The directory still shows a move.
    return [];
  }
}
