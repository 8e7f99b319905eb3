import { SUPER_USER } from '@raftmq/auth';
import { operations } from './operation.js';

/** A backup changes nothing, but contains everything, including the key for receipt handles. */
export const BACKUP_OPERATIONS = operations({
  CopyState: {
    permission: () => [SUPER_USER],
    changesNothing: true,
    audit: ({ throughIndex }) => ({ resource: 'Backup', details: { throughIndex } }),
    handle: ({ backups }, { throughIndex }) => backups.readState(throughIndex),
  },
  CopyLog: {
    runsOn: 'replica',
    permission: () => [SUPER_USER],
    changesNothing: true,
    audit: ({ throughIndex }) => ({
      resource: 'Backup',
      details: { throughIndex },
      repeats: 'operation',
    }),
    handle: ({ backups }, request) => backups.readLog(request),
  },
  CopyArchive: {
    runsOn: 'replica',
    permission: () => [SUPER_USER],
    changesNothing: true,
    audit: () => ({ resource: 'Backup', details: {}, repeats: 'operation' }),
    handle: ({ backups }, request) => backups.readArchive(request),
  },
});
