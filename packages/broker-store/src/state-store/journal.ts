import { type KvBatch, type KvEngine, type KvPair } from '../ports.js';
import { keyAfter } from './kv-state-snapshot.js';

const PREFIX = 'j/';
const END_KEY = Buffer.from(`${PREFIX}~`);
const ROW_HEADER_SIZE_BYTES = 8;
/** The value size that marks a deleted key. */
const DELETED = -1;

/**
 * A redo journal that makes many batches atomic when they are too large for one write. Each batch
 * is first recorded as one value. A complete journal can be replayed any number of times. See
 * `docs/internals/formats/state.md`.
 */
export class Journal {
  readonly #kv: KvEngine;

  constructor(kv: KvEngine) {
    this.#kv = kv;
  }

  /** Records the batches, replacing any earlier journal. */
  async note(batches: Iterable<KvBatch>): Promise<void> {
    const deletes: Buffer[] = [];
    await this.#kv.scan(Buffer.from(PREFIX), ({ key }) => deletes.push(key));
    if (deletes.length > 0) await this.#kv.write({ puts: [], deletes });
    let number = 0;
    for (const batch of batches) {
      const key = Buffer.from(PREFIX + String(number++).padStart(8, '0'));
      await this.#kv.write({ puts: [{ key, value: encodeBatch(batch) }], deletes: [] });
    }
  }

  /** Applies the recorded batches, then atomically deletes the journal and writes `done`. */
  async replay(done: KvPair): Promise<void> {
    const deletes: Buffer[] = [];
    // One record at a time, because a journal can be as large as the whole state.
    for (let from: Buffer = Buffer.from(PREFIX); ;) {
      const [record] = await this.#kv.range(from, END_KEY, 1);
      if (record === undefined) break;
      await this.#kv.write(decodeBatch(record.value));
      deletes.push(record.key);
      from = keyAfter(record.key);
    }
    await this.#kv.write({ puts: [done], deletes });
  }
}

function encodeBatch({ puts, deletes }: KvBatch): Buffer {
  const rows = [...puts, ...deletes.map((key) => ({ key, value: null }))];
  let sizeBytes = rows.length * ROW_HEADER_SIZE_BYTES;
  for (const { key, value } of rows) sizeBytes += key.length + (value?.length ?? 0);
  const note = Buffer.allocUnsafe(sizeBytes);
  let at = 0;
  for (const { key, value } of rows) {
    at = note.writeInt32BE(value?.length ?? DELETED, note.writeInt32BE(key.length, at));
    at += key.copy(note, at);
    at += value?.copy(note, at) ?? 0;
  }
  return note;
}

function decodeBatch(note: Buffer): KvBatch {
  const puts: KvPair[] = [];
  const deletes: Buffer[] = [];
  for (let at = 0; at < note.length;) {
    const valueBytes = note.readInt32BE(at + 4);
    const keyAt = at + ROW_HEADER_SIZE_BYTES;
    const valueAt = keyAt + note.readInt32BE(at);
    const key = note.subarray(keyAt, valueAt);
    at = valueAt + Math.max(0, valueBytes);
    if (valueBytes === DELETED) deletes.push(key);
    else puts.push({ key, value: note.subarray(valueAt, at) });
  }
  return { puts, deletes };
}
