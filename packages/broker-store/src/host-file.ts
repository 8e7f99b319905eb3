import { JsonFile, type JsonFileOptions } from './json-file.js';

export const HOST_FILE_NAME = 'host.json';

/** Where, and with which servers, a data directory last served its broker group (ADR 0103). */
export interface HostRecord {
  readonly cluster: string;
  /** The absolute path of the data directory, and its inode. */
  readonly directory: string;
  /** The IP addresses of the machine. */
  readonly hostAddresses: readonly string[];
  readonly namesrvAddr: readonly string[];
  readonly peers: readonly string[];
  readonly floatingAddress: string;
}

/** `<data>/host.json`. */
export function hostFile(options: JsonFileOptions): Pick<JsonFile<HostRecord>, 'load' | 'save'> {
  const layout = { name: HOST_FILE_NAME, valueField: 'host', checksumField: 'checksum' };
  return new JsonFile<HostRecord>(options, layout);
}
