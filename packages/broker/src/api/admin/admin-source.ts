import { type GroupProgress, type QueueStats } from '../common/consumer-progress.js';
import { type ResetNotifier } from '../common/reset-notifier.js';
import { type ReplicaChanges } from '../../cluster/replicas/replica-changes.js';
import { type UserSource } from './user-methods.js';
import { type CommitLog } from '@raftmq/broker-store';
import { type RaftStatus, type StateSource } from '@raftmq/raft';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type DeadLetterResend } from '../../leader/dead-letters/resend.js';
import { type GroupReassignment } from '../../leader/reassignment/group-reassignment.js';
import { type Messaging } from '../../messaging.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { type MessageTraces } from '../../leader/query/message-trace.js';
import { type StateDigest } from '../../state/digest.js';

interface ReplicaAddresses {
  readonly nodeId: number;
  readonly grpcAddress: string;
  readonly raftAddress: string;
}

/** The replica's Raft status and controls. */
interface RaftStatusSource {
  status(): RaftStatus;
  readonly appliedIndex: number;
  digest(): Promise<StateDigest>;
  /** @throws MqError PRECONDITION_FAILED, HA_NOT_AVAILABLE */
  transferLeadership(target: number | null): Promise<void>;
}

/** Finds messages, and what happened to them. */
export interface QuerySource {
  readonly messages: Pick<MessageQueries, 'byId' | 'byKey' | 'byText' | 'list'>;
  readonly traces: Pick<MessageTraces, 'trace'>;
}

/** The data that a backup copies. */
export interface CopySource {
  readonly state: StateSource;
  readonly log: Pick<CommitLog, 'base' | 'lastIndex' | 'read' | 'termAt'>;
}

/** Reads and appends messages exactly as they are stored. */
export type RecordSource = MessagingService['records'];

/** Everything that administration needs from the broker. */
export interface AdminSource {
  readonly cluster: string;
  readonly group: string;
  readonly nodeId: number;
  readonly voters: () => readonly number[];
  readonly formatVersion: () => number;
  readonly changes: Pick<ReplicaChanges, 'advance'>;
  readonly replicas: () => readonly ReplicaAddresses[];
  /** Whether this replica is stopping, and why it must not stop now. */
  readonly stop: { readonly state: string; obstacle(): Promise<string | null> };
  readonly messaging: Messaging;
  readonly resets: Pick<ResetNotifier, 'reset'>;
  readonly raft: RaftStatusSource;
  readonly queueStats: (topic: string) => readonly QueueStats[];
  readonly deadLetterResend: Pick<DeadLetterResend, 'page' | 'resend'>;
  readonly groupProgress: (group: string) => Promise<readonly GroupProgress[]>;
  readonly queries: QuerySource;
  readonly moves: Pick<GroupReassignment, 'readers' | 'join' | 'decommission'>;
  readonly users: UserSource;
  readonly copies: CopySource;
  readonly records: RecordSource;
}
