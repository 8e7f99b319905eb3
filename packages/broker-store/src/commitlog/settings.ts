import { bytes, choice, ms, subject, type SettingsOf } from '@raftmq/base';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;

/** Settings of the CommitLog. */
export const commitLogSettings = subject('CommitLog', {
  segmentSizeBytes: bytes({
    default: 64 * MIB,
    min: 64 * 1024,
    max: 2 * GIB,
    scope: 'cluster',
    doc:
      'Size at which the commit log rolls to a new segment file. A larger entry gets its ' +
      'own file. A segment is closed earlier at 1/32 of the disk, 1/8 of retentionBytes, or ' +
      'half of archiveAfterMs.',
  }),
  flushDiskType: choice({
    default: 'SYNC_FLUSH',
    of: ['SYNC_FLUSH', 'ASYNC_FLUSH'],
    doc:
      'SYNC_FLUSH acknowledges after fdatasync. ASYNC_FLUSH acknowledges once a majority ' +
      'has the data in its page cache; a power loss on a majority can then lose the ' +
      'messages of the last flushIntervalMs.',
  }),
  flushIntervalMs: ms({
    default: 200,
    min: 1,
    max: 10_000,
    doc:
      'With ASYNC_FLUSH, the maximum time before written data is flushed with fdatasync. ' +
      'In both modes, the idle time after which the durable mark is updated.',
  }),
  flushBytes: bytes({
    default: 4 * MIB,
    min: 4096,
    max: GIB,
    advanced: true,
    doc:
      'With ASYNC_FLUSH, the number of unflushed bytes that triggers an fdatasync before ' +
      'flushIntervalMs has passed.',
  }),
  cacheBytes: bytes({
    default: 8 * MIB,
    min: 64 * 1024,
    max: 16 * GIB,
    advanced: true,
    doc:
      'Size of the cache for recent entries. Unwritten entries may exceed the ' +
      'limit. A follower evicts large entries sooner.',
  }),
  retentionMs: ms({
    default: 72 * 3_600_000,
    min: 60_000,
    max: 3650 * 86_400_000,
    live: true,
    doc: 'Age at which messages are deleted, consumed or not, unless their topic has its own age limit.',
  }),
  retentionBytes: bytes({
    default: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    live: true,
    doc:
      'Size of all messages of a broker group, before compression, above which the oldest are deleted. ' +
      'Topics whose own age limit is above retentionMs are exempt. 0 means no limit.',
  }),
});

export type CommitLogConfig = SettingsOf<typeof commitLogSettings>;
