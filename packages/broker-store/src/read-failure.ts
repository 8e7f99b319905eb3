import { errorText, MqError } from '@raftmq/base';

/** The stores that derive from the log, by the names of their directories. */
export type DerivedStore = 'state' | 'queues' | 'index';

/** A failed read of a derived store. The store reports it to its owner before it throws it. */
export class ReadFailure extends MqError {
  readonly store: DerivedStore;
  /** The file; for the state store, its directory. */
  readonly path: string;
  /** False if the data may be intact, as when the process has too many open files. */
  readonly isDamage: boolean;

  constructor(store: DerivedStore, path: string, problem: string, isDamage = true) {
    super(isDamage ? 'LOG_CORRUPTED' : 'DISK_FAILED', `${path}: ${problem}`);
    this.store = store;
    this.path = path;
    this.isDamage = isDamage;
  }
}

/** Receives every failed read of a store, for every caller. Must not throw. */
export type OnReadFailure = (failure: ReadFailure) => void;

/** Node.js and RocksDB both quote these messages of the operating system. */
const OF_THE_PROCESS =
  /too many open files|file table overflow|not enough memory|cannot allocate memory|permission denied/i;

/** Whether an I/O error comes from a limit or the rights of the process, and not from the data. */
export function isProcessError(reason: string): boolean {
  return OF_THE_PROCESS.test(reason);
}

/** Classifies an error of the file system. */
export function ioFailure(store: DerivedStore, path: string, error: unknown): ReadFailure {
  const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
  const problem = isMissing ? 'the file is missing' : errorText(error);
  return new ReadFailure(store, path, problem, !isProcessError(problem));
}
