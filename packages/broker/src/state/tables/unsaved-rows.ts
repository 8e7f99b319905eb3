import { RingQueue, type Steps } from '@raftmq/base';
import { type RowChanges } from '@raftmq/broker-store';
import { isLarge, type SavedRow } from '../deliveries/group-deliveries.js';
import { type GroupRow, type Row } from './table-rows.js';

const ROWS_PER_STEP = 32;

/** The rows that have changed or gone since the last checkpoint. */
export class UnsavedRows {
  readonly #changed = new RingQueue<Row>();
  /** Groups with changed rows of lite topics, which they keep themselves, and the number of these, about. */
  readonly #liteGroups = new Set<GroupRow>();
  #liteChanged = 0;
  #deletes = new Set<string>();
  #puts = new Map<string, Buffer>();
  /** Large rows as they were when they were taken, yet to be written. */
  #later = new Map<string, Steps<Buffer>>();

  /** Rows that {@link take} would give, about. */
  get count(): number {
    return this.unencodedCount + this.#deletes.size + this.#puts.size + this.#later.size;
  }

  /** Rows that {@link take} would have to encode in one go, about. */
  get unencodedCount(): number {
    return this.#changed.size + this.#liteChanged;
  }

  changed(row: Row): void {
    if (row.changed) return;
    row.changed = true;
    this.#changed.push(row);
  }

  /** One more row of a lite topic; see `GroupDeliveries.liteChanged`. */
  liteChanged(group: GroupRow): void {
    this.#liteChanged++;
    this.#liteGroups.add(group);
  }

  dropped(key: string): void {
    this.#deletes.add(key);
    this.#puts.delete(key);
    this.#later.delete(key);
  }

  /** There is a row of this key, whether or not one was dropped before. */
  made(key: string): void {
    this.#deletes.delete(key);
  }

  /** Encodes as many rows as have changed by now. Entries may be applied between the steps: what they change is taken again. */
  *encodeAhead(): Steps<void> {
    let left = this.unencodedCount;
    for (const row of this.#unencoded()) {
      this.#encode(row, false);
      if (--left <= 0) return;
      if (left % ROWS_PER_STEP === 0 || isLarge(row)) yield;
    }
  }

  /** All of them as of this call, whatever changes before the last step; they count as saved from here on. */
  take(): Steps<RowChanges> {
    for (const row of this.#unencoded()) this.#encode(row, true);
    const steps = encodeLater({ puts: this.#puts, deletes: this.#deletes }, this.#later);
    this.#liteGroups.clear();
    this.#liteChanged = 0;
    this.#deletes = new Set();
    this.#puts = new Map();
    this.#later = new Map();
    return steps;
  }

  /** Takes each row out as it gives it. */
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
    // It may have been taken before; or a row that is gone was, in front of the one that was made anew under its key.
    this.#later.delete(key);
    if (isLarge(row)) this.#later.set(key, row.encodeSteps(isLazy));
    else this.#puts.set(key, row.encode());
  }
}

function* encodeLater(
  rows: { readonly puts: Map<string, Buffer>; readonly deletes: ReadonlySet<string> },
  later: ReadonlyMap<string, Steps<Buffer>>,
): Steps<RowChanges> {
  for (const [key, steps] of later) {
    rows.puts.set(key, yield* steps);
    yield;
  }
  return rows;
}
