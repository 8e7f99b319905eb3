/*
 * Limits the disk space of RocksDB's diagnostic log. RocksDB appends several kilobytes per flush to
 * the file `LOG`, and keeps the files of 1,000 earlier starts. The binding exposes no limit for
 * either; see findings/rocksdb-native-info-log.sh.
 */

import { readdir, rm, stat, truncate } from 'node:fs/promises';
import { type CancelTimer } from '@raftmq/base';

const SIZE_MAX_BYTES = 1024 * 1024;
const CHECK_INTERVAL_MS = 60_000;
/** The unit of `Stats.blocks`. */
const BLOCK_BYTES = 512;

/**
 * Trims the logs in the directory of an open database, now and once a minute.
 * @returns a function that ends the checks
 */
export async function limitInfoLog(directory: string): Promise<CancelTimer> {
  // The next check tries again, and the database reports a failing disk itself.
  const check = (): Promise<void> => trim(directory).catch(() => undefined);
  await check();
  const timer = setInterval(() => void check(), CHECK_INTERVAL_MS).unref();
  return () => clearInterval(timer);
}

async function trim(directory: string): Promise<void> {
  const earlier = (await readdir(directory)).filter((name) => name.startsWith('LOG.old.')).sort();
  for (const name of earlier) {
    const path = `${directory}/${name}`;
    if (name !== earlier.at(-1) || (await stat(path)).size > SIZE_MAX_BYTES) await rm(path);
  }
  // RocksDB continues at its previous position, so the file becomes sparse.
  const { blocks } = await stat(`${directory}/LOG`);
  if (blocks * BLOCK_BYTES > SIZE_MAX_BYTES) await truncate(`${directory}/LOG`);
}
