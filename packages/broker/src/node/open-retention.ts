import { nodeDisk, type Clock, type Lifecycle, type Logger } from '@raftmq/base';
import { RetentionFile } from '@raftmq/broker-store';
import { type GroupAddresses } from '../cluster/nameservers/addresses.js';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type LiveSettings } from '../config/live-settings.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { DiskRetention } from '../maintenance/disk-retention.js';
import { type DiskWatermark } from '../maintenance/health/disk-watermark.js';
import { GroupDisks } from '../maintenance/group-disks.js';
import { GroupRetention } from '../maintenance/group-retention.js';
import { RemoteReaders } from '../maintenance/remote-readers.js';
import { TierBytes } from '../leader/retention/tier-bytes.js';
import { type Replica } from './replica.js';

interface RetentionOptions {
  readonly live: LiveSettings;
  readonly addresses: GroupAddresses;
  readonly replica: Replica;
  readonly messaging: MessagingService;
  readonly disk: DiskWatermark;
  readonly peers: () => PeerCalls;
  readonly clock: Clock;
  readonly groupClock: Clock;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
}

interface RetentionParts {
  readonly groupDisks: GroupDisks;
  readonly groupRetention: GroupRetention;
  readonly remoteReaders: RemoteReaders;
  readonly diskRetention: DiskRetention;
  readonly tierBytes: TierBytes;
}

const DISK_REPORT_TIMEOUT_MS = 1_000;

/** Creates what enforces the broker's retention settings. The caller starts `diskRetention`. */
export function openRetention(options: RetentionOptions): RetentionParts {
  const { live, addresses, replica, messaging, logger } = options;
  const { state, log, driver } = replica;
  const settings = live.current;
  const common = { ...options, settings, members: addresses };
  const groupDisks = new GroupDisks({
    ...common,
    nodeId: settings.nodeId,
    storeBytes: () => log.endPosition - log.firstPosition + replica.archive.sizeBytes,
    send: (report) => void options.peers().askOthers('ReportDisk', report, DISK_REPORT_TIMEOUT_MS),
  });
  const groupRetention = new GroupRetention({
    ...common,
    file: new RetentionFile({ disk: nodeDisk, directory: settings.dataDir, logger }),
    isLeader: () => driver.role.role === 'leader',
  });
  const remoteReaders = new RemoteReaders({
    ...common,
    tables: state.tables,
    metadata: messaging.metadata,
    cursors: messaging.keptOffsets,
    role: () => driver.role,
  });
  const diskRetention = new DiskRetention({
    ...common,
    state,
    log,
    logQueues: replica.consumeQueues,
    archive: replica.archive,
    hasBucket: () => settings.archiveBucket !== '',
    disks: groupDisks,
    group: groupRetention,
    remoteReaders,
  });
  const tierBytes = new TierBytes({
    ...common,
    tables: state.tables,
    meter: diskRetention.meter,
    isLeader: () => messaging.role.writable,
  });
  messaging.isDiskFull = (): boolean => groupDisks.refusal !== null;
  options.lifecycle.opened('disk retention', () => diskRetention.close());
  return { groupDisks, groupRetention, remoteReaders, diskRetention, tierBytes };
}
