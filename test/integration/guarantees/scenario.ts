/* One cluster of the guarantee matrix, and the event that happens to it. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, jest } from '@jest/globals';
import { archiveLog } from '../../harness/archive.js';
import { suspendedClock } from '../../harness/clocks.js';
import { onCleanup, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { TOPOLOGIES } from '../../harness/topologies.js';
import { startS3Server } from '../../s3/servers.js';
import { type Cell } from './cells.js';

/**
 * - `early`: retention will delete this part of the log.
 * - `before`: every event keeps this part.
 * - `unreplicated`: a promotion or a restore loses this part. The slave is down, or the backup is
 *   already taken.
 * - `after`: the event has happened, and all brokers run again.
 * - `later`: {@link WAIT_MS} has passed, and transactions have had their last check.
 */
export const STAGES = ['early', 'before', 'unreplicated', 'after', 'later'] as const;
export type Stage = (typeof STAGES)[number];

/** A delay or an invisible duration that ends only with the stage `later`. */
export const WAIT_MS = 1_800_000;

const SETTINGS = {
  segmentSizeBytes: '1MiB',
  sendDedupWindowMs: '1h',
  clientExpiryMs: '1h',
  slaveTimeoutMs: '20s',
  transactionCheckFirstMs: '1h',
  transactionCheckIntervalMs: 200,
  transactionCheckMax: 100_000,
};
/** More than all checks write after the stage `early`. */
const RETAINED_MIB = 6;

type Action = (cluster: Cluster) => Promise<unknown>;

const eachGroup =
  (action: (cluster: Cluster, group: string) => Promise<unknown>): Action =>
  (cluster) =>
    Promise.all(cluster.groups.map((group) => action(cluster, group)));
const stopBrokers: Action = (cluster) => Promise.all(cluster.brokers().map((node) => node.stop()));
const converged = eachGroup((cluster, group) => cluster.converged(cluster.brokers(group)));
const backupOf = ({ directory }: Cluster) => join(directory, 'backup');

/** What each event does at the start of a stage. */
const EVENTS: Record<Cell['event'], Partial<Record<Stage, Action>>> = {
  restart: { after: stopBrokers },
  failover: {
    after: eachGroup(async (cluster, group) => {
      await (await cluster.leader(group)).stop();
      await cluster.leader(group);
    }),
  },
  promotion: {
    async unreplicated(cluster) {
      await converged(cluster);
      await Promise.all(cluster.groups.map((group) => cluster.node(1, group).stop()));
    },
    after: eachGroup(async (cluster, brokerGroup) => {
      await cluster.node(0, brokerGroup).stop();
      const { replicas } = cluster.adminAt(await cluster.node(1, brokerGroup).start());
      await cluster.eventually('the slave is promoted', () => replicas.promote({ brokerGroup }));
    }),
  },
  retention: {
    early: (cluster) => cluster.createTopic('filler'),
    before: eachGroup(async (cluster, group) => {
      const client = cluster.remoting(await cluster.leader(group));
      for (let i = 0; i < 2 * RETAINED_MIB; i++) await client.send('filler', Buffer.alloc(2 ** 19));
    }),
    async after(cluster) {
      await cluster.admin.settings.set('retentionBytes', `${RETAINED_MIB}MiB`);
      const clients = cluster.brokers().map((node) => cluster.remoting(node));
      await cluster.eventually('the early part of the log is deleted', async () => {
        await Promise.all(clients.map((client) => client.ok('DELETE_EXPIRED_COMMITLOG')));
        const shares = await cluster.admin.topics.describe('filler');
        return shares.every(({ queues }) => queues[0]!.minOffset > 0);
      });
      await cluster.admin.settings.unset('retentionBytes');
    },
  },
  restore: {
    unreplicated: (cluster) => cluster.run('backup', '--to', backupOf(cluster)),
    async after(cluster) {
      await stopBrokers(cluster);
      for (const { group, dataDir, settings } of cluster.brokers()) {
        rmSync(dataDir, { recursive: true });
        if (settings['brokerRole'] === 'SLAVE') continue;
        const target = ['--broker-group', group, '--data-dir', dataDir];
        await cluster.run('restore', '--from', backupOf(cluster), ...target);
      }
    },
  },
  archived: { after: archiveLog },
  'in S3': {
    async after(cluster) {
      await archiveLog(cluster);
      const files = () =>
        cluster.brokers().flatMap(({ dataDir }) => readdirSync(join(dataDir, 'archive')));
      await cluster.eventually(
        'the records are only in S3',
        () => !files().some((name) => name.endsWith('.data')),
      );
    },
    async later(cluster) {
      const reads = await cluster.metricSum(/^raftmq_archive_block_reads_total.*"bucket"/);
      expect(reads).toBeGreaterThan(0);
    },
  },
};

/** Starts an S3 server for the brokers of this process, and returns their settings. */
async function startBucket(): Promise<Record<string, string>> {
  const server = await startS3Server('minio');
  const env = jest.replaceProperty(process, 'env', { ...process.env, ...server.variables });
  onCleanup(() => server.stop().finally(() => env.restore()));
  return { archiveBucket: `s3://${server.bucket}/matrix`, localRetentionMs: '0' };
}

export class Scenario {
  readonly cluster: Cluster;
  readonly clock: ReturnType<typeof suspendedClock>;
  isAfterEvent = false;
  readonly #event: Cell['event'];

  private constructor(cluster: Cluster, clock: Scenario['clock'], event: Cell['event']) {
    this.cluster = cluster;
    this.clock = clock;
    this.#event = event;
  }

  static async start({ topology, event }: Cell): Promise<Scenario> {
    const clock = suspendedClock();
    const cluster = await startCluster({
      ...TOPOLOGIES[topology],
      ...(event === 'failover' && TOPOLOGIES['three replicas']),
      ...(event === 'promotion' && TOPOLOGIES['a pair']),
      settings: { ...SETTINGS, ...(event === 'in S3' && (await startBucket())) },
      inject: { clock },
    });
    return new Scenario(cluster, clock, event);
  }

  async enter(stage: Stage): Promise<void> {
    const { cluster } = this;
    await EVENTS[this.#event][stage]?.(cluster);
    if (stage === 'after') {
      await cluster.start();
      this.isAfterEvent = true;
    } else if (stage === 'later') {
      await cluster.admin.settings.set('transactionCheckMax', '1');
      this.clock.suspendedMs += WAIT_MS;
    }
  }

  /** Waits until the replicas of each broker group have the same state. */
  converged(): Promise<unknown> {
    return converged(this.cluster);
  }

  /**
   * The connections of one client, by broker group. The client reconnects after the event. Among
   * three replicas it uses a follower, so that its requests are also forwarded.
   */
  connections<T extends { close(): void }>(open: (node: ClusterNode) => T | Promise<T>) {
    const { cluster } = this;
    const opened = new Map<string, T>();
    const close = (): void => {
      for (const connection of opened.values()) connection.close();
      opened.clear();
    };
    let { isAfterEvent } = this;
    const to = async (group: string): Promise<T> => {
      if (isAfterEvent !== this.isAfterEvent) close();
      isAfterEvent = this.isAfterEvent;
      const role = cluster.brokers(group).length === 3 ? 'follower' : 'leader';
      if (!opened.has(group)) opened.set(group, await open(await cluster[role](group)));
      return opened.get(group)!;
    };
    return { to, close };
  }
}
