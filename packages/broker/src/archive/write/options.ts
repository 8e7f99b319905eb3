import { type Clock, type Disk, type Logger, type GroupMs } from '@raftmq/base';
import {
  type ArchiveFiles,
  type ArchiveStore,
  type CommitLog,
  JOB_TABLE_BYTES_MAX,
  type RunArchiveJob,
  WRITE_LIMITS,
} from '@raftmq/broker-store';
import { type Checkpoints } from '../../state/checkpoints.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type Proposer } from '../../leader/common/proposals.js';
import { type ArchiveTier } from '../bucket/archive-tier.js';

const MIB = 1024 * 1024;

export const archiverLimits = {
  /** The pause when there is no work, and the first pause after a failure. */
  intervalMs: 1_000,
  maxBackoffMs: 60_000,
  /** The most log that one job reads, and the largest merged file. Small disks get less. */
  maxJobBytes: 128 * MIB,
  /** Many small messages or keys end a new file early. The next job continues there. */
  maxTableBytes: JOB_TABLE_BYTES_MAX,
  /** See `ArchiveJob.bufferBytes`. */
  bufferBytes: WRITE_LIMITS.bufferBytes,
  /** Less log than this is archived only for the age of its messages. */
  minJobBytes: MIB,
  /** More log than this is archived at any age. */
  maxLogBytes: 16 * 1024 * MIB,
  /** How long a message that is due waits for others to share its file. */
  maxBatchWaitMs: 15 * 60_000,
  /** The shortest interval between two estimates of the dead part of the log. */
  sampleIntervalMs: 3_000,
  /** A merge takes at least this many files, none of which is more than twice the average size. */
  minMergeFiles: 8,
  /** Files with younger messages are not merged. */
  mergeAfterMs: 10 * 60_000,
  /** How long peers and the bucket have to provide a file that the leader lacks. */
  regenerateAfterMs: 30_000,
};
export type ArchiverLimits = Readonly<typeof archiverLimits>;

export interface ArchiverOptions {
  readonly state: Pick<BrokerStateMachine, 'tables' | 'role' | 'appliedIndex' | 'filling'>;
  /** The Raft driver. */
  readonly proposer: Proposer;
  readonly log: Pick<
    CommitLog,
    | 'firstPosition'
    | 'endPosition'
    | 'lastIndex'
    | 'damage'
    | 'oldestSegment'
    | 'termAt'
    | 'indexAt'
    | 'positionOf'
    | 'entryAt'
    | 'segmentsIn'
    | 'verify'
    | 'restoreFiles'
  >;
  /** The store itself, which covers only the log and still lists trimmed messages. */
  readonly consumeQueues: ReadableQueues;
  readonly archive: ArchiveFiles & Pick<ArchiveStore, 'markDamaged' | 'repair'>;
  readonly checkpoints: Pick<Checkpoints, 'savedIndex' | 'saveDurably'>;
  readonly disk: Pick<Disk, 'usage'>;
  readonly runJob: RunArchiveJob;
  /** Required if files can be in a bucket. */
  readonly tier?: Pick<ArchiveTier, 'replace'> | undefined;
  /** May change at any time. */
  readonly settings: { readonly archiveAfterMs: number; readonly retentionMs: number };
  /** Whether the disk of any replica is so full that the log should be archived at once. */
  readonly isDiskShort: () => boolean;
  /** The size of the smallest reported disk, which must have space for each file. Default: no limit. */
  readonly smallestDiskBytes?: () => number;
  /** Tells the time of the group. */
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  readonly limits?: Partial<ArchiverLimits>;
}
