import { type Clock, type Logger, type GroupMs } from '@raftmq/base';
import { type ArchiveFiles, type CommitLog } from '@raftmq/broker-store';
import { type peerProto } from '@raftmq/rpc';
import { type GroupAddresses } from '../cluster/nameservers/addresses.js';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type LiveSettings } from '../config/live-settings.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { brokerAgePolicy, type AgePolicy } from '../leader/retention/age-policy.js';
import { DiskRetention } from '../leader/retention/disk-retention.js';
import { GroupDisks } from '../leader/retention/group-disks.js';
import { GroupLimits } from '../leader/retention/group-limits.js';
import { RemoteReaders } from '../leader/retention/remote-readers.js';
import { TierBytes } from '../leader/retention/tier-bytes.js';
import { UsageMeter } from '../leader/retention/topic-usage.js';
import { type DiskWatermark } from '../maintenance/health/disk-watermark.js';
import { type BrokerStateMachine } from '../state/state-machine.js';
import { type ReadableQueues } from '../state/trimmed-queues.js';

interface RetentionOptions {
  readonly live: LiveSettings;
  readonly members: Pick<GroupAddresses, 'voters' | 'serves'> & {
    readonly peers: readonly { readonly nodeId: number }[];
  };
  readonly replica: {
    readonly state: BrokerStateMachine;
    readonly log: CommitLog;
    readonly consumeQueues: ReadableQueues;
    readonly archive: ArchiveFiles;
  };
  readonly disk: DiskWatermark;
  /** See `GroupDisksOptions`. */
  readonly allowsOneCopy?: () => boolean;
  /** Not called before the loops start. */
  readonly peers: () => Pick<PeerCalls, 'ask' | 'askAt' | 'askOthers'>;
  readonly clock: Clock;
  readonly groupClock: Clock<GroupMs> & { readonly startOffsetMs?: number };
  readonly logger: Logger;
}

/** The disks and the limits of the broker group, on which the leader's services and the archive depend. */
export interface RetentionInputs {
  readonly options: RetentionOptions;
  readonly disks: GroupDisks;
  readonly limits: GroupLimits;
  readonly agePolicy: () => AgePolicy;
}

/** What enforces the broker's retention settings. */
export interface Retention extends Pick<RetentionInputs, 'disks' | 'limits'> {
  /** The caller starts and closes it. */
  readonly loop: DiskRetention;
  readonly tierBytes: TierBytes;
  /**
   * Has the leader record this replica's settings, unless it has done so. Call it after each change of the
   * role, the members or the topics, so that the record precedes the messages. It may run during apply.
   */
  reportLimits(): void;
  /** Call it after each check of this replica's disk. */
  diskChecked(): void;
  readonly peerHandlers: {
    readonly [M in 'ReportDisk' | 'ReportRetention' | 'ListPullPositions' | 'ListReaders']: {
      unary(
        request: peerProto.Peer[M]['request'],
      ): peerProto.Peer[M]['response'] | Promise<peerProto.Peer[M]['response']>;
    };
  };
}

const REPORT_TIMEOUT_MS = 1_000;
/** A busy leader needs many turns for a long list. */
const LIST_TIMEOUT_MS = 3_000;

export function openRetentionInputs(options: RetentionOptions): RetentionInputs {
  const { live, replica, peers } = options;
  const { state, log, archive } = replica;
  const common = { ...options, settings: live.current, tables: state.tables, log };
  const disks = new GroupDisks({
    ...common,
    nodeId: live.started.nodeId,
    storeBytes: () => log.endPosition - log.firstPosition + archive.sizeBytes,
    send: (report) => void peers().askOthers('ReportDisk', report, REPORT_TIMEOUT_MS),
  });
  const limits = new GroupLimits(common);
  return { options, disks, limits, agePolicy: brokerAgePolicy({ ...common, disks, limits }) };
}

export function openRetention(
  inputs: RetentionInputs,
  messaging: MessagingService,
  archiver: { readonly lacksSpace: boolean },
): Retention {
  const { options, disks, limits } = inputs;
  const { live, replica, peers } = options;
  const { state, log, consumeQueues, archive } = replica;
  const common = { ...options, ...inputs, state, tables: state.tables, log, messaging };
  const remoteReaders = new RemoteReaders({
    ...common,
    metadata: messaging.metadata,
    cursors: messaging.cursors,
    role: () => messaging.role,
    askLeader: async (leaderId) => {
      if (leaderId !== null) return peers().ask(leaderId, 'ListPullPositions', {}, LIST_TIMEOUT_MS);
      // A slave that has paused for lack of space knows no leader.
      const all = await peers().askOthers('ListPullPositions', {}, LIST_TIMEOUT_MS);
      return all.find(({ response }) => response.term > 0)?.response ?? null;
    },
    askReaders: (address) => peers().askAt(address, 'ListReaders', {}, LIST_TIMEOUT_MS),
  });
  /** A replica repeats its report until it has applied the record, so a failure needs no handling. */
  const record = async (request: peerProto.ReportRetentionRequest): Promise<void> => {
    const wanted = messaging.role.writable ? limits.recordOf(request) : null;
    if (wanted !== null) await messaging.cluster.put(...wanted).catch(() => undefined);
  };
  let isReporting = false;
  const report = async (): Promise<unknown> => {
    const own = limits.unrecorded;
    const { leaderId } = messaging.role;
    if (own === null || leaderId === null) return;
    if (leaderId === own.nodeId) return record(own);
    return peers().ask(leaderId, 'ReportRetention', own, REPORT_TIMEOUT_MS);
  };
  const reportLimits = (): void => {
    if (isReporting || limits.unrecorded === null) return;
    isReporting = true;
    queueMicrotask(() => void report().finally(() => (isReporting = false)));
  };
  const meter = new UsageMeter(state.tables, consumeQueues, archive);
  const loop = new DiskRetention({
    ...common,
    logQueues: consumeQueues,
    archive,
    archiver,
    meter,
    remoteReaders,
    hasBucket: () => live.current.archiveBucket !== '',
    reportLimits,
  });
  const tierBytes = new TierBytes({ ...common, meter, isLeader: () => messaging.role.writable });
  return {
    disks,
    limits,
    loop,
    reportLimits,
    tierBytes,
    diskChecked: () => {
      disks.checked();
      tierBytes.prepare();
      loop.diskChecked();
    },
    peerHandlers: {
      ReportDisk: {
        unary: (request) => {
          disks.take(request);
          loop.diskChecked();
          return {};
        },
      },
      ReportRetention: { unary: (request) => record(request).then(() => ({})) },
      ListPullPositions: { unary: () => remoteReaders.ownPositions() },
      ListReaders: { unary: () => remoteReaders.ownReaders() },
    },
  };
}
