import { nodeDisk, type Logger, type WallMs } from '@raftmq/base';
import { type DerivedStore } from './read-failure.js';
import { JsonFile } from './json-file.js';

export const FAULT_FILE_NAME = 'faults.json';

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
    readonly atMs: WallMs;
    readonly store: DerivedStore | 'commitlog' | 'raft' | 'archive' | 'install';
  } | null;
  /** When tombstones last replaced damaged log entries; absent if they never did. */
  readonly lastLossAtMs?: WallMs;
  /** When the replica was last elected with a log that may lack acknowledged entries. */
  readonly lastPossibleLossAtMs?: WallMs;
  /** The last failed write or sync, or failed read of data that may be intact. */
  readonly lastError: { readonly atMs: WallMs; readonly reason: string } | null;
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
  readonly #file: JsonFile<FaultRecord>;
  #record = NO_FAULTS;

  private constructor(directory: string, logger: Logger) {
    const layout = { name: FAULT_FILE_NAME, valueField: 'record', checksumField: 'crc32' };
    this.#file = new JsonFile({ disk: nodeDisk, directory, logger }, layout);
  }

  static async open(directory: string, logger: Logger): Promise<FaultFile> {
    const file = new FaultFile(directory, logger);
    file.#record = (await file.#file.load()) ?? NO_FAULTS;
    return file;
  }

  get path(): string {
    return this.#file.path;
  }

  get record(): FaultRecord {
    return this.#record;
  }

  /** Changes the record now, and the file in the background. */
  update(changes: Partial<FaultRecord>): void {
    this.#record = { ...this.#record, ...changes };
    void this.#file.save(this.#record);
  }

  /** Like {@link update}, for a process that exits next: the file is written before it returns. */
  updateNow(changes: Partial<FaultRecord>): void {
    this.#record = { ...this.#record, ...changes };
    this.#file.saveNow(this.#record);
  }

  /** Resolves when the earlier updates are durable, or have failed. */
  flush(): Promise<void> {
    return this.#file.flush();
  }
}
