import { expect, test } from '@jest/globals';
import { type SyncContext } from './options.js';
import { listInputs, peerInputsOf, readEntries } from './peer-inputs.js';

/** Reads a file's range from a replica that knows of no commit. Its entries have one byte: their term. */
async function readFrom(
  terms: readonly number[],
  name: string,
  slaveId: number | null = null,
  snapshot = {},
): Promise<number[]> {
  const status = { term: 9, slaveId: null, commitIndex: 0, members: [{ id: 0 }, { id: 1 }] };
  const peer = {
    archive: { local: () => [], unindexed: () => [] },
    driver: { status: () => ({ ...status, id: 1 }) },
    state: { appliedIndex: 0, ...snapshot },
    limits: { chunkBytes: 100 },
    log: {
      ...{ firstIndex: 1, lastIndex: terms.length, firstPosition: 0, endPosition: terms.length },
      damage: [],
      termAt: (index: number) => terms[index - 1],
      entryAt: async (position: number) => ({
        ...{ position, index: position + 1, term: terms[position] },
        frame: Buffer.of(terms[position]!),
      }),
    },
  } as unknown as SyncContext;
  const peers: Partial<SyncContext['peers']> = {
    inputs: async (_, request) => listInputs(peer, request),
    entries: (_, request) => readEntries(peer, request),
  };
  const leader = { driver: { status: () => ({ ...status, id: 0, slaveId }) }, peers };
  const file = { name, fromPosition: 0, endPosition: 2 };
  const [input] = await peerInputsOf(leader as unknown as SyncContext, file);
  return [...(await input!.read(0, 100))];
}

test('a replica supplies its entries if its log reaches the term that wrote the file', async () => {
  expect(await readFrom([1, 2, 3], '0000000000000000-3-abc-1')).toEqual([1, 2]);
});

test.each([
  [2, [1, 2]],
  [3, []],
])('a snapshot of term %d shows which entries are committed', async (fillTerm, supplied) => {
  const snapshot = { tablesIndex: 3, fillTerm };
  expect(await readFrom([1, 2, 2], '0000000000000000-3-abc-1', null, snapshot)).toEqual(supplied);
});

test('a slave supplies its entries, also before its log says that it is the slave', async () => {
  expect(await readFrom([1, 2, 2], '0000000000000000-3-abc-1', 1)).toEqual([1, 2]);
});

test('a replica supplies its copy of an older file that the leader has too', async () => {
  const older = { name: 'older', fromPosition: 0, endPosition: 2 };
  const leader = {
    archive: { holds: () => true },
    driver: { status: () => ({ id: 0, slaveId: null, members: [{ id: 0 }, { id: 1 }] }) },
    peers: { inputs: async () => ({ files: [older], logRanges: [] }) },
  };
  const inputs = await peerInputsOf(leader as unknown as SyncContext, { ...older, name: 'newer' });
  expect(inputs).toMatchObject([older]);
});

test('a replica supplies no entries that a later leader may have replaced', async () => {
  expect(await readFrom([1, 2, 2], '0000000000000000-3-abc-1')).toEqual([]);
  expect(await readFrom([1, 2, 3], '0000000000000000-lost-log')).toEqual([]);
});
