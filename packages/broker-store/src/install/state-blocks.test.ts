import { expect, test } from '@jest/globals';
import { crc32, isMqError } from '@raftmq/base';
import { decodeBlock, encodeEnd, encodeHead, encodeRows } from './state-blocks.js';

const members = [{ id: 0, voter: true, address: 'a:1' }];
const membership = { index: 2, members, removed: [], before: null };
const base = { index: 3, term: 1, endPosition: 90, storeTimestampMs: 5, membership };
const BLOCKS = {
  head: encodeHead({ appliedIndex: 7, at: { term: 1, storeTimestampMs: 6 }, base }),
  rows: encodeRows([0, 1].map((i) => ({ key: Buffer.from(`key ${i}`), value: Buffer.from('v') }))),
  end: encodeEnd(2),
};

/** Corrects the size and the checksum, as a faulty sender would. */
function sealed(block: Buffer): Buffer {
  block.writeUInt32BE(block.length, 0);
  block.writeUInt32BE(crc32(block.subarray(8)), 4);
  return block;
}

function* variants(block: Buffer): Iterable<Buffer> {
  for (let at = 9; at < block.length; at++) {
    yield sealed(Buffer.from(block.subarray(0, at)));
    for (const byte of [0, 0x7f, 0xff]) yield sealed(Buffer.from(block).fill(byte, at, at + 1));
  }
}

test.each(Object.entries(BLOCKS))(
  'a changed %s block is refused, or has only valid numbers',
  (_, block) => {
    const codes = new Set<string>();
    for (const variant of variants(block))
      try {
        const decoded = decodeBlock(variant);
        if (decoded.kind === 'rows') expect(encodeRows(decoded.rows)).toEqual(variant);
        else expect(JSON.stringify(decoded)).not.toMatch(/:-\d/);
      } catch (error) {
        if (!isMqError(error)) throw error;
        codes.add(error.code);
      }
    codes.delete('VERSION_UNSUPPORTED');
    expect([...codes]).toEqual(['BAD_REQUEST']);
  },
);

test('a head is refused if its log starts after its state, or a member has no ID', () => {
  const at = { term: 1, storeTimestampMs: 6 };
  expect(() => decodeBlock(encodeHead({ appliedIndex: 2, at, base }))).toThrow(
    'its log starts after entry 3',
  );
  const odd = { ...base, membership: { ...membership, members: [{ ...members[0]!, id: -1 }] } };
  expect(() => decodeBlock(encodeHead({ appliedIndex: 7, at, base: odd }))).toThrow('invalid');
});
