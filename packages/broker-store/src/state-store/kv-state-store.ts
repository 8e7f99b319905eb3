/*
 * Checkpoints of the broker's state machine in a key-value engine (`docs/internals/formats/state.md`).
 *
 * Invariant: the rows and the applied index change atomically, in one write batch or through a redo
 * journal (R19). Crash recovery therefore loads the checkpoint and replays the log from the applied
 * index. Cold rows may be ahead of that index, but never behind it.
 *
 * The broker saves checkpoints; InstallSnapshot and backups read them through `snapshot`.
 */

import { MqError, readInt64, writeInt64 } from '@raftmq/base';
import {
  type Checkpoint,
  type ColdRow,
  type InstalledAt,
  type KvBatch,
  type KvEngine,
  type KvPair,
  type PortableState,
  type RowChanges,
  type StateSnapshot,
  type StateStore,
  type Verifiable,
  type VerifiedSlice,
} from '../ports.js';
import { Journal } from './journal.js';
import { keyAfter, KvStateSnapshot } from './kv-state-snapshot.js';

const FORMAT_VERSION = 1;
/** Marks a checkpoint whose rows are still in the journal. */
const IN_JOURNAL_VERSION = 2;
const META_KEY = Buffer.from('meta');
const META_SIZE_BYTES = 9;
export const ROW_PREFIX = 'r/';
export const COLD_PREFIX = 'c/';
/**
 * Rows per batch. The binding blocks the event loop for microseconds per row, and large batches use
 * much memory.
 */
const BATCH_ROWS = 512;
/** These rows take about as much CPU time as a slice of the log. */
const VERIFY_ROWS = 256;
const FIRST_KEY: Buffer = Buffer.alloc(0);
const AFTER_ALL_KEYS = Buffer.from([0xff]);

/**
 * Stores the state machine's rows in a key-value engine, under these keys:
 *
 *   meta:  0  1 format version (1; 2 = the journal must be replayed first)
 *          1  8 applied index
 *          9  8 term of the entry at that index
 *         17  8 its store timestamp; both only until the first save after a snapshot install (R14)
 *   r/<table>/<name…>: a row, as the state machine wrote it
 *   c/<table>/<name…>: a cold row
 */
export class KvStateStore implements StateStore, PortableState, Verifiable {
  readonly #kv: KvEngine;
  readonly #journal: Journal;
  /** The journal replay in progress. Until it settles, the rows are partly old and partly new. */
  #replaying: Promise<void> | null = null;

  constructor(kv: KvEngine) {
    this.#kv = kv;
    this.#journal = new Journal(kv);
  }

  async load(): Promise<Checkpoint> {
    const meta = await this.#kv.get(META_KEY);
    const appliedIndex = appliedIndexOf(meta);
    const rows = new Map<string, Buffer>();
    if (meta === null) return { appliedIndex, rows };
    if (meta[0] === IN_JOURNAL_VERSION) await this.#replayJournal(appliedIndex);
    await this.#kv.scan(Buffer.from(ROW_PREFIX), ({ key, value }) => {
      rows.set(key.toString('utf8', ROW_PREFIX.length), value);
    });
    if (meta.length === META_SIZE_BYTES) return { appliedIndex, rows };
    const installed = { term: readInt64(meta, 9), storeTimestampMs: readInt64(meta, 17) };
    return { appliedIndex, rows, installed };
  }

  async savedIndex(): Promise<number> {
    return appliedIndexOf(await this.#kv.get(META_KEY));
  }

  async save(appliedIndex: number, rows: RowChanges, cold: RowChanges): Promise<void> {
    // A crash after these writes leaves cold rows ahead of the applied index. Replaying the log
    // repeats exactly the same puts and deletes.
    for (const batch of batchesOf(cold, COLD_PREFIX)) await this.#kv.write(batch);
    if (rows.puts.size + rows.deletes.size < BATCH_ROWS) {
      const [{ puts, deletes } = { puts: [], deletes: [] }] = batchesOf(rows, ROW_PREFIX);
      const meta = { key: META_KEY, value: metaOf(appliedIndex) };
      return this.#kv.write({ puts: [meta, ...puts], deletes });
    }
    await this.#journal.note(batchesOf(rows, ROW_PREFIX));
    await this.#replayJournal(appliedIndex);
  }

  async #replayJournal(appliedIndex: number): Promise<void> {
    const value = metaOf(appliedIndex, IN_JOURNAL_VERSION);
    this.#replaying = this.#kv
      .write({ puts: [{ key: META_KEY, value }], deletes: [] })
      .then(() => this.#journal.replay({ key: META_KEY, value: metaOf(appliedIndex) }));
    await this.#replaying;
    this.#replaying = null;
  }

  /** Call after {@link load}, which completes a save that a crash interrupted. */
  async snapshot(): Promise<StateSnapshot | null> {
    while (this.#replaying !== null) await this.#replaying;
    const pairs = this.#kv.snapshot();
    const appliedIndex = appliedIndexOf(await pairs.get(META_KEY));
    if (appliedIndex > 0)
      return new KvStateSnapshot(pairs, appliedIndex, [COLD_PREFIX, ROW_PREFIX]);
    await pairs.close();
    return null;
  }

  async replace(
    appliedIndex: number,
    installed: InstalledAt,
    rows: AsyncIterable<readonly KvPair[]>,
  ): Promise<void> {
    // Delete `meta` first: without it, the rows do not count as a saved state.
    await this.#kv.write({ puts: [], deletes: [META_KEY] });
    for (let from = FIRST_KEY; ;) {
      const old = await this.#kv.range(from, AFTER_ALL_KEYS, BATCH_ROWS);
      if (old.length === 0) break;
      await this.#kv.write({ puts: [], deletes: old.map(({ key }) => key) });
      from = keyAfter(old[old.length - 1]!.key);
    }
    for await (const puts of rows) await this.#kv.write({ puts, deletes: [] });
    const mark = Buffer.alloc(16);
    writeInt64(mark, installed.storeTimestampMs, writeInt64(mark, installed.term, 0));
    const value = Buffer.concat([metaOf(appliedIndex), mark]);
    await this.#kv.write({ puts: [{ key: META_KEY, value }], deletes: [] });
    await this.#kv.flush();
  }

  coldGet(key: string): Promise<Buffer | null> {
    return this.#kv.get(Buffer.from(COLD_PREFIX + key));
  }

  async coldRange(
    from: string,
    before: string,
    countMax: number,
    bytesMax?: number,
  ): Promise<readonly ColdRow[]> {
    const first = Buffer.from(COLD_PREFIX + from);
    const end = Buffer.from(COLD_PREFIX + before);
    const pairs = await this.#kv.range(first, end, countMax, bytesMax);
    return pairs.map(({ key, value }) => ({
      key: key.toString('latin1', COLD_PREFIX.length),
      value,
    }));
  }

  /** The engine verifies the blocks that it reads. Each slice has its own iterator. */
  async verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    const from = Buffer.from(cursor, 'hex');
    const pairs = await this.#kv.range(from, AFTER_ALL_KEYS, VERIFY_ROWS, bytesMax);
    const last = pairs.at(-1);
    return {
      next: last === undefined ? null : keyAfter(last.key).toString('hex'),
      sizeBytes: pairs.reduce((total, { key, value }) => total + key.length + value.length, 0),
      damaged: 0,
    };
  }

  flush(): Promise<void> {
    return this.#kv.flush();
  }

  close(): Promise<void> {
    return this.#kv.close();
  }
}

function metaOf(appliedIndex: number, version = FORMAT_VERSION): Buffer {
  const meta = Buffer.alloc(META_SIZE_BYTES);
  meta[0] = version;
  writeInt64(meta, appliedIndex, 1);
  return meta;
}

/** @throws MqError VERSION_UNSUPPORTED */
function appliedIndexOf(meta: Buffer | null): number {
  if (meta === null) return 0;
  if (meta[0] === FORMAT_VERSION || meta[0] === IN_JOURNAL_VERSION) return readInt64(meta, 1);
  throw new MqError(
    'VERSION_UNSUPPORTED',
    `state format ${meta[0]}: written by another version of RaftMQ; remove the state ` +
      'directory to rebuild it',
  );
}

function* batchesOf(rows: RowChanges, prefix: string): Iterable<KvBatch> {
  let batch: { puts: KvPair[]; deletes: Buffer[] } = { puts: [], deletes: [] };
  let left = BATCH_ROWS;
  for (const [key, value] of rows.puts) {
    batch.puts.push({ key: Buffer.from(prefix + key), value });
    if (--left > 0) continue;
    yield batch;
    batch = { puts: [], deletes: [] };
    left = BATCH_ROWS;
  }
  for (const key of rows.deletes) {
    batch.deletes.push(Buffer.from(prefix + key));
    if (--left > 0) continue;
    yield batch;
    batch = { puts: [], deletes: [] };
    left = BATCH_ROWS;
  }
  if (left < BATCH_ROWS) yield batch;
}
