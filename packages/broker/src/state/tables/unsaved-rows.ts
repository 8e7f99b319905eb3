import { RingQueue, type Steps } from '@raftmq/base';
import { type RowChanges } from '@raftmq/broker-store';
import { type DroppedRows } from '@raftmq/broker-store/schema';
import { isLarge, type SavedRow } from '../deliveries/group-deliveries.js';
import { type GroupRow, type Row } from './table-rows.js';

/** The rows that were changed or deleted since the last checkpoint. */
export class UnsavedRows {
  readonly #changed = new RingQueue<Row>();
  /** Consumer groups with unsaved lite topic rows. Each group tracks those rows itself. */
  readonly #liteGroups = new Set<GroupRow>();
  #liteChanged = 0;
  #deletes = new Set<string>();
  #puts = new Map<string, Buffer>();
  /** Snapshots of large rows that are not encoded yet. */
  #later = new Map<string, Steps<Buffer>>();
  #bulks: DroppedRows[] = [];
  #bulkRows = 0;
  /** By key: the number of bulk deletions after which the row was known to exist. */
  #survivors = new Map<string, number>();

  /** The approximate number of rows that {@link take} would return. */
  get count(): number {
    return (
      this.unencodedCount + this.#bulkRows + this.#deletes.size + this.#puts.size + this.#later.size
    );
  }

  /** The approximate number of rows that {@link take} would encode without yielding. */
  get unencodedCount(): number {
    return this.#changed.size + this.#liteChanged;
  }

  changed(row: Row): void {
    if (row.changed) return;
    row.changed = true;
    this.#changed.push(row);
  }

  /** Counts an unsaved lite topic row; see `GroupDeliveries.liteChanged`. */
  liteChanged(group: GroupRow): void {
    this.#liteChanged++;
    this.#liteGroups.add(group);
  }

  dropped(key: string): void {
    this.#deletes.add(key);
    this.#puts.delete(key);
    this.#later.delete(key);
  }

  /** Like {@link dropped} for each key, but leaves the work to the steps of {@link take}. */
  droppedAll(rows: DroppedRows): void {
    this.#bulks.push(rows);
    this.#bulkRows += rows.count;
  }

  /** Records that a row with this key exists, which cancels a pending deletion. */
  cancelDeletion(key: string): void {
    this.#deletes.delete(key);
    if (this.#bulks.length > 0) this.#survivors.set(key, this.#bulks.length);
  }

  /**
   * Pre-encodes the rows changed so far. Entries may be applied between the steps; rows that they
   * change are encoded again later.
   */
  *encodeAhead(): Steps<void> {
    let left = this.unencodedCount;
    for (const row of this.#unencoded()) {
      this.#encode(row, false);
      if (--left <= 0) return;
      yield;
    }
  }

  /** Takes all changes as of this call. The rows count as saved from now on. */
  take(): Steps<RowChanges> {
    for (const row of this.#unencoded()) this.#encode(row, true);
    const rows = { puts: this.#puts, deletes: this.#deletes };
    const steps = complete(rows, this.#later, this.#bulks, this.#survivors);
    this.#bulks = [];
    this.#bulkRows = 0;
    this.#survivors = new Map();
    this.#liteGroups.clear();
    this.#liteChanged = 0;
    this.#deletes = new Set();
    this.#puts = new Map();
    this.#later = new Map();
    return steps;
  }

  /** Yields the changed rows, removing each from the list. */
  *#unencoded(): Iterable<SavedRow> {
    for (let left = this.#changed.size; left > 0; left--) {
      const row = this.#changed.shift()!;
      row.changed = false;
      yield row;
    }
    for (const group of this.#liteGroups) {
      for (const row of group.deliveries.takeLiteChanged(() => group.config.fifo)) {
        this.#liteChanged--;
        yield row;
      }
    }
  }

  #encode(row: SavedRow, isLazy: boolean): void {
    const { key } = row;
    if (this.#deletes.has(key)) return;
    // Discard an earlier snapshot under this key, of this row or of a deleted predecessor.
    this.#later.delete(key);
    if (isLarge(row)) this.#later.set(key, row.encodeSteps(isLazy));
    else this.#puts.set(key, row.encode());
  }
}

function* complete(
  rows: { readonly puts: Map<string, Buffer>; readonly deletes: Set<string> },
  later: ReadonlyMap<string, Steps<Buffer>>,
  bulks: readonly DroppedRows[],
  survivors: ReadonlyMap<string, number>,
): Steps<RowChanges> {
  for (const [key, steps] of later) {
    rows.puts.set(key, yield* steps);
    yield;
  }
  for (const [i, { keys }] of bulks.entries()) {
    for (const key of keys) {
      yield;
      if ((survivors.get(key) ?? 0) > i) continue;
      rows.puts.delete(key);
      rows.deletes.add(key);
    }
  }
  return rows;
}
