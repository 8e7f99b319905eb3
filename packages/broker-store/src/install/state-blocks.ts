import { crc32, errorText, isSafeInt64, MqError, readInt64, writeInt64 } from '@raftmq/base';
import {
  decodeMembership,
  encodeMembership,
  MEMBERSHIP_SIZE_BYTES_MAX,
  type Membership,
} from '@raftmq/raft';
import { type InstalledAt, type KvPair, type LogBase } from '../ports.js';

/**
 * The snapshot format, on the wire and in `install/received`: a sequence of blocks.
 *
 *   offset size field
 *        0    4 sizeBytes of the whole block
 *        4    4 CRC-32 checksum of the rest of the block
 *        8    1 kind: 1 head, 2 rows, 3 end
 *        9      head   format version, 1 byte with the value 1;
 *                      applied index 8, its term 8, its store timestamp 8;
 *                      the log's base: index 8, term 8, end position 8, store timestamp 8;
 *                      index 8 and payload of the membership entry at the base, if any
 *               rows   per row: key size 4, value size 4, key, value
 *               end    number of rows 8
 *
 * The first block is the head and the last is the end. All numbers are big-endian.
 */
const blockKind = { head: 1, rows: 2, end: 3 } as const;

export const BLOCK_HEADER_SIZE_BYTES = 9;
const FORMAT_VERSION = 1;
const HEAD_SIZE_BYTES = BLOCK_HEADER_SIZE_BYTES + 57;
const ROW_HEADER_SIZE_BYTES = 8;

/** The snapshot metadata: its applied index, and where the matching log starts. */
export interface StateHead {
  readonly appliedIndex: number;
  /** Describes the entry at the applied index. */
  readonly at: InstalledAt;
  /** The sender's log starts after this entry, which is at or before the applied index. */
  readonly base: LogBase;
}

export type StateBlock =
  | { readonly kind: 'head'; readonly head: StateHead }
  | { readonly kind: 'rows'; readonly rows: readonly KvPair[] }
  | { readonly kind: 'end'; readonly rowCount: number };

export function encodeHead({ appliedIndex, at, base }: StateHead): Buffer {
  const { membership } = base;
  const payload = membership === null ? null : encodeMembership(membership);
  const moreBytes = payload === null ? 0 : 8 + payload.length;
  const block = newBlock(blockKind.head, HEAD_SIZE_BYTES + moreBytes);
  block[BLOCK_HEADER_SIZE_BYTES] = FORMAT_VERSION;
  let end = writeInt64(block, appliedIndex, BLOCK_HEADER_SIZE_BYTES + 1);
  end = writeInt64(block, at.term, end);
  end = writeInt64(block, at.storeTimestampMs, end);
  end = writeInt64(block, base.index, end);
  end = writeInt64(block, base.term, end);
  end = writeInt64(block, base.endPosition, end);
  end = writeInt64(block, base.storeTimestampMs, end);
  if (payload !== null) payload.copy(block, writeInt64(block, membership!.index, end));
  return seal(block);
}

export function encodeRows(rows: readonly KvPair[]): Buffer {
  let sizeBytes = BLOCK_HEADER_SIZE_BYTES;
  for (const { key, value } of rows) sizeBytes += ROW_HEADER_SIZE_BYTES + key.length + value.length;
  const block = newBlock(blockKind.rows, sizeBytes);
  let at = BLOCK_HEADER_SIZE_BYTES;
  for (const { key, value } of rows) {
    at = block.writeUInt32BE(key.length, at);
    at = block.writeUInt32BE(value.length, at);
    at += key.copy(block, at);
    at += value.copy(block, at);
  }
  return seal(block);
}

export function encodeEnd(rowCount: number): Buffer {
  const block = newBlock(blockKind.end, BLOCK_HEADER_SIZE_BYTES + 8);
  writeInt64(block, rowCount, BLOCK_HEADER_SIZE_BYTES);
  return seal(block);
}

/**
 * Reads one whole block. Rows are views of it.
 * @throws MqError BAD_REQUEST when it is damaged or invalid, VERSION_UNSUPPORTED for a newer format
 */
export function decodeBlock(block: Buffer): StateBlock {
  const isValid =
    block.length >= BLOCK_HEADER_SIZE_BYTES &&
    block.readUInt32BE(0) === block.length &&
    block.readUInt32BE(4) === crc32(block.subarray(8));
  if (!isValid) throw new MqError('BAD_REQUEST', 'a snapshot block is damaged');
  switch (block[8]) {
    case blockKind.head:
      return { kind: 'head', head: readHead(block) };
    case blockKind.rows:
      return { kind: 'rows', rows: readRows(block) };
    case blockKind.end:
      return { kind: 'end', rowCount: readCount(block, BLOCK_HEADER_SIZE_BYTES) };
    default:
      throw newer(`block kind ${block[8]}`);
  }
}

function readHead(block: Buffer): StateHead {
  const version = block[BLOCK_HEADER_SIZE_BYTES] ?? FORMAT_VERSION;
  if (version !== FORMAT_VERSION) throw newer(`state format ${version}`);
  const numbers: number[] = [];
  for (let at = BLOCK_HEADER_SIZE_BYTES + 1; at < HEAD_SIZE_BYTES; at += 8)
    numbers.push(readCount(block, at));
  const [appliedIndex, term, atMs, index, baseTerm, endPosition, baseMs] = numbers as [
    number,
    number,
    number,
    number,
    number,
    number,
    number,
  ];
  if (index > appliedIndex)
    throw invalid(`its log starts after entry ${index}, and its state ends at ${appliedIndex}`);
  const membership = block.length === HEAD_SIZE_BYTES ? null : readMembership(block);
  return {
    appliedIndex,
    at: { term, storeTimestampMs: atMs },
    base: { index, term: baseTerm, endPosition, storeTimestampMs: baseMs, membership },
  };
}

function readMembership(head: Buffer): Membership {
  const index = readCount(head, HEAD_SIZE_BYTES);
  const payload = head.subarray(HEAD_SIZE_BYTES + 8);
  if (payload.length > MEMBERSHIP_SIZE_BYTES_MAX)
    throw invalid(`its membership has ${payload.length} bytes`);
  try {
    return decodeMembership(payload, index);
  } catch (error) {
    throw invalid(errorText(error));
  }
}

function readCount(block: Buffer, at: number): number {
  const value = at + 8 <= block.length && isSafeInt64(block, at) ? readInt64(block, at) : -1;
  if (value < 0) throw invalid(`the number at byte ${at} is missing or out of range`);
  return value;
}

function readRows(block: Buffer): KvPair[] {
  const rows: KvPair[] = [];
  for (let at = BLOCK_HEADER_SIZE_BYTES; at < block.length;) {
    const keyAt = at + ROW_HEADER_SIZE_BYTES;
    if (keyAt > block.length) throw invalid(`row ${rows.length} ends after the block`);
    const valueAt = keyAt + block.readUInt32BE(at);
    at = valueAt + block.readUInt32BE(at + 4);
    if (at > block.length) throw invalid(`row ${rows.length} ends after the block`);
    rows.push({ key: block.subarray(keyAt, valueAt), value: block.subarray(valueAt, at) });
  }
  return rows;
}

function newBlock(kind: number, sizeBytes: number): Buffer {
  const block = Buffer.allocUnsafe(sizeBytes);
  block.writeUInt32BE(sizeBytes, 0);
  block[8] = kind;
  return block;
}

function seal(block: Buffer): Buffer {
  block.writeUInt32BE(crc32(block.subarray(8)), 4);
  return block;
}

function invalid(problem: string): MqError {
  return new MqError('BAD_REQUEST', `a snapshot block is invalid: ${problem}`);
}

function newer(what: string): MqError {
  return new MqError(
    'VERSION_UNSUPPORTED',
    `${what}: the snapshot comes from a newer version of RaftMQ; upgrade this replica`,
  );
}
