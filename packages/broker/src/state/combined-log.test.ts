import { expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { type ArchiveReader, type PositionRange } from '@raftmq/broker-store';
import { CombinedLog } from './combined-log.js';

const RECORD = Buffer.from('archived');

/** A log whose first read finds damage that extends beyond the archive. */
function damagedLog(): CombinedLog {
  const damage: PositionRange[] = [];
  const fail = async (): Promise<never> => {
    damage[0] = { fromPosition: 50, endPosition: 150 };
    throw new MqError('LOG_CORRUPTED');
  };
  const reads = { cachedRecord: () => null, readRecord: fail, entryAt: fail };
  const catalog = { startPosition: 0, endPosition: 100, files: [{}] };
  const archive = { catalog, readRecord: async () => RECORD } as unknown as ArchiveReader;
  return new CombinedLog({ firstPosition: 0, endPosition: 200, damage, ...reads }, archive);
}

test('reads damaged entries from the archive', async () => {
  expect(await damagedLog().readRecord(50, 8)).toBe(RECORD);
  const log = damagedLog();
  expect([await log.entryAt(50), log.archivedEnd(50), log.archiveOf(49)]).toEqual([
    null,
    100,
    null,
  ]);
});

test('never takes damage after the archive for deleted messages', async () => {
  await expect(damagedLog().readRecord(100, 8)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
  await expect(damagedLog().entryAt(100)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
});

test('never takes a record beyond a truncated end of the log for a deleted message', async () => {
  const reads = {
    cachedRecord: () => null,
    readRecord: async () => null,
    entryAt: async () => null,
  };
  const log = new CombinedLog({ firstPosition: 0, endPosition: 200, ...reads });
  await expect(log.readRecord(200, 8)).rejects.toMatchObject({ code: 'ARCHIVE_UNAVAILABLE' });
});
