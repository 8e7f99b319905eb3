import { expect, test } from '@jest/globals';
import { type ArchiveFileInfo } from '@raftmq/broker-store';
import { ObjectMissing } from '../bucket/bucket-calls.js';
import { type SyncContext } from './options.js';
import { PartCopies } from './part-copies.js';

const FILE = { name: 'a', location: 's3://bucket/a' } as ArchiveFileInfo;

function copiesWith(
  readRemote: SyncContext['archive']['readRemote'],
  peersConnected: number[] = [],
  leaderId = 0,
) {
  const asked: number[] = [];
  const members = [0, ...(peersConnected.length > 0 ? [1, 2] : [])].map((id) => ({ id }));
  const sources = {
    archive: { readRemote, repair: { localCopies: async () => [] } },
    driver: { status: () => ({ id: 0, leaderId, members, peersConnected }) },
    peers: { read: async (id: number) => (asked.push(id), null) },
  };
  return { asked, copies: new PartCopies(sources as unknown as SyncContext, FILE) };
}

test.each([0, 1, 777])('reads all %d bytes of an object that is too short', async (sizeBytes) => {
  const { copies } = copiesWith(async (_file, _part, at, count) => {
    if (at + count > sizeBytes) throw new ObjectMissing('ARCHIVE_UNAVAILABLE');
    return Buffer.alloc(count);
  });
  const [read] = await copies.of('data');
  let end = 0;
  for (let count = 1; count > 0; end += count) count = (await read!(end, 1_000)).length;
  expect([end, copies.silence]).toEqual([sizeBytes, '']);
});

test('asks a leader that the log of this replica does not name', async () => {
  const { copies, asked } = copiesWith(async () => Buffer.alloc(0), [], 7);
  for (const read of await copies.of('data')) await read(0, 10);
  expect(asked).toEqual([7]);
});

test('tells a source that fails from one that has no copy, and asks it only once', async () => {
  const { copies, asked } = copiesWith(() => Promise.reject(new Error('outage')), [1]);
  for (const read of await copies.of('data')) expect(await read(0, 10)).toHaveLength(0);
  expect(copies.silence).toBe(
    'replica 2: not connected; replica 1: no response; the bucket: outage',
  );
  expect(asked).toEqual([1]);
});
