import { type Steps } from '@raftmq/base';
import { type ColdRow, type RowChanges, type StateStore } from '@raftmq/broker-store';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';

/** The part of the store that holds cold rows. */
export type ColdStore = Pick<StateStore, 'coldGet' | 'coldRange'>;

/**
 * Cold rows: rows that are too numerous or too large for memory, such as delayed messages and half
 * messages. Apply writes them without reading them; the leader reads them between entries. Unsaved
 * changes are buffered here, and everything else is in the state store.
 *
 * Keys are ASCII and start with the name of their table. Never put a key twice or delete a missing
 * key: the checksums that represent these rows in the state digest depend on that.
 */
export class ColdRows {
  readonly key = ROWS.key('shared/cold-rows');
  /** Set by the tables while this row is in their list of changed rows. */
  changed = false;
  readonly #store: ColdStore;
  readonly #onChange: () => void;
  /** null = deleted. */
  #unsaved = new Map<string, Buffer | null>();
  /** Changes captured by a checkpoint that is not in the store yet. */
  #saving = new Map<string, Buffer | null>();
  #saves = 0;
  #count = 0;
  #checksumA = 0;
  #checksumB = 0;

  /** @param onChange called on each change, because the count and checksums must be saved too */
  constructor(store: ColdStore, onChange: () => void) {
    this.#store = store;
    this.#onChange = onChange;
  }

  /** The total number of cold rows. */
  get count(): number {
    return this.#count;
  }

  /** Changes that no checkpoint has taken. */
  get unsavedCount(): number {
    return this.#unsaved.size;
  }

  /** Takes ownership of `value`, which must not be modified or be a view of a larger buffer. */
  put(key: string, value: Buffer): void {
    this.#unsaved.set(key, value);
    this.#count++;
    this.#add(key, 1);
  }

  delete(key: string): void {
    this.#unsaved.set(key, null);
    this.#count--;
    this.#add(key, -1);
  }

  async get(key: string): Promise<Buffer | null> {
    const recent = this.#recent(key);
    return recent === undefined ? this.#store.coldGet(key) : recent;
  }

  /**
   * Reads rows and passes them to `decide` synchronously, so that no entry is applied between the
   * read and the decision.
   */
  async getNow(
    keys: readonly string[],
    decide: (rows: readonly (Buffer | null)[]) => void,
  ): Promise<void> {
    for (;;) {
      const saves = this.#saves;
      const rows = await Promise.all(keys.map((key) => this.get(key)));
      // A checkpoint moved rows to the store meanwhile, so the values read may be stale.
      if (saves !== this.#saves) continue;
      for (let i = 0; i < keys.length; i++) {
        const recent = this.#recent(keys[i]!);
        if (recent !== undefined) rows[i] = recent;
      }
      return decide(rows);
    }
  }

  /**
   * Reads the rows with from <= key < before in ascending order. A row that is put or deleted
   * during the call may be included or not, but a page with room left is always the last.
   * Returns at most `countMax` rows and, except for the first row, at most `bytesMax`. Scans all
   * unsaved keys once, but sorts only about as many as it returns.
   */
  async range(
    from: string,
    before: string,
    countMax: number,
    bytesMax = Infinity,
  ): Promise<readonly ColdRow[]> {
    // Keep references to both maps, because a checkpoint may replace them during an await.
    const unsaved = this.#unsaved;
    const saving = this.#saving;
    const recent = new SmallestKeys(countMax);
    for (const [key, value] of unsaved) {
      if (value !== null && key >= from && key < before) recent.add(key);
    }
    for (const [key, value] of saving) {
      if (value !== null && key >= from && key < before && !unsaved.has(key)) recent.add(key);
    }
    // Take the values now: a row that is deleted during an await would leave the page short.
    const merged = recent.sorted().map((key) => ({ key, value: this.#recent(key)! }));
    const page = new Page(countMax, bytesMax);
    let at = 0;
    const addBefore = (end: string | null): void => {
      for (; at < merged.length && (end === null || merged[at]!.key < end); at++)
        page.add(merged[at]!);
    };
    for (let next = from; ;) {
      const stored = await this.#store.coldRange(next, before, countMax, bytesMax);
      for (const row of stored) {
        addBefore(row.key);
        if (!unsaved.has(row.key) && !saving.has(row.key)) page.add(row);
        if (page.full) return page.rows;
      }
      const last = bytesMax === Infinity && stored.length < countMax;
      if (stored.length === 0 || last) break;
      next = `${stored[stored.length - 1]!.key}\0`;
    }
    addBefore(null);
    return page.rows;
  }

  /** Captures the unsaved changes for a checkpoint. They stay readable until {@link saved}. */
  capture(): Steps<RowChanges> {
    this.#saving =
      this.#saving.size === 0 ? this.#unsaved : new Map([...this.#saving, ...this.#unsaved]);
    this.#unsaved = new Map();
    return changesOf(this.#saving);
  }

  /** Called when the last capture is in the store. */
  saved(): void {
    this.#saves++;
    this.#saving = new Map();
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.#count);
    writer.varint(this.#checksumA);
    writer.varint(this.#checksumB);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    this.#count = reader.varint();
    this.#checksumA = reader.varint();
    this.#checksumB = reader.varint();
    reader.finish();
  }

  #recent(key: string): Buffer | null | undefined {
    const unsaved = this.#unsaved.get(key);
    return unsaved === undefined ? this.#saving.get(key) : unsaved;
  }

  /** Updates two order-independent checksums over the set of keys. */
  #add(key: string, sign: number): void {
    let a = 0x811c9dc5;
    let b = 0x9e3779b9;
    for (let i = 0; i < key.length; i++) {
      const unit = key.charCodeAt(i);
      a = Math.imul(a ^ unit, 0x01000193);
      b = Math.imul(b ^ unit, 0x85ebca6b) ^ (b >>> 15);
    }
    this.#checksumA = (this.#checksumA + sign * (a >>> 0)) >>> 0;
    this.#checksumB = (this.#checksumB + sign * (b >>> 0)) >>> 0;
    this.#onChange();
  }
}

function* changesOf(rows: ReadonlyMap<string, Buffer | null>): Steps<RowChanges> {
  const puts = new Map<string, Buffer>();
  const deletes = new Set<string>();
  for (const [key, value] of rows) {
    if (value === null) deletes.add(key);
    else puts.set(key, value);
    yield;
  }
  return { puts, deletes };
}

/** A result page, limited by count and size. */
class Page {
  readonly rows: ColdRow[] = [];
  readonly #countMax: number;
  #bytesLeft: number;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesLeft = bytesMax;
  }

  get full(): boolean {
    return this.rows.length >= this.#countMax || this.#bytesLeft <= 0;
  }

  add(row: ColdRow): void {
    if (this.full) return;
    this.#bytesLeft -= row.value.length;
    if (this.#bytesLeft >= 0 || this.rows.length === 0) this.rows.push(row);
  }
}

/** Collects the smallest keys without sorting all of them, by pruning periodically. */
class SmallestKeys {
  readonly #countMax: number;
  #keys: string[] = [];
  /** Keys at or after this key cannot be among the smallest. */
  #end: string | null = null;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  add(key: string): void {
    if (this.#end !== null && key >= this.#end) return;
    this.#keys.push(key);
    if (this.#keys.length < 2 * this.#countMax + 64) return;
    this.#keys = this.sorted();
    this.#end = this.#keys[this.#keys.length - 1]!;
  }

  /** Ascending, at most the count. */
  sorted(): string[] {
    return this.#keys.sort().slice(0, this.#countMax);
  }
}
