import {
  CacheBudget,
  FileIndex,
  type ArchiveFileInfo,
  type ArchivePart,
} from '@raftmq/broker-store';
import { type BrokerNode } from '../broker/client-network.js';

/** The output of a job. */
export interface WrittenFile {
  readonly info: ArchiveFileInfo;
  readonly writer: BrokerNode;
  readonly bytes: Readonly<Record<ArchivePart, Buffer>>;
  /**
   * The entries that added it to the catalog, and gave it a location; Infinity until then. A copy of
   * the log (`Archiver.copyLog`) counts like a file that was listed and replaced.
   */
  listedAt: number;
  locatedAt: number;
  /** The nodes whose copy a fault has damaged, maybe without their knowledge. */
  readonly damagedOn: Set<BrokerNode>;
  /** The nodes that have begun to verify their data part while it was intact. */
  readonly verifiedOn: Set<BrokerNode>;
}

/** A range of a data part: a block, with the headers between it and the previous block. */
export interface Block {
  readonly file: WrittenFile;
  readonly at: number;
  readonly end: number;
  /** The header of the block itself. */
  readonly headerAt: number;
  readonly headerEnd: number;
}

/** Where the header of a block has its own size. */
const HEADER_SIZE_AT = 6;

/** The block of each record of a file, by the position of the record. */
export function blocksOf(file: WrittenFile): Map<number, Block> {
  const bytes = file.bytes.index;
  const part = {
    sizeBytes: bytes.length,
    readSync: (at: number, sizeBytes: number) => bytes.subarray(at, at + sizeBytes),
    damaged: (problem: string) => new Error(`a job wrote a damaged index part: ${problem}`),
  };
  const index = new FileIndex(part, file.info.name, new CacheBudget(Infinity));
  const ends = Array.from({ length: index.blockCount }, (_, i) => {
    const { at, sizeBytes } = index.block(i);
    return at + sizeBytes;
  });
  const blocks = ends.map((end, i) => {
    const headerAt = index.block(i).at;
    const headerEnd = headerAt + file.bytes.data[headerAt + HEADER_SIZE_AT]!;
    const at = Math.max(0, ...ends.filter((other) => other < end));
    return { file, at, end, headerAt, headerEnd };
  });
  const { records } = index;
  return new Map(
    Array.from({ length: records.rows }, (_, row) => [
      records.cell(row, 0),
      blocks[index.blockOf(row)]!,
    ]),
  );
}
