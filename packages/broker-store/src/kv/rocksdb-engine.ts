/*
 * The RocksDB implementation of `KvEngine`, and the only file that uses the native binding (ADR
 * 0002). memory-engine.ts is the equivalent for tests and the simulator.
 *
 * Invariants: a write batch is atomic, and is durable after `flush`. Detected corruption is
 * recorded in a marker file, so that the next start does not reuse the directory. Every failed read
 * is reported to `onReadFailure`, for every caller.
 *
 * The broker opens the engine and passes it to KvStateStore.
 */

import { existsSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import type * as RocksDbNative from 'rocksdb-native';
import { type RocksDb } from 'rocksdb-native';
import { MqError, errorText, nodeDisk, readInt64, writeInt64, retryWhileInUse } from '@raftmq/base';
import { type KvBatch, type KvEngine, type KvPair, type KvSnapshot } from '../ports.js';
import { isProcessError, ReadFailure, type OnReadFailure } from '../read-failure.js';
import { limitInfoLog } from './info-log.js';
import { loadBinding } from './load-binding.js';

/**
 * Delayed messages arrive in any key order, so RocksDB rewrites a whole level after every four
 * buffers. A buffer takes memory only as it fills, and `flush` empties it.
 */
export const WRITE_BUFFER_MAX_BYTES = 32 * 1024 * 1024;
/**
 * RocksDB preallocates the size of a buffer for its write-ahead log, and frees it at each flush. A
 * larger fraction would move a small disk back and forth across its watermarks.
 */
const WRITE_BUFFER_DISK_FRACTION = 1 / 128;
const BACKGROUND_JOBS = 1;
const OPEN_FILES_MAX = 64;
/**
 * RocksDB's messages for corrupted, truncated, missing or unreadable files. Its error codes do not
 * show this. They distinguish damage from a failed write, since opening and writing also read.
 */
const DAMAGED =
  /corrupt|checksum mismatch|no such file|existing log file|CURRENT file|truncated block|bad (table|block)|too short|size mismatch|while (pread|reading)/i;
/**
 * Records corruption found at run time. Otherwise RocksDB would reopen and fail at the same block.
 */
const MARKER_NAME = 'DAMAGED';
/**
 * RocksDB takes a damaged record length in its MANIFEST for the end of that file. It then opens
 * without the later table files, but with the writes that followed them. To show such a gap, each
 * batch replaces the key with the number of its predecessor by its own; the key of batch 0 stays.
 */
const BATCH_PREFIX = Buffer.from([0xff, 0xff]);
const NO_VALUE = Buffer.alloc(1);
/** The binding's messages for a read that a shutdown has overtaken. */
const CLOSED = /session is closed|destroyed/i;

/** Loads the binding lazily, so that a missing system library can be reported clearly. */
function loadLibrary(): typeof RocksDbNative.default {
  // Not `import()`: users embed brokers in Jest, which rejects it for installed packages.
  /* eslint-disable @typescript-eslint/no-require-imports */
  return loadBinding<unknown>(
    () => require('rocksdb-native'),
    () => require('../../bundle/adapted-rocksdb/index.js'),
  ) as typeof RocksDbNative.default;
  /* eslint-enable @typescript-eslint/no-require-imports */
}

export interface RocksDbOptions {
  /** The most memory for each of the two write buffers. Default: 32 MiB. */
  readonly writeBufferBytes?: number;
  readonly onReadFailure?: OnReadFailure;
}

/**
 * Opens or creates a RocksDB directory.
 * @throws ReadFailure if files are corrupted or missing; MqError DISK_FAILED if it cannot be opened
 *   for another reason
 */
export async function openRocksDb(path: string, options: RocksDbOptions = {}): Promise<KvEngine> {
  const { onReadFailure = (): void => undefined } = options;
  const reported = (reason: string): ReadFailure => {
    const failure = new ReadFailure('state', path, reason);
    onReadFailure(failure);
    return failure;
  };
  const marker = `${path}/${MARKER_NAME}`;
  if (existsSync(marker)) throw reported(await readFile(marker, 'utf8').catch(errorText));
  const RocksDB = loadLibrary();
  const usage = await nodeDisk.usage(dirname(path)).catch(() => null);
  const diskBytes = usage?.totalBytes || Infinity;
  const settings = {
    writeBufferSize: Math.min(
      options.writeBufferBytes ?? WRITE_BUFFER_MAX_BYTES,
      Math.ceil(diskBytes * WRITE_BUFFER_DISK_FRACTION),
    ),
    maxWriteBufferNumber: 2,
    maxBackgroundJobs: BACKGROUND_JOBS,
    maxOpenFiles: OPEN_FILES_MAX,
    tableCacheIndexAndFilterBlocks: false,
    blockCache: false,
  };
  const db = await retryWhileInUse(async () => {
    const opening = new RocksDB(path, settings);
    await opening.ready().catch((error: unknown) => {
      const reason = errorText(error);
      if (DAMAGED.test(reason)) throw reported(reason);
      // RocksDB gives no error code, and Windows translates the text, so any file may be in use.
      throw Object.assign(new Error(reason), { code: 'EBUSY' });
    });
    return opening;
  }).catch((error: unknown) => {
    if (error instanceof ReadFailure) throw error;
    const message = `RocksDB cannot open ${path}: ${errorText(error)}`;
    throw new MqError('DISK_FAILED', message, { cause: error });
  });
  const engine = new RocksDbEngine(db, path, onReadFailure, await limitInfoLog(path));
  try {
    await engine.checkBatches();
  } catch (error) {
    await engine.close().catch(() => undefined);
    throw error;
  }
  return engine;
}

function batchKey(number: number): Buffer {
  const key = Buffer.concat([BATCH_PREFIX, Buffer.alloc(8)]);
  writeInt64(key, number, BATCH_PREFIX.length);
  return key;
}

/** Unwraps RocksDB's message; the binding's own message is only "Batch was not applied". */
function reasonOf(error: unknown): string {
  const { cause, errors } = error as { readonly cause?: unknown; readonly errors?: unknown[] };
  return errorText(cause ?? errors?.find(Boolean) ?? error);
}

class RocksDbEngine implements KvEngine {
  readonly #db: RocksDb;
  readonly #path: string;
  readonly #onReadFailure: OnReadFailure;
  readonly #onClose: (() => void) | undefined;
  #lastBatch = 0;
  /** Batches must reach RocksDB in the order of their numbers. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(db: RocksDb, path: string, onReadFailure: OnReadFailure, onClose?: () => void) {
    this.#db = db;
    this.#path = path;
    this.#onReadFailure = onReadFailure;
    this.#onClose = onClose;
  }

  /** Call before the first write. @throws ReadFailure if batches before the last one are missing */
  async checkBatches(): Promise<void> {
    const keys = await this.range(batchKey(0), batchKey(Number.MAX_SAFE_INTEGER), 3);
    const numbers = keys.map(({ key }) => readInt64(key, BATCH_PREFIX.length));
    if (numbers.length > 0 && (numbers.length !== 2 || numbers[0] !== 0))
      throw this.#report(`writes before batch ${numbers.at(-1)} are missing`, true);
    this.#lastBatch = numbers[1] ?? 0;
  }

  get(key: Buffer): Promise<Buffer | null> {
    return this.#db.get(key).catch((error: unknown) => this.#readFailed(error));
  }

  async scan(prefix: Buffer, visit: (pair: KvPair) => void): Promise<void> {
    const bounds = { gte: prefix, lt: prefixEnd(prefix) ?? BATCH_PREFIX };
    try {
      // Events, because `for await` costs several promises for each pair.
      await new Promise<void>((resolve, reject) => {
        this.#db
          .iterator(bounds, { capacity: 256 })
          .on('data', visit)
          .on('error', reject)
          .on('close', resolve);
      });
    } catch (error) {
      this.#readFailed(error);
    }
  }

  async range(
    from: Buffer,
    before: Buffer,
    countMax: number,
    bytesMax = Infinity,
  ): Promise<readonly KvPair[]> {
    const pairs: KvPair[] = [];
    // The iterator reads ahead by its capacity, whatever the size of the values.
    const capacity = Math.min(countMax, bytesMax === Infinity ? 1_024 : 32);
    let bytesLeft = bytesMax;
    const bounds = { gte: from, lt: before };
    try {
      for await (const pair of this.#db.iterator(bounds, { capacity, limit: countMax })) {
        bytesLeft -= pair.value.length;
        if (bytesLeft < 0 && pairs.length > 0) break;
        pairs.push(pair);
      }
    } catch (error) {
      this.#readFailed(error);
    }
    return pairs;
  }

  write(batch: KvBatch): Promise<void> {
    const written = this.#writing.then(() => this.#write(batch));
    this.#writing = written.catch(() => undefined);
    return written;
  }

  async #write(batch: KvBatch): Promise<void> {
    const writes = this.#db.write({ capacity: batch.puts.length + batch.deletes.length + 2 });
    try {
      for (const { key, value } of batch.puts) writes.tryPut(key, value);
      for (const key of batch.deletes) writes.tryDelete(key);
      if (this.#lastBatch === 0) writes.tryPut(batchKey(0), NO_VALUE);
      else writes.tryDelete(batchKey(this.#lastBatch));
      writes.tryPut(batchKey(this.#lastBatch + 1), NO_VALUE);
      await writes.flush();
      this.#lastBatch++;
    } catch (error) {
      this.#writeFailed(error);
    } finally {
      writes.destroy();
    }
  }

  snapshot(): KvSnapshot {
    return new RocksDbEngine(this.#db.snapshot(), this.#path, this.#onReadFailure);
  }

  flush(): Promise<void> {
    return this.#db.flush().catch((error: unknown) => this.#writeFailed(error));
  }

  close(): Promise<void> {
    this.#onClose?.();
    return this.#db.close();
  }

  #readFailed(error: unknown): never {
    const reason = reasonOf(error);
    if (CLOSED.test(reason)) throw error;
    throw this.#report(reason, !isProcessError(reason));
  }

  /** After a compaction has met damage, all writes fail with its error. */
  #writeFailed(error: unknown): never {
    const reason = reasonOf(error);
    if (DAMAGED.test(reason)) throw this.#report(reason, true);
    const message = `RocksDB refused a write to ${this.#path}: ${reason}`;
    throw new MqError('DISK_FAILED', message, { cause: error });
  }

  #report(reason: string, isDamage: boolean): ReadFailure {
    try {
      if (isDamage) writeFileSync(`${this.#path}/${MARKER_NAME}`, reason);
    } catch {
      // Without the marker, the next process detects the corruption again.
    }
    const failure = new ReadFailure('state', this.#path, reason, isDamage);
    this.#onReadFailure(failure);
    return failure;
  }
}

/** Returns the smallest key after all keys with `prefix`; null for an empty or all-0xff prefix. */
export function prefixEnd(prefix: Buffer): Buffer | null {
  for (let i = prefix.length - 1; i >= 0; i--) {
    if (prefix[i] === 0xff) continue;
    const end = Buffer.from(prefix.subarray(0, i + 1));
    end[i] = end[i]! + 1;
    return end;
  }
  return null;
}
