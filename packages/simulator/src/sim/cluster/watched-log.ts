import { type Entry, type LogStorage, type Membership } from '@raftmq/raft';

/** Delegates to a log, and reports each append before it happens. */
export class WatchedLog implements LogStorage {
  readonly #log: LogStorage;
  readonly #appending: (entries: readonly Entry[]) => void;
  readonly #replaced: ((last: Entry) => void) | undefined;
  #appends = 0;

  /** @param replaced called when an append has replaced entries, unless another one follows it */
  constructor(
    log: LogStorage,
    appending: (entries: readonly Entry[]) => void,
    replaced?: (last: Entry) => void,
  ) {
    this.#log = log;
    this.#appending = appending;
    this.#replaced = replaced;
  }

  get firstIndex(): number {
    return this.#log.firstIndex;
  }

  get lastIndex(): number {
    return this.#log.lastIndex;
  }

  get endPosition(): number {
    return this.#log.endPosition;
  }

  get lastStoreTimestampMs(): number {
    return this.#log.lastStoreTimestampMs;
  }

  get membership(): Membership | null {
    return this.#log.membership;
  }

  termAt(index: number): number {
    return this.#log.termAt(index);
  }

  firstIndexOfTermAt(index: number): number {
    return this.#log.firstIndexOfTermAt(index);
  }

  read(fromIndex: number, throughIndex: number, bytesMax: number): readonly Entry[] {
    return this.#log.read(fromIndex, throughIndex, bytesMax);
  }

  append(entries: readonly Entry[]): Promise<void> {
    this.#appending(entries);
    const number = ++this.#appends;
    if (entries[0]!.index > this.lastIndex) return this.#log.append(entries);
    const last = entries.at(-1)!;
    const written = this.#log.append(entries);
    written.then(
      () => number === this.#appends && this.#replaced?.(last),
      () => undefined,
    );
    return written;
  }

  compactThrough(index: number): Promise<void> {
    return this.#log.compactThrough(index);
  }

  close(): Promise<void> {
    return this.#log.close();
  }
}
