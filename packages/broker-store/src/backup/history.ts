import { createHash } from 'node:crypto';
import { type KvPair } from '../ports.js';
import { type Divergence, ROWS } from '../schema/index.js';
import { ROW_PREFIX } from '../state-store/kv-state-store.js';
import { decoded } from './manifest.js';

const VALUES_ROW = Buffer.from(ROW_PREFIX + ROWS.key('shared/values'));
const DIVERGENCES_ROW = Buffer.from(ROW_PREFIX + ROWS.key('shared/divergences'));

/** Identifies the log of a snapshot. A new group has another secret, and a restore adds a divergence. */
export class History {
  #secret: Buffer | null = null;
  #divergences: readonly Divergence[] = [];

  load(rows: readonly KvPair[], path: string): void {
    for (const { key, value } of rows) {
      if (key.equals(VALUES_ROW))
        this.#secret = decoded(path, () => ROWS.decode('shared/values', value)).secret;
      if (key.equals(DIVERGENCES_ROW))
        this.#divergences = decoded(path, () => ROWS.decode('shared/divergences', value)).list;
    }
  }

  /** Equal for snapshots that share the log before `endPosition`; '' before the group has a secret. */
  idAt(endPosition: number): string {
    if (this.#secret === null) return '';
    const last = this.#divergences.findLast(({ position }) => position < endPosition);
    return createHash('sha256')
      .update(`backup ${last?.atMs ?? 0} `)
      .update(this.#secret)
      .digest('hex');
  }
}
