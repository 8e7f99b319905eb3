import { bytes, count, ms, subject, type SettingsOf } from '@raftmq/base';

/** Settings of the state machine. */
export const stateSettings = {
  ...subject('Checkpoints', {
    checkpointIntervalMs: ms({
      default: 5_000,
      min: 100,
      max: 600_000,
      advanced: true,
      doc:
        'Interval between checkpoints of the state. A longer interval makes a restart replay more ' +
        'of the log.',
    }),
    checkpointLogBytes: bytes({
      default: 256 * 1024 * 1024,
      min: 1024 * 1024,
      max: 64 * 1024 * 1024 * 1024,
      advanced: true,
      doc:
        'Write a checkpoint early once this many bytes of log were applied. Bounds the restart ' +
        'time.',
    }),
    maxCheckpointRows: count({
      default: 16 * 1024,
      min: 16,
      max: 16 * 1024 * 1024,
      advanced: true,
      doc:
        'Write a checkpoint early once this many rows are unsaved. Bounds the memory that a ' +
        'checkpoint needs.',
    }),
    stateFlushIntervalMs: ms({
      default: 60_000,
      min: 100,
      max: 3_600_000,
      advanced: true,
      doc:
        'Interval at which checkpoints are synced to disk. The log since the last synced ' +
        'checkpoint must be kept, so a longer interval retains more log.',
    }),
  }),
  ...subject('Deduplication', {
    sendDedupWindowMs: ms({
      default: 120_000,
      min: 0,
      max: 3_600_000,
      doc:
        'The deduplication window: a duplicate send within this time is stored only once. 0 ' +
        'disables deduplication.',
    }),
    maxSendDedupEntries: count({
      default: 1024 * 1024,
      min: 0,
      max: 16 * 1024 * 1024,
      advanced: true,
      doc:
        'Maximum message ids in the deduplication window, rounded up to a power of two. Each ' +
        'takes 42 bytes, allocated on demand. 0 disables deduplication.',
    }),
    sendDedupRebuildBytes: bytes({
      default: 128 * 1024 * 1024,
      min: 0,
      max: 16 * 1024 * 1024 * 1024,
      advanced: true,
      doc:
        'Maximum log bytes read at startup to rebuild the deduplication window. Duplicates of ' +
        'older messages are not detected after a restart.',
    }),
  }),
};

export type StateSettings = SettingsOf<typeof stateSettings>;
