import { type Disk, type ProbedMetric } from '@raftmq/base';
import { type HealthFinding } from '@raftmq/protocol';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { memoryBudget } from '../config/memory-budget.js';
import { Archiver } from '../archive/write/archiver.js';
import { JobThread } from '../archive/write/job-thread.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { archiveFindings, indexFindings, keptNotices } from '../archive/archive-findings.js';
import { ArchiveLoss } from '../archive/archive-loss.js';
import { ArchiveSync } from '../archive/archive-sync.js';
import { archivePeers } from '../archive/peer-calls.js';
import { type GroupDisks } from '../leader/retention/group-disks.js';
import { type DiskWatermark } from '../maintenance/health/disk-watermark.js';
import { openTier, type S3Tier } from './open-tier.js';
import { type Replica } from './replica.js';
import { type NodeContext } from './context.js';

interface ArchiveParts extends NodeContext {
  readonly replica: Replica;
  readonly messaging: MessagingService;
  readonly peers: PeerCalls;
  readonly disk: DiskWatermark;
  readonly diskUsage: Disk['usage'];
  readonly groupDisks: GroupDisks;
}

/** The loops that write, copy and delete archive files. */
export interface ArchiveLoops {
  readonly sync: ArchiveSync;
  readonly archiver: Archiver;
  readonly loss: ArchiveLoss;
  readonly s3: S3Tier;
  /** Call it when Raft is running. The lifecycle stops the loops. */
  start(): void;
  findings(): Promise<HealthFinding[]>;
  notices(): HealthFinding[];
  metrics(brokerGroup: string): ProbedMetric[];
}

export function openArchive(parts: ArchiveParts): ArchiveLoops {
  const { settings, replica, messaging, groupDisks, logger, lifecycle } = parts;
  const common = { ...replica, settings, clock: parts.groupClock, logger };
  const thread = new JobThread(common);
  const isDiskShort = (): boolean => groupDisks.isShort;
  const s3 = openTier({ ...parts, isDiskShort });
  const budget = memoryBudget(settings);
  const archiver = new Archiver({
    ...common,
    limits: { maxTableBytes: budget.archiveTableBytes, bufferBytes: budget.archiveBufferBytes },
    proposer: replica.driver,
    disk: { usage: parts.diskUsage },
    runJob: thread.run,
    isDiskShort,
    smallestDiskBytes: () => groupDisks.smallestBytes,
    tier: s3.tier,
  });
  const peers = archivePeers(parts.peers);
  const sync = new ArchiveSync({
    ...common,
    peers,
    disk: parts.disk,
    archiver,
    objects: s3.health,
    onRepaired: replica.faults.archiveRepaired,
    onFatal: replica.faults.failed,
  });
  return {
    sync,
    archiver,
    s3,
    loss: new ArchiveLoss({
      ...common,
      copies: sync.copies,
      archiver,
      peers,
      calls: parts.peers,
      objects: s3.health,
    }),
    start: () => {
      sync.start();
      lifecycle.opened('archive sync', () => sync.close());
      archiver.start();
      lifecycle.opened('archiver', async () => {
        await Promise.all([archiver.close(), thread.close()]);
      });
      s3.start();
    },
    findings: async () => {
      const vitals = {
        ...archiver.status(),
        brokerGroup: settings.brokerGroup,
        isLeader: messaging.role.writable,
      };
      return [
        ...(await archiveFindings(sync, vitals)),
        ...indexFindings(replica.archive, parts.disk, settings),
        ...s3.findings(),
      ];
    },
    notices: () => [...keptNotices(sync.cleaner.keptReason), ...s3.notices()],
    metrics: (brokerGroup) => [sync, s3, archiver].flatMap((loop) => loop.metrics(brokerGroup)),
  };
}
