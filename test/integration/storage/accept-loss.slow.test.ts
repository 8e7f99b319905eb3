/* An operator continues without log entries of which no intact copy is left (R41). */
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { ENTRY_HEADER_SIZE_BYTES, readEntryHeader } from '@raftmq/raft';
import {
  followAdvice,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { messagingClient, PROTOCOLS } from '../../harness/messaging.js';

/** The election timeout also paces repairs and snapshots. */
const settings = { segmentSizeBytes: '64KiB', cacheBytes: '64KiB', electionTimeoutMs: '2s' };
const TOPOLOGIES = [
  ['a single broker', { replicas: 1 }],
  ['a pair', { pair: 'SYNC_MASTER' }],
  ['three replicas', { replicas: 3 }],
] as const;
const ACCEPT = 'raft accept-loss broker-a';
const label = (i: number): string => `<message ${i}>`;
/** Message `i` has offset `i`. The last segment, which a start scans, begins before message 14. */
const BODIES = Array.from({ length: 20 }, (_, i) => label(i).padEnd(5_000, '.'));

async function filledCluster(options: Parameters<typeof startCluster>[0]): Promise<Cluster> {
  const cluster = await startCluster({ nameserver: true, settings, ...options });
  await cluster.createTopic('orders');
  const client = messagingClient(cluster, 'gRPC');
  for (const body of BODIES) await client.send('orders', { body });
  await cluster.converged();
  return cluster;
}

/** Zeroes `sizeBytes` of the log files of all replicas, from the body of a message on. */
function damage(cluster: Cluster, i: number, sizeBytes = 1): void {
  for (const { dataDir } of cluster.brokers()) {
    const directory = join(dataDir, 'commitlog');
    for (const name of readdirSync(directory).filter((one) => /^\d+$/.test(one))) {
      const bytes = readFileSync(join(directory, name));
      const at = bytes.indexOf(label(i));
      if (at >= 0)
        writeFileSync(join(directory, name), bytes.fill(0, at, at + sizeBytes), { flag: 'r+' });
    }
  }
}

const remove = ({ dataDir }: ClusterNode, name = ''): void =>
  rmSync(join(dataDir, name), { recursive: true });

async function restartAll(cluster: Cluster, whileStopped: () => void): Promise<void> {
  await Promise.all(cluster.brokers().map((node) => node.stop()));
  whileStopped();
  await Promise.all(cluster.brokers().map((node) => node.start()));
}

const transcriptOf = (cluster: Cluster, command: string, pattern: RegExp): Promise<string> =>
  cluster.eventually(`${command} prints ${pattern}`, async () => {
    const transcript = await cluster.transcript(command);
    return pattern.test(transcript) && transcript;
  });

async function accept(cluster: Cluster, report: RegExp): Promise<void> {
  // The command refuses until the replicas have asked each other for copies.
  const accepted = /^0 [^]*broker-a continues without/;
  expect(await transcriptOf(cluster, `${ACCEPT} --yes`, accepted)).toMatch(report);
}

/** Checks that the replicas agree, and that new consumer groups get all other messages. */
async function expectAllBut(
  cluster: Cluster,
  lost: readonly number[],
  group = 'new',
): Promise<void> {
  await transcriptOf(cluster, `${ACCEPT} --dry-run`, /^0 no replica of broker-a has found damaged/);
  await cluster.ready();
  await cluster.converged();
  const rest = BODIES.filter((_, i) => !lost.includes(i));
  for (const protocol of PROTOCOLS) {
    const client = messagingClient(cluster, protocol);
    const options = { group: `${group}-${protocol}` };
    expect(await client.consume('orders', rest.length, options)).toEqual(rest);
  }
  const producer = await cluster.producer();
  await cluster.createTopic(group);
  await producer.send({ topic: group, body: 'sends work' });
  await cluster.converged();
}

test.each(TOPOLOGIES)('in %s, consumers wait until a loss is accepted', async (_, topology) => {
  const cluster = await filledCluster(topology);
  await restartAll(cluster, () => damage(cluster, 3));
  await cluster.ready();
  for (const protocol of PROTOCOLS) {
    const options = { group: `new-${protocol}` };
    await expect(
      messagingClient(cluster, protocol).consume('orders', 19, options),
    ).rejects.toThrow();
  }
  await transcriptOf(cluster, 'doctor', /no replica has an intact copy[^]*accept-loss broker-a/);
  await transcriptOf(cluster, `${ACCEPT} --dry-run`, /^0 No replica of broker-a/);
  await transcriptOf(cluster, ACCEPT, /^2 [^]*nothing was changed/);
  const report = await followAdvice(cluster, 'log-lost', {
    says: `run "raftmq ${ACCEPT}"`,
    request: () => cluster.run('message', 'list', '--topic', 'orders'),
  });
  expect(report).toMatch(/orders +0 +3 +3 +1\nLost: 1 message\.[^]*broker-a continues without/);
  await expectAllBut(cluster, [3]);

  expect(await cluster.run('audit')).toMatch(/AcceptLoss.*orders\/0:3-3/);
  expect(await cluster.transcript('doctor')).toMatch(/note .*lost log entries.*accepted the loss/);
  for (const node of cluster.brokers()) {
    expect(await node.metric('raftmq_store_log_lost_entries_total')).toBe(1);
    const directory = join(node.dataDir, 'commitlog', 'quarantine');
    const kept = readdirSync(directory).map((name) =>
      readFileSync(join(directory, name), 'latin1'),
    );
    expect(kept).toEqual([expect.stringContaining(`\0${BODIES[3]!.slice(1)}`)]);
  }
});

test('a single broker starts with lost entry headers, and later rebuilds its ConsumeQueues and its state', async () => {
  const cluster = await filledCluster({ replicas: 1 });
  await restartAll(cluster, () => damage(cluster, 15, 8_000));
  await accept(cluster, /^0 [^]*orders +0 +15 +16 +2\nLost: 2 messages\./);
  await expectAllBut(cluster, [15, 16]);
  await restartAll(cluster, () => cluster.brokers().forEach((node) => remove(node, 'queues')));
  await expectAllBut(cluster, [15, 16], 'rebuilt');
  await restartAll(cluster, () => remove(cluster.node(), 'state'));
  await expectAllBut(cluster, [15, 16], 'restored');
});

test('the list of lost messages is called incomplete while the ConsumeQueues are rebuilt', async () => {
  const cluster = await filledCluster({ replicas: 1 });
  await restartAll(cluster, () => {
    damage(cluster, 3);
    remove(cluster.node(), 'queues');
  });
  await accept(cluster, /Lost: at least 0 messages\.[^]*ConsumeQueues are still being rebuilt/);
  await expectAllBut(cluster, [3]);
});

test.each(TOPOLOGIES)(
  'in %s, an entry that no replica can apply is skipped',
  async (_, topology) => {
    const cluster = await filledCluster(topology);
    await messagingClient(cluster, 'gRPC').consume('orders', BODIES.length, { group: 'new-gRPC' });
    await restartAll(cluster, () => {
      damage(cluster, 3);
      for (const node of cluster.brokers()) remove(node, 'state');
    });
    await accept(cluster, /^0 [^]*orders +0 +3 +3 +1\nLost: at least 1 message\./);
    await expectAllBut(cluster, [3]);
  },
);

test.each(TOPOLOGIES.slice(1))(
  'in %s, replicas that have not applied a lost entry take a snapshot',
  async (_, topology) => {
    const cluster = await filledCluster(topology);
    const behind = cluster.brokers().slice(0, -1);
    await restartAll(cluster, () => {
      damage(cluster, 19);
      for (const node of behind) remove(node, 'state');
    });
    await accept(cluster, /^0 [^]*orders +0 +19 +19 +1\nLost: 1 message\./);
    await expectAllBut(cluster, [19]);
  },
);

test('the acceptance waits for all replicas, and needs no leader with access control', async () => {
  const cluster = await filledCluster({ replicas: 3, secure: true });
  const [a, b, c] = cluster.brokers() as [ClusterNode, ClusterNode, ClusterNode];
  await Promise.all([a, b, c].map((node) => node.stop()));
  damage(cluster, 15);
  await Promise.all([a.start(), b.start()]);
  await transcriptOf(cluster, `${ACCEPT} --yes`, /^1 .*replica 2 of broker-a does not respond/);
  remove(c);
  await c.start();
  await accept(cluster, /^0 [^]*orders +0 +15 +15 +1\n/);
  await expectAllBut(cluster, [15]);
});

describe('a replica loses the last headers of a term, and the others lose the next term', () => {
  /**
   * Replica 0 loses the entries from message `holeFrom` to the end of their term. Replica 1 keeps its
   * log through message `copyThrough`, and replica 2 has no entry of the hole.
   */
  async function damagedCluster(holeFrom: number, copyThrough: number): Promise<Cluster> {
    const cluster = await filledCluster({ replicas: 3 });
    await restartAll(cluster, () => undefined);
    await cluster.ready();
    await cluster.converged();
    await restartAll(cluster, () => {
      const [first, second, third] = cluster.brokers().map(({ dataDir }) => {
        const directory = join(dataDir, 'commitlog');
        const names = readdirSync(directory).filter((one) => /^\d+$/.test(one));
        return join(directory, names.sort().at(-1)!);
      }) as [string, string, string];
      const bytes = readFileSync(first);
      const startOf = (i: number): number => bytes.lastIndexOf('RMQE', bytes.indexOf(label(i)));
      const endOf = (i: number): number =>
        startOf(i) + readEntryHeader(bytes, startOf(i))!.sizeBytes;
      expect(readEntryHeader(bytes, endOf(19))!.sizeBytes).toBe(ENTRY_HEADER_SIZE_BYTES);
      truncateSync(second, endOf(copyThrough));
      truncateSync(third, startOf(holeFrom));
      writeFileSync(first, bytes.fill(0, startOf(holeFrom), endOf(19)), { flag: 'r+' });
    });
    return cluster;
  }

  test('a single entry is repaired without an operator', async () => {
    await expectAllBut(await damagedCluster(19, 19), []);
  });

  test('an operator accepts the copy of several entries, and nothing is lost', async () => {
    const cluster = await damagedCluster(18, 19);
    const offer =
      /^0 Replica 0 of broker-a has lost the headers of log entries [\d-]+\. Replica 1 has/;
    await transcriptOf(cluster, `${ACCEPT} --dry-run`, offer);
    const { replicas } = cluster.admin;
    const loss = { ...(await replicas.findLoss({ brokerGroup: 'broker-a' })), copyTerm: 0 };
    await expect(replicas.acceptLoss({ brokerGroup: 'broker-a', loss })).rejects.toThrow('changed');
    expect(await cluster.run(...ACCEPT.split(' '), '--yes')).toMatch(/is copying log entries/);
    await expectAllBut(cluster, []);
  });

  test('an operator accepts the copy of a part, and then the loss of the rest', async () => {
    const cluster = await damagedCluster(17, 18);
    await transcriptOf(cluster, `${ACCEPT} --yes`, /^0 [^]*is copying log entries/);
    await accept(cluster, /^0 [^]*orders +0 +19 +19 +1\nLost: 1 message\./);
    await expectAllBut(cluster, [19]);
  });
});

test('a topic is restored from a backup that was taken after a loss', async () => {
  const cluster = await filledCluster({ replicas: 1 });
  await cluster.createTopic('later');
  await messagingClient(cluster, 'gRPC').send('later', { body: 'follows the last message' });
  await restartAll(cluster, () => [0, 3, 19].forEach((i) => damage(cluster, i)));
  await cluster.cli('raft scrub --timeout 1s');
  await accept(cluster, /Lost: 3 messages/);
  await cluster.ready();
  const backup = temporaryDirectory();
  await cluster.run('backup', '--to', backup);
  expect(await cluster.transcript(`restore topic orders --as copy --from ${backup}`)).toMatch(
    /^0 (?=[^]*restored with 17 messages)[^]*lacks 3 messages that/,
  );
});
