import { expect, test } from '@jest/globals';
import { TermsRow } from '../../state/tables/terms-row.js';
import { type SyncContext } from './options.js';
import { listInputs, peerInputsOf, readEntries } from './peer-inputs.js';

/**
 * Reads the committed log from a replica whose entries have one byte: their term.
 * @param committed the terms of the entries that the leader has applied
 */
async function readFrom(
  terms: readonly number[],
  committed: readonly number[],
  appliedIndex = 0,
): Promise<number[]> {
  const history = new TermsRow();
  for (const [position, term] of committed.entries()) history.apply({ term, position });
  const status = { term: 9, members: [{ id: 0 }, { id: 1 }] };
  const peer = {
    archive: { local: () => [], unindexed: () => [] },
    driver: { status: () => ({ ...status, id: 1 }) },
    state: { appliedIndex },
    limits: { chunkBytes: 100 },
    log: {
      firstIndex: 1,
      lastIndex: terms.length,
      firstPosition: 0,
      endPosition: terms.length,
      damage: [],
      entryAt: async (position: number) => ({
        position,
        index: position + 1,
        term: terms[position],
        frame: Buffer.of(terms[position]!),
      }),
    },
  } as unknown as SyncContext;
  const peers: Partial<SyncContext['peers']> = {
    inputs: async (_, request) => listInputs(peer, request),
    entries: (_, request) => readEntries(peer, request),
  };
  const driver = { status: () => ({ ...status, id: 0 }) };
  const leader = { driver, peers, state: { tables: { terms: history } } };
  const file = { name: 'a', fromPosition: 0, endPosition: committed.length };
  const inputs = await peerInputsOf(leader as unknown as SyncContext, file);
  return [...Buffer.concat(await Promise.all(inputs.map(({ read }) => read(0, 100))))];
}

test('a replica that knows of no commit supplies the committed entries of its log', async () => {
  expect(await readFrom([1, 2, 2], [1, 2, 2, 3])).toEqual([1, 2, 2]);
});

test('a replica supplies no entries that a later leader has replaced', async () => {
  expect(await readFrom([1, 2, 2], [1, 2, 3, 3])).toEqual([1, 2]);
  expect(await readFrom([1, 2, 2], [1, 1, 3, 3])).toEqual([1]);
});

test('of the terms that the leader has forgotten, a replica supplies what it has applied', async () => {
  const committed = Array.from({ length: 259 }, (_, i) => i + 1);
  expect(await readFrom([1, 2, 3], committed, 2)).toEqual([1, 2]);
});

test('a replica supplies its copy of an older file that the leader has too', async () => {
  const older = { name: 'older', fromPosition: 0, endPosition: 2 };
  const leader = {
    archive: { holds: () => true },
    driver: { status: () => ({ id: 0, members: [{ id: 0 }, { id: 1 }] }) },
    peers: {
      inputs: async () => ({ files: [{ ...older, data: { sizeBytes: 70 } }], logRanges: [] }),
    },
  };
  const inputs = await peerInputsOf(leader as unknown as SyncContext, { ...older, name: 'newer' });
  expect(inputs).toMatchObject([{ ...older, sizeBytes: 70 }]);
});
