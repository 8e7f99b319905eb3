import { renameSync, writeFileSync } from 'node:fs';
import { crc32, errorText, nodeDisk, type Logger } from '@raftmq/base';
import { type DerivedStore } from './read-failure.js';
import { readText, writeText } from './text-files.js';

export const FAULT_FILE_NAME = 'faults.json';
const FORMAT_VERSION = 1;

/** What a replica remembers about its storage. Times are Unix milliseconds. */
export interface FaultRecord {
  /** The damaged parts of the log that are not repaired, as `[fromPosition, endPosition]`. */
  readonly logDamage: readonly (readonly [number, number])[];
  /** The stores whose damaged files are gone, and that are not complete again yet. */
  readonly rebuilding: readonly DerivedStore[];
  /** How often the replica has reopened its data since it last ran without a fault for a while. */
  readonly reopenings: number;
  /** The last time that damage ceased to exist, and where it was. */
  readonly lastRepair: {
    readonly atMs: number;
    readonly store: DerivedStore | 'commitlog' | 'raft' | 'archive' | 'install';
  } | null;
  /** When tombstones last replaced damaged log entries; absent if they never did. */
  readonly lastLossAtMs?: number;
  /** When the replica was last elected with a log that may lack acknowledged entries. */
  readonly lastPossibleLossAtMs?: number;
  /** The last failed write or sync, or failed read of data that may be intact. */
  readonly lastError: { readonly atMs: number; readonly reason: string } | null;
}

const NO_FAULTS: FaultRecord = {
  logDamage: [],
  rebuilding: [],
  reopenings: 0,
  lastRepair: null,
  lastError: null,
};

/**
 * Keeps a {@link FaultRecord} across restarts (docs/internals/formats/faults.md). Damage that is
 * forgotten is found again, so a file that cannot be read or written never stops the replica.
 */
export class FaultFile {
  readonly path: string;
  readonly #directory: string;
  readonly #logger: Logger;
  #record = NO_FAULTS;
  #isQueued = false;
  #writing = Promise.resolve();

  private constructor(directory: string, logger: Logger) {
    this.path = `${directory}/${FAULT_FILE_NAME}`;
    this.#directory = directory;
    this.#logger = logger;
  }

  static async open(directory: string, logger: Logger): Promise<FaultFile> {
    const file = new FaultFile(directory, logger);
    const { path } = file;
    try {
      if (await nodeDisk.exists(path)) file.#record = decode(await readText(nodeDisk, path));
    } catch (error) {
      logger.warn({ path, error: errorText(error) }, 'ignoring an unreadable record of faults');
    }
    return file;
  }

  get record(): FaultRecord {
    return this.#record;
  }

  /** Changes the record now, and the file in the background. */
  update(changes: Partial<FaultRecord>): void {
    this.#record = { ...this.#record, ...changes };
    if (!this.#isQueued) this.#writing = this.#writing.then(() => this.#write());
    this.#isQueued = true;
  }

  /** Like {@link update}, for a process that exits next: the file is written before it returns. */
  updateNow(changes: Partial<FaultRecord>): void {
    this.#record = { ...this.#record, ...changes };
    try {
      writeFileSync(`${this.path}.last`, encode(this.#record), { mode: 0o600 });
      renameSync(`${this.path}.last`, this.path);
    } catch (error) {
      this.#failed(error);
    }
  }

  /** Resolves when the earlier updates are durable, or have failed. */
  flush(): Promise<void> {
    return this.#writing;
  }

  async #write(): Promise<void> {
    this.#isQueued = false;
    await writeText(nodeDisk, this.#directory, FAULT_FILE_NAME, encode(this.#record)).catch(
      (error: unknown) => this.#failed(error),
    );
  }

  #failed(error: unknown): void {
    const fields = { path: this.path, error: errorText(error) };
    this.#logger.warn(fields, 'failed to save the record of faults');
  }
}

function checksumOf(record: FaultRecord): number {
  return crc32(Buffer.from(JSON.stringify(record)));
}

function encode(record: FaultRecord): string {
  return `${JSON.stringify({ version: FORMAT_VERSION, crc32: checksumOf(record), record })}\n`;
}

function decode(text: string): FaultRecord {
  const file = JSON.parse(text) as { version: number; crc32: number; record: FaultRecord };
  if (file.version !== FORMAT_VERSION)
    throw new Error(`format version ${file.version} is not supported`);
  if (file.crc32 !== checksumOf(file.record)) throw new Error('the checksum does not match');
  return file.record;
}
