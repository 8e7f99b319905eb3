/* Finds the files, blocks and objects of the archive (docs/internals/formats/archive.md). */
import { existsSync, readdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Prng } from '@raftmq/base';
import { shuffled } from './fault.js';
import { type Range } from './log-files.js';

const DATA_HEADER_BYTES = 57;
const BLOCK_MARKER = 0xb10c;
/** Offsets in the header of a block. The size of the payload is a varint. */
const HEADER_SIZE_AT = 6;
const PAYLOAD_SIZE_AT = 15;

export type Part = 'data' | 'index';

interface Replica {
  readonly dataDirectory: string;
}

export function partPath({ dataDirectory }: Replica, name: string, part: Part): string {
  return join(dataDirectory, 'archive', `${name}.${part}`);
}

/** The names of the files of which all these replicas have this part, oldest first. */
export function commonFiles(replicas: readonly Replica[], part: Part): string[] {
  const directory = join(replicas[0]!.dataDirectory, 'archive');
  return (existsSync(directory) ? readdirSync(directory) : [])
    .filter((name) => name.endsWith(`.${part}`))
    .map((name) => posix.basename(name, `.${part}`))
    .filter((name) => replicas.every((one) => existsSync(partPath(one, name, part))))
    .sort();
}

/** The keys of the objects with this part of a file. Each upload has a key of its own. */
export function objectsOf(keys: readonly string[], name: string, part: Part): string[] {
  return keys.filter(
    (key) => posix.basename(key).startsWith(`${name}-`) && key.endsWith(`.${part}`),
  );
}

/**
 * The header and the blocks of a data part: the units that a repair can take from different copies.
 * @throws Error if the bytes are not a data part
 */
export function blocksOf(bytes: Buffer): Range[] {
  const blocks = [{ from: 0, end: DATA_HEADER_BYTES }];
  for (let from = DATA_HEADER_BYTES; from !== bytes.length; from = blocks.at(-1)!.end) {
    if (from + PAYLOAD_SIZE_AT >= bytes.length || bytes.readUInt16BE(from) !== BLOCK_MARKER)
      throw new Error(`a data part of ${bytes.length} bytes has no block at byte ${from}`);
    let payloadBytes = 0;
    for (let at = from + PAYLOAD_SIZE_AT, factor = 1; ; at++, factor *= 128) {
      payloadBytes += (bytes[at]! % 128) * factor;
      if (!(bytes[at]! >= 128)) break;
    }
    blocks.push({ from, end: from + bytes[from + HEADER_SIZE_AT]! + payloadBytes });
  }
  return blocks;
}

/**
 * Chooses the blocks to damage in each of several copies. Each chosen block stays intact in exactly
 * one copy, and no copy stays intact.
 * @returns null if there are fewer blocks than copies
 */
export function spreadDamage(
  blocks: readonly Range[],
  copies: number,
  random: Prng,
): Range[][] | null {
  if (blocks.length < copies) return null;
  const chosen = shuffled(blocks, random).slice(0, copies);
  return chosen.map((intact) => chosen.filter((block) => block !== intact));
}
