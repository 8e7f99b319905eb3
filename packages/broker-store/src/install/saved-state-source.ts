import { isMqError } from '@raftmq/base';
import { type StateReader, type StateSource } from '@raftmq/raft';
import {
  type CommitLogReader,
  type InstalledAt,
  type PortableState,
  type StateSnapshot,
} from '../ports.js';
import { ReadFailure } from '../read-failure.js';
import { encodeEnd, encodeHead, encodeRows } from './state-blocks.js';

/** Maximum row bytes per block. A single larger row gets its own block. */
const BLOCK_ROWS_BYTES = 256 * 1024;

type Log = Pick<
  CommitLogReader,
  'base' | 'firstIndex' | 'lastIndex' | 'lastStoreTimestampMs' | 'read'
>;

/**
 * Provides snapshots, which consist of the saved state and the log's base, to replicas that the log
 * cannot catch up (R14).
 */
export class SavedStateSource implements StateSource {
  readonly #state: PortableState;
  readonly #log: Log;
  readonly #save: () => Promise<void>;
  readonly #open = new Set<SavedStateReader>();

  /**
   * @param save writes a new checkpoint. An older checkpoint could end before the receiver's log
   *   starts, and would be useless
   */
  constructor(state: PortableState, log: Log, save: () => Promise<void>) {
    this.#state = state;
    this.#log = log;
    this.#save = save;
  }

  /** The first log index that current snapshot receivers need next; Infinity if there are none. */
  get keepFromIndex(): number {
    let index = Infinity;
    for (const { baseIndex } of this.#open) index = Math.min(index, baseIndex + 1);
    return index;
  }

  open(): Promise<StateReader | null> {
    return this.#openWith(null);
  }

  /** Like {@link open}, for the local snapshot, which is needed most when an entry is damaged. */
  openLocal(): Promise<(StateReader & { readonly appliedIndex: number }) | null> {
    return this.#openWith({ term: 0, storeTimestampMs: this.#log.lastStoreTimestampMs });
  }

  /** @param unknown stands in for the last applied entry if that is damaged */
  async #openWith(unknown: InstalledAt | null): Promise<SavedStateReader | null> {
    for (;;) {
      await this.#save();
      const snapshot = await this.#state.snapshot();
      if (snapshot === null) return null;
      const { appliedIndex } = snapshot;
      const { base, lastIndex } = this.#log;
      if (base.index <= appliedIndex && appliedIndex <= lastIndex) {
        const at = this.#entryAt(appliedIndex) ?? unknown;
        if (at === null) return snapshot.close().then(() => null);
        const head = encodeHead({ appliedIndex, at, base });
        const reader = new SavedStateReader(snapshot, head, base.index, () =>
          this.#open.delete(reader),
        );
        this.#open.add(reader);
        return reader;
      }
      await snapshot.close();
      // Either the rows are ahead of a log that is still catching up, or retention has passed them
      // and a new checkpoint is needed.
      if (appliedIndex > lastIndex) return null;
    }
  }

  /** The state store has already reported a failed read to its `onReadFailure`. */
  isRecoverable(error: unknown): boolean {
    return error instanceof ReadFailure;
  }

  /** @returns null while the entry is damaged */
  #entryAt(index: number): InstalledAt | null {
    const { base, firstIndex } = this.#log;
    if (index < firstIndex) return base;
    try {
      const { term, storeTimestampMs } = this.#log.read(index, index, 1)[0]!;
      return { term, storeTimestampMs };
    } catch (error) {
      if (isMqError(error) && error.code === 'LOG_CORRUPTED') return null;
      throw error;
    }
  }
}

class SavedStateReader implements StateReader {
  readonly appliedIndex: number;
  readonly baseIndex: number;
  readonly #snapshot: StateSnapshot;
  readonly #closed: () => void;
  #head: Buffer | null;
  #rowCount = 0;
  #ended = false;

  constructor(snapshot: StateSnapshot, head: Buffer, baseIndex: number, closed: () => void) {
    this.#snapshot = snapshot;
    this.#head = head;
    this.appliedIndex = snapshot.appliedIndex;
    this.baseIndex = baseIndex;
    this.#closed = closed;
  }

  async next(): Promise<Buffer | null> {
    const head = this.#head;
    this.#head = null;
    if (head !== null || this.#ended) return head;
    const rows = await this.#snapshot.next(BLOCK_ROWS_BYTES);
    this.#rowCount += rows.length;
    if (rows.length > 0) return encodeRows(rows);
    this.#ended = true;
    return encodeEnd(this.#rowCount);
  }

  async close(): Promise<void> {
    this.#closed();
    await this.#snapshot.close();
  }
}
