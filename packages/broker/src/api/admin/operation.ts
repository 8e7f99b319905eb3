import { type Caller, type AuditLog, type Change, type RequiredPermissions } from '@raftmq/auth';
import { type DebugInfo, type Clock, type GroupMs } from '@raftmq/base';
import { type DataFormat } from '@raftmq/broker-store';
import { type HealthFinding } from '@raftmq/protocol';
import { type RaftDriver, type TcpTransport } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { type Users, type ApiServices } from '../common/services.js';
import { type Envelope } from '../../cluster/forwarding/envelope.js';
import { type GroupAddresses } from '../../cluster/nameservers/addresses.js';
import { type FailoverCheck } from '../../cluster/replicas/failover-check.js';
import { type GroupRecovery } from '../../cluster/replicas/group-recovery.js';
import { type PairChanges } from '../../cluster/replicas/pair-changes.js';
import { type ReplicaChanges } from '../../cluster/replicas/replica-changes.js';
import { type LiveSettings } from '../../config/live-settings.js';
import { type DeadLetterCounts } from '../../leader/dead-letters/counts.js';
import { type DelayedMessages } from '../../leader/query/delayed-messages.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { type MessageTraces } from '../../leader/query/message-trace.js';
import { type Scrub } from '../../maintenance/damage/scrub.js';
import { type ArchiveSync } from '../../archive/archive-sync.js';
import { type LossAcceptance } from '../../maintenance/damage/loss-acceptance.js';
import { type StopCheck } from '../../maintenance/stopping/stop-check.js';
import { type StorageFaults } from '../../maintenance/damage/storage-faults.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type ConsumerProgress } from '../common/consumer-progress.js';
import { type QuotaChanges } from '../quota/quota-changes.js';
import { type BackupReader } from './backup-reader.js';
import { type Summaries } from './summaries/summaries.js';
import { type TrafficHistory } from './summaries/traffic-history.js';
import { type Reply } from './wire/response.js';

/** The dependencies of the admin operations. */
export interface AdminServices extends ApiServices {
  readonly live: LiveSettings;
  readonly driver: RaftDriver;
  readonly transport: Pick<TcpTransport, 'versionOf'>;
  readonly state: BrokerStateMachine;
  readonly dataFormat: DataFormat;
  readonly addresses: GroupAddresses;
  readonly floating: {
    /** See `FloatingAddress.held`. */
    readonly held: string;
  };
  readonly groupClock: Clock<GroupMs>;
  readonly progress: ConsumerProgress;
  readonly summaries: Summaries;
  readonly history: TrafficHistory;
  readonly stored: MessageQueries;
  readonly traces: MessageTraces;
  readonly delayed: DelayedMessages;
  readonly deadLetterCounts: DeadLetterCounts;
  readonly users: Users;
  readonly audit: AuditLog;
  /** See `Authorizer.isReady`. */
  readonly knowsUsers: () => boolean;
  readonly quotaChanges: QuotaChanges;
  readonly replicaChanges: ReplicaChanges;
  readonly pairChanges: PairChanges;
  readonly recovery: Pick<GroupRecovery, 'survey' | 'apply'>;
  readonly losses: LossAcceptance;
  readonly archiveSync: ArchiveSync;
  readonly failover: Pick<FailoverCheck, 'health'>;
  readonly stopCheck: StopCheck;
  readonly scrub: Scrub;
  readonly faults: Pick<StorageFaults, 'condition'>;
  readonly isDiskHanging: () => boolean;
  readonly backups: BackupReader;
  readonly notices: () => Iterable<HealthFinding>;
  readonly findings: () => Promise<Iterable<HealthFinding>>;
  readonly facts: () => adminProto.NodeFacts;
  readonly debugInfo: () => Promise<DebugInfo>;
}

/** Everything that the broker defines for one method of the admin API. */
export interface Operation<Request, Response, Output> {
  /**
   * `leader`, the default: other replicas forward the request and may retry it, so `handle` must be
   * idempotent. `replica`: the replica that was called. A stream cannot be forwarded.
   */
  readonly runsOn?: Output extends AsyncIterable<unknown> ? 'replica' : 'leader' | 'replica';
  readonly permission: RequiredPermissions<Request>;
  /**
   * Is part of the replica's report, which explains why there is no leader. It accepts outdated
   * users, so it must name no topic, consumer group, other user or client, and change nothing.
   */
  readonly isDiagnostic?: true;
  /**
   * Why this change cannot wait for current users, as all others do. It must run on the `replica`,
   * which first reads the users of every broker that it reaches. The threat model lists these.
   */
  readonly outdatedUsersReason?: string;
  /**
   * What the audit log records; null for an operation that only reads. `response` is null unless
   * the request succeeded. A dry run is never recorded.
   */
  readonly audit: ((request: Request, response: Response | null) => Change) | null;
  /** Only reads, although the audit log records it. Like other reads, it needs no master. */
  readonly changesNothing?: true;
  /**
   * Raises the limit on the fields and list elements of a request at the leader. Authorization cannot
   * pause, so `permission` must then have no parameter.
   */
  readonly valuesMax?: number;
  /** Moves a part of a request into its envelope, at the replica that the client called. */
  readonly beforeForwarding?: (
    services: AdminServices,
    request: Request,
  ) => { readonly request: Request; readonly envelope: Partial<Envelope> };
  /** A thrown error becomes the `AdminResult`, or the gRPC status if the response has none. */
  readonly handle: (
    services: AdminServices,
    request: Request,
    caller: Caller,
    envelope: Envelope,
  ) => Output;
}

type Admin = adminProto.Admin;

/** Operations by the name of their method. */
export type AdminOperations<Names extends keyof Admin = keyof Admin> = {
  readonly [M in Names]: Operation<
    Admin[M]['request'],
    Admin[M]['response'],
    Admin[M]['kind'] extends 'unary' ? Reply<M> | Promise<Reply<M>> : AsyncIterable<Reply<M>>
  >;
};

/** Declares the operations of one resource, with the types of their methods. */
export function operations<M extends keyof Admin>(table: AdminOperations<M>): AdminOperations<M> {
  return table;
}
