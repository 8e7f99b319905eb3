import { MqError } from '@raftmq/base';
import { BinaryReader } from './binary.js';

/** First byte of every row of the tables. */
export const rowVersion = 1;

/**
 * Checks a row's version byte, and returns a reader positioned after it.
 * @throws MqError VERSION_UNSUPPORTED if the version is unknown
 */
export function openRow(row: Buffer, key: string): BinaryReader {
  const reader = new BinaryReader(row, 0, row.length, `row ${key}`);
  const version = reader.byte();
  if (version !== rowVersion) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `row ${key} has version ${version}: written by a newer version of RaftMQ`,
    );
  }
  return reader;
}

/** The keys of removed rows, which are computed only when they are iterated, once. */
export interface DroppedRows {
  readonly count: number;
  readonly keys: Iterable<string>;
}
