import { randomBytes } from 'node:crypto';
import {
  withLabels,
  type Clock,
  type Lifecycle,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { S3Bucket } from '@raftmq/broker-store';
import { type HealthFinding } from '@raftmq/protocol';
import { type BrokerSettings } from '../config/settings.js';
import { NextOffsets, RecordsProposer } from '../leader/common/proposals.js';
import { ArchiveTier } from '../leader/tier/archive-tier.js';
import { RemoteArchive } from '../leader/tier/remote-archive.js';
import { tierFindings, tierMetrics } from '../leader/tier/tier-health.js';
import { type ScrubTarget } from '../maintenance/damage/scrub.js';
import { type Replica } from './replica.js';

interface TierParts {
  readonly settings: BrokerSettings;
  readonly replica: Replica;
  readonly isDiskShort: () => boolean;
  readonly groupClock: Clock;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
}

export interface S3Tier {
  readonly tier: ArchiveTier;
  readonly remote: RemoteArchive;
  readonly scrubTarget: ScrubTarget;
  /** Call it after the other loops have started, so that none waits for S3 while it stops. */
  start(): void;
  findings(): Iterable<HealthFinding>;
  metrics(brokerGroup: string): ProbedMetric[];
}

/** Also without `archiveBucket`, because the catalog may have locations from an earlier setting. */
export function openTier(parts: TierParts): S3Tier {
  const { settings, groupClock: clock, logger, lifecycle, isDiskShort } = parts;
  const { state, driver, archive, identity } = parts.replica;
  const { tables } = state;
  const bucket = new S3Bucket();
  // Loading blocks the event loop, so it precedes Raft. The access check reports a failure.
  if (settings.archiveBucket !== '') bucket.load().catch(() => undefined);
  const common = { bucket, table: () => tables.archive, settings, clock, logger };
  const remote = new RemoteArchive({ ...common, replicaId: identity.incarnation.split('/')[0]! });
  archive.readRemote = remote.read;
  archive.onRemoteDamage = remote.noteDamage;
  const proposer = new RecordsProposer(driver, new NextOffsets(tables), tables);
  const tier = new ArchiveTier({
    ...common,
    remote,
    files: archive,
    role: () => state.role,
    propose: (command) => proposer.command(command),
    isDiskShort,
    newId: () => randomBytes(8).toString('hex'),
  });
  return {
    tier,
    remote,
    scrubTarget: {
      name: 's3',
      isRemote: true,
      sizeBytes: () => 0,
      verify: (cursor) => remote.verify(cursor),
      unrepaired: () => remote.missing.length,
    },
    start: () => {
      remote.start();
      tier.start();
      lifecycle.opened('S3 tier', () => [tier, remote, bucket].forEach((one) => one.close()));
    },
    findings: () => tierFindings(tier, remote),
    metrics: (brokerGroup) =>
      withLabels({ broker_group: brokerGroup }, tierMetrics(tier, remote, tables.archive.bucket)),
  };
}
