import { randomBytes } from 'node:crypto';
import { MqError, withLabels, type ProbedMetric } from '@raftmq/base';
import { S3Bucket, type ArchiveBucket } from '@raftmq/broker-store';
import { type HealthFinding } from '@raftmq/protocol';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { NextOffsets, RecordsProposer } from '../leader/common/proposals.js';
import { ArchiveTier } from '../archive/bucket/archive-tier.js';
import { BucketScrub } from '../archive/bucket/bucket-scrub.js';
import { ObjectHealth } from '../archive/bucket/object-health.js';
import { RemoteArchive } from '../archive/bucket/remote-archive.js';
import { tierFindings, tierMetrics, tierNotices } from '../archive/bucket/tier-health.js';
import { objectChecks } from '../archive/peer-calls.js';
import { type ScrubTarget } from '../maintenance/damage/scrub.js';
import { type Command } from '../state/commands/index.js';
import { type Replica } from './replica.js';
import { type NodeContext } from './context.js';

interface TierParts extends NodeContext {
  readonly replica: Replica;
  readonly peers: PeerCalls;
  readonly isDiskShort: () => boolean;
}

export interface S3Tier {
  readonly tier: ArchiveTier;
  readonly health: ObjectHealth;
  readonly scrubTarget: ScrubTarget;
  /** Call it after the other loops have started, so that none waits for S3 while it stops. */
  start(): void;
  findings(): Iterable<HealthFinding>;
  notices(): Iterable<HealthFinding>;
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
  const proposer = new RecordsProposer(driver, new NextOffsets(tables), tables);
  const common = {
    bucket: readOnlyForCopy(bucket, parts.copyGuard),
    settings,
    clock,
    logger,
    table: () => tables.archive,
    status: () => driver.status(),
    propose: (command: Command) => proposer.command(command),
  };
  const remote = new RemoteArchive({ ...common, replicaId: identity.incarnation.split('/')[0]! });
  const health = new ObjectHealth({
    ...common,
    remote,
    marks: archive.marks,
    ask: objectChecks(parts.peers),
  });
  archive.readRemote = remote.read;
  archive.onRemoteDamage.add((file) => health.suspect(file, 'data'));
  const tier = new ArchiveTier({
    ...common,
    remote,
    health,
    files: archive,
    role: () => state.role,
    isDiskShort,
    newId: () => randomBytes(8).toString('hex'),
  });
  const all = { tier, remote, health };
  return {
    tier,
    health,
    scrubTarget: new BucketScrub({ ...common, ...all }),
    start: () => {
      for (const loop of [remote, health, tier]) loop.start();
      lifecycle.opened('S3 tier', () =>
        [tier, health, remote, bucket].forEach((one) => one.close()),
      );
    },
    findings: () => tierFindings(all, settings.brokerGroup),
    notices: () => tierNotices(tier),
    metrics: (brokerGroup) =>
      withLabels({ broker_group: brokerGroup }, tierMetrics(all, tables.archive.bucket)),
  };
}

function readOnlyForCopy(bucket: ArchiveBucket, guard: TierParts['copyGuard']): ArchiveBucket {
  const refusal = (): Promise<never> | null =>
    guard.suspicion === null
      ? null
      : Promise.reject(new MqError('ARCHIVE_UNAVAILABLE', guard.suspicion));
  return {
    read: bucket.read.bind(bucket),
    write: (...args) => refusal() ?? bucket.write(...args),
    remove: (...args) => refusal() ?? bucket.remove(...args),
    checkAccess: (...args) => refusal() ?? bucket.checkAccess(...args),
  };
}
