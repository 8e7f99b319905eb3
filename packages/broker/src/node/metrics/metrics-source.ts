import { type FileConsumeQueueStore, type MessageIndex } from '@raftmq/broker-store';
import { type GroupClock, type RaftProbe, type RaftStatus } from '@raftmq/raft';
import { type ConnectionProbe, type ListenerProbe, type RpcServerProbe } from '@raftmq/rpc';
import { type MessagingProbe } from '../../leader/common/probe.js';
import { type TransactionProbe } from '../../leader/transactions/probe.js';
import { type StateProbe } from '../../state/probe.js';
import { type ClientRegistry } from '../../cluster/clients/client-registry.js';
import { type SubscriptionWatch } from '../../cluster/clients/subscription-watch.js';
import { type Forwarder } from '../../cluster/forwarding/forwarder.js';
import { type DiskWatermark } from '../../maintenance/disk-watermark.js';
import { type MemoryWatermark } from '../../maintenance/memory-watermark.js';
import { type ApiProbe } from '../../api/common/api-probe.js';
import { type ConsumerLag } from '../../api/common/consumer-progress.js';
import { type LiteStats } from '../../state/lite/lite-table.js';
import { type MetadataProbe } from '../../cluster/metadata/metadata-sync.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { type TimerProbe } from '../../leader/timers/probe.js';

/** What metrics show of transactions. */
interface TransactionsSource {
  readonly probe: TransactionProbe;
  readonly parkedCount: number;
  pendingByTopic(): ReadonlyMap<string, number>;
}

/** Everything that metrics are read from; all plain fields. */
export interface MetricsSource {
  readonly cluster: string;
  readonly group: string;
  readonly nodeId: number;
  readonly api: ApiProbe;
  readonly hasTopic: (topic: string) => boolean;
  readonly rpc: RpcServerProbe;
  readonly listener: () => ListenerProbe;
  readonly clientConnections: ConnectionProbe;
  readonly connections: () => number;
  readonly registry: ClientRegistry;
  readonly subscriptions: SubscriptionWatch;
  readonly forwarder: Pick<Forwarder, 'counts' | 'inFlight'>;
  readonly disk: DiskWatermark;
  readonly memory: Pick<MemoryWatermark, 'limitBytes' | 'refused' | 'hasRefused' | 'requestBytes'>;
  readonly clock: Pick<GroupClock, 'differenceMs' | 'jumps'>;
  readonly raft: RaftProbe;
  readonly raftStatus: () => RaftStatus;
  readonly balanceTransfers: () => number;
  readonly state: StateProbe;
  readonly messaging: MessagingProbe;
  readonly waitingPolls: () => number;
  readonly consumerLag: () => Promise<readonly ConsumerLag[]>;
  readonly transactions: TransactionsSource;
  readonly lite: () => LiteStats;
  readonly timers: {
    readonly probe: TimerProbe;
    readonly pending: () => number;
    readonly loaded: () => number;
    readonly loadedBytes: () => number;
  };
  readonly metadata: Pick<MetadataTable, 'joined' | 'pending' | 'deletions'>;
  readonly retainedOffsets: { readonly size: number };
  readonly metadataProbe: MetadataProbe;
  readonly rememberedSends: () => { readonly count: number; readonly sizeBytes: number };
  readonly log: {
    readonly firstPosition: number;
    readonly endPosition: number;
    readonly holdsOldFiles: boolean;
    readonly counters: {
      readonly appendedBytes: number;
      readonly batches: number;
      readonly syncs: number;
      readonly syncMs: number;
      readonly pendingBytes: number;
    };
  };
  readonly consumeQueues: Pick<
    FileConsumeQueueStore,
    'counters' | 'journalSizeBytes' | 'tailSizeBytes'
  >;
  readonly messageIndex: Pick<MessageIndex, 'counters' | 'missingBytes' | 'runCount'>;
  readonly ready: () => boolean;
}
