import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { DATA_HEADER_BYTES } from './data-format.js';
import { readDataPart, recordsOf, type DataPiece } from './data-reader.js';
import { type ArchiveFileInfo } from './ports.js';
import { ArchiveFixture, copyOf } from './testing/archive-fixture.js';

let f: ArchiveFixture;
let file: ArchiveFileInfo;
let bytes: Buffer;

beforeEach(async () => {
  f = new ArchiveFixture(2 ** 33);
  await f.open();
  for (let i = 0; i < 12; i++)
    f.append(
      [-1, 0, 1].map((queueId) => ({ topic: `t${i % 2}`, queueId, body: randomBytes(500) })),
    );
  file = await f.archive();
  bytes = readFileSync(f.path(file, 'data'));
});
afterEach(() => f.remove());

async function piecesOf(part: Buffer): Promise<DataPiece[]> {
  const pieces: DataPiece[] = [];
  for await (const piece of readDataPart(file.name, copyOf(part), part.length)) pieces.push(piece);
  return pieces;
}

const outline = (pieces: readonly DataPiece[]): string[] =>
  pieces.map((one) =>
    one.kind === 'header' ? 'header' : `${one.kind} ${one.at}+${one.sizeBytes}`,
  );

test('a data part alone yields its range, and every record with its queue and position', async () => {
  const [header, ...blocks] = await piecesOf(bytes);
  const { fromPosition, endPosition, fromMs, throughMs } = file;
  expect(header).toMatchObject({ fromPosition, endPosition, fromMs, throughMs, hasLoss: false });
  const found = [];
  for (const block of blocks) {
    if (block.kind !== 'block') throw new Error(`unexpected ${block.kind}`);
    const { topic, topicEpoch, queueId, fromOffset } = block;
    for (const [i, record] of (await recordsOf(block)).entries())
      found.push({ ...record, topic, topicEpoch, queueId, offset: fromOffset + i });
  }
  expect([...f.records.values()]).toMatchObject(found.sort((a, b) => a.position - b.position));
});

test('a flipped bit in any header or payload costs only its block', async () => {
  const intact = await piecesOf(bytes);
  for (const [i, piece] of intact.entries()) {
    const { at, sizeBytes } =
      piece.kind === 'header' ? { at: 0, sizeBytes: DATA_HEADER_BYTES } : piece;
    for (const offset of [...Array(i < 2 ? DATA_HEADER_BYTES : 8).keys(), sizeBytes - 1]) {
      const damaged = Buffer.from(bytes);
      damaged[at + offset]! ^= 1;
      expect(outline(await piecesOf(damaged))).toEqual(
        outline(intact).with(i, `damage ${at}+${sizeBytes}`),
      );
    }
  }
});

test('a part that was cut off between two blocks reports the rest as damage', async () => {
  const intact = await piecesOf(bytes);
  const { sizeBytes } = intact.at(-1)!;
  const at = bytes.length - sizeBytes;
  expect(outline(await piecesOf(bytes.subarray(0, at)))).toEqual(
    outline(intact).with(-1, `damage ${at}+${sizeBytes}`),
  );
});

test('the start of another file costs only the blocks that it overwrites', async () => {
  const intact = await piecesOf(bytes);
  f.append([{ topic: 'other', queueId: 0, body: randomBytes(100) }]);
  const other = readFileSync(f.path(await f.archive(), 'data'));
  const pieces = await piecesOf(Buffer.concat([other, bytes.subarray(other.length)]));
  expect(pieces.slice(0, 2).map(({ kind }) => kind)).toEqual(['damage', 'damage']);
  const later = intact.filter((one) => one.kind === 'block' && one.at >= other.length);
  expect(outline(pieces).slice(2)).toEqual(outline(later));
});

test('blocks within the body of a message are not taken for blocks of the file', async () => {
  f.limits = { codec: 'none' };
  f.append([{ topic: 'outer', queueId: 0, body: bytes }]);
  file = await f.archive();
  const outer = readFileSync(f.path(file, 'data')).fill(0, 0, DATA_HEADER_BYTES + 8);
  expect((await piecesOf(outer)).map(({ kind }) => kind)).toEqual(['damage', 'damage']);
});
