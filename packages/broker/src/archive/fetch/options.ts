import { type Logger, type Clock, type GroupMs } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type ArchiveFiles,
  type InstallInbox,
  type SupersededFiles,
  type ArchivePart,
  type ArchiveStore,
  type CommitLog,
  type PositionRange,
} from '@raftmq/broker-store';
import { type NodeId, type RaftDriver } from '@raftmq/raft';
import { type peerProto } from '@raftmq/rpc';
import { type BrokerSettings } from '../../config/settings.js';
import { type Archiver } from '../write/archiver.js';
import { type ObjectHealth } from '../bucket/object-health.js';
import { type Checkpoints } from '../../state/checkpoints.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type SnapshotWriter } from '../../maintenance/damage/snapshot-writer.js';
import { type DiskWatermark } from '../../maintenance/health/disk-watermark.js';

export type PartRequest = peerProto.ReadArchivePartRequest & { readonly part: ArchivePart };
export type InputRequest = peerProto.RepairInputRequest;
export type VerifiedLog = peerProto.VerifyLogResponse;

/** The end of a catalog. */
export interface FileListing {
  /** In log order. */
  readonly files: readonly ArchiveFileInfo[];
  /** No other file has live messages between the requested position and this one. */
  readonly endPosition: number;
  /** Where the log of the listing replica starts. */
  readonly logPosition: number;
}

/** What a replica has within a range. */
export interface InputListing {
  readonly files: readonly ArchiveFileInfo[];
  readonly logRanges: readonly PositionRange[];
}

/** Calls to the other replicas. They resolve with null if the replica does not respond in time. */
export interface ArchivePeers {
  /** Calls `ArchiveSync.serve`. The result is empty if the replica has no such copy, or at its end. */
  read(nodeId: NodeId, request: PartRequest): Promise<Buffer | null>;
  /** Calls `ArchiveSync.gaps`. */
  gaps(nodeId: NodeId, filesOnly?: boolean): Promise<readonly PositionRange[] | null>;
  /** Calls `ArchiveSync.listFiles`. */
  files(nodeId: NodeId, fromPosition: number): Promise<FileListing | null>;
  /** Calls `ArchiveSync.listInputs`. */
  inputs(nodeId: NodeId, request: InputRequest): Promise<InputListing | null>;
  /** Calls `ArchiveSync.readEntries`. */
  entries(nodeId: NodeId, request: InputRequest): Promise<Buffer | null>;
  /** Calls `ArchiveSync.verifyLog`. */
  verifyLog(nodeId: NodeId, range: PositionRange): Promise<VerifiedLog | null>;
  /** Calls `ArchiveSync.holdFiles`. */
  hold(nodeId: NodeId, files: readonly ArchiveFileInfo[]): Promise<boolean | null>;
}

export const SYNC_LIMITS = {
  /** The pause between passes. A change of the catalog or a fetched file ends it early. */
  intervalMs: 500,
  chunkBytes: 512 * 1024,
  /** The longest pause before a failed fetch or handover is repeated. */
  retryMaxMs: 5_000,
  /** A replica that responded within this time counts as present, however far behind it is. */
  presentMs: 10_000,
  /** A file is verified again before a deletion if no deletion has waited for it within this time. */
  verifiedMs: 10_000,
  /** A file that the replica has lacked for this long is reported as under-replicated. */
  overdueMs: 60_000,
};

export interface ArchiveSyncOptions {
  readonly archive: ArchiveFiles & Pick<ArchiveStore, 'repair' | 'dataRange' | 'verifyData'>;
  readonly log: Pick<
    CommitLog,
    | 'firstIndex'
    | 'isIncomplete'
    | 'lastIndex'
    | 'firstPosition'
    | 'endPosition'
    | 'termAt'
    | 'entryAt'
    | 'read'
    | 'verify'
    | 'cutAtReopen'
    | 'damage'
    | 'segmentsIn'
    | 'roll'
    | 'compactThrough'
    | 'segmentLimitBytes'
    | 'oldestSegment'
    | 'activeSegment'
  >;
  readonly state: Pick<BrokerStateMachine, 'tables' | 'appliedIndex' | 'tablesIndex' | 'filling'>;
  readonly checkpoints: Pick<Checkpoints, 'savedIndex' | 'saveDurably'>;
  readonly driver: Pick<RaftDriver, 'status' | 'transferLeadership' | 'promote'>;
  /** Gets a guard, so that a snapshot install waits for the files that replace the log. */
  readonly inbox: Pick<InstallInbox, 'guard'>;
  /** What this replica set aside when its slave was promoted. */
  readonly supersededFiles?: Pick<SupersededFiles, 'has' | 'moveInto'>;
  /** Has the first index that replicas installing a snapshot still need. */
  readonly stateSource: { readonly keepFromIndex: number };
  readonly snapshots: Pick<SnapshotWriter, 'covers' | 'saveThrough'>;
  readonly peers: ArchivePeers;
  readonly disk: Pick<DiskWatermark, 'freeBytes' | 'totalBytes' | 'check'>;
  readonly archiver: Pick<Archiver, 'isInUse' | 'copyLog' | 'repair'>;
  readonly objects: Pick<ObjectHealth, 'verifyData' | 'suspectedFiles'>;
  /** Called when a damaged file was replaced. */
  readonly onRepaired?: () => void;
  /** Closes the data directory, and opens it again. */
  readonly reopen: () => void;
  /** May change at any time. */
  readonly settings: Pick<
    BrokerSettings,
    | 'archiveAfterMs'
    | 'archiveFetchBytesPerSecond'
    | 'retentionBytes'
    | 'retentionDiskPercent'
    | 'diskRefusePercent'
    | 'segmentSizeBytes'
    | 'absentReplicaMs'
    | 'absentReplicaBytes'
    | 'sendDedupWindowMs'
    | 'sendDedupRebuildBytes'
    | 'maxReadyLagEntries'
  >;
  readonly limits?: Partial<typeof SYNC_LIMITS>;
  /** Tells the time of the group. */
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  /** A segment could not be closed or deleted: the process has to stop. */
  readonly onFatal: (error: unknown) => void;
}

/** The options with all limits set. */
export interface SyncContext extends ArchiveSyncOptions {
  readonly limits: typeof SYNC_LIMITS;
  /** Whether a job, an upload or a fetch needs this file, or its proposal is undecided. */
  readonly isInUse: (name: string) => boolean;
  /** See `ExpectedFiles.has`. */
  readonly isExpected: (name: string) => boolean;
  /** See `ExpectedFiles.wait`. */
  readonly installWait: () => string | null;
}

/** The disk usage in percent; 0 if it is unknown. */
export function usedPercent({ freeBytes, totalBytes }: Omit<SyncContext['disk'], 'check'>): number {
  return totalBytes === 0 ? 0 : 100 * (1 - freeBytes / totalBytes);
}
