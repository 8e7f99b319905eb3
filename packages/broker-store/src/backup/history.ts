import { createHash } from 'node:crypto';
import { type KvPair } from '../ports.js';
import { RowReader } from './row-reader.js';

const VALUES_ROW = Buffer.from('r/shared/values');
const DIVERGENCES_ROW = Buffer.from('r/shared/divergences');

/** Identifies the log of a snapshot. A new group has another secret, and a restore adds a divergence. */
export class History {
  #secret: Buffer = Buffer.alloc(0);
  readonly #divergences: { readonly atMs: number; readonly position: number }[] = [];

  load(rows: readonly KvPair[], path: string): void {
    for (const { key, value } of rows) {
      if (key.equals(VALUES_ROW)) {
        // This row starts with the format version and the last lease ID.
        const row = new RowReader(value, path, value[0]);
        row.next();
        this.#secret = Buffer.from(row.bytes());
      }
      if (!key.equals(DIVERGENCES_ROW)) continue;
      const row = new RowReader(value, path);
      row.next();
      for (let left = row.count(); left > 0; left--) {
        const [atMs = 0, position = 0] = row.list(3);
        this.#divergences.push({ atMs, position });
      }
    }
  }

  /** Equal for snapshots that share the log before `endPosition`; '' before the group has a secret. */
  idAt(endPosition: number): string {
    if (this.#secret.length === 0) return '';
    const last = this.#divergences.findLast(({ position }) => position < endPosition);
    return createHash('sha256')
      .update(`backup ${last?.atMs ?? 0} `)
      .update(this.#secret)
      .digest('hex');
  }
}
