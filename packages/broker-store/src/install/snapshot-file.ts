/* Reads a file of snapshot blocks (state-blocks.ts). */

import { isMqError, MqError, type Disk, type DiskFile } from '@raftmq/base';
import { type KvPair } from '../ports.js';
import { BLOCK_HEADER_SIZE_BYTES, decodeBlock, type StateBlock } from './state-blocks.js';

type Readable = Pick<DiskFile, 'read' | 'path' | 'sizeBytes'>;

/**
 * Reads all blocks of a snapshot file.
 * @throws MqError BAD_REQUEST if a block is corrupted or missing
 */
export async function* readBlocks(file: Readable): AsyncGenerator<StateBlock, void, void> {
  for (let at = 0; ;) {
    const bytes = await readBlock(file, at);
    const block = decodeBlock(bytes);
    yield block;
    if (block.kind === 'end') return;
    at += bytes.length;
  }
}

/**
 * Reads the block at byte `at`, without verifying it.
 * @throws MqError BAD_REQUEST if the file ends before the block does
 */
export async function readBlock(file: Readable, at: number): Promise<Buffer> {
  const head = await file.read(at, BLOCK_HEADER_SIZE_BYTES);
  const sizeBytes = head.length < BLOCK_HEADER_SIZE_BYTES ? 0 : head.readUInt32BE(0);
  if (sizeBytes < BLOCK_HEADER_SIZE_BYTES || at + sizeBytes > file.sizeBytes())
    throw new MqError('BAD_REQUEST', 'the snapshot ends early');
  return file.read(at, sizeBytes);
}

/** Yields the rows of each block. @throws like {@link readBlocks} */
export async function* readRows(disk: Disk, path: string): AsyncIterable<readonly KvPair[]> {
  const file = await disk.open(path, { create: false });
  try {
    for await (const block of readBlocks(file)) if (block.kind === 'rows') yield block.rows;
  } finally {
    await file.close();
  }
}

/** Whether the file is complete, and every block matches its checksum. */
export async function isIntact(disk: Disk, path: string): Promise<boolean> {
  try {
    for await (const _ of readRows(disk, path));
    return true;
  } catch (error) {
    if (isMqError(error) && error.code === 'BAD_REQUEST') return false;
    throw error;
  }
}
