import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { expect, test } from '@jest/globals';
import { readDataPart } from '@raftmq/broker-store';
import { archiveLog } from '../../harness/archive.js';
import {
  followAdvice,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
} from '../../harness/index.js';

/** Each fills a block. */
const BODIES = Array.from({ length: 4 }, () => randomBytes(70_000));

async function archived(options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  await cluster.createTopic('orders');
  for (const body of BODIES) await cluster.remoting().send('orders', body);
  await archiveLog(cluster);
  return cluster;
}

function largestDataPart({ dataDir }: ClusterNode): string {
  const names = readdirSync(`${dataDir}/archive`).filter((name) => name.endsWith('.data'));
  const paths = names.map((name) => `${dataDir}/archive/${name}`);
  return paths.sort((a, b) => statSync(b).size - statSync(a).size)[0]!;
}

function flipBit(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes[at]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
}

async function damageMessages(node: ClusterNode, offsets: readonly number[]): Promise<void> {
  const path = largestDataPart(node);
  const bytes = readFileSync(path);
  const read = async (at: number, sizeBytes: number) => bytes.subarray(at, at + sizeBytes);
  for await (const piece of readDataPart(basename(path, '.data'), read, bytes.length))
    if (
      piece.kind === 'block' &&
      piece.topic === 'orders' &&
      piece.queueId === 0 &&
      offsets.includes(piece.fromOffset)
    )
      flipBit(path, piece.at + 1_000);
}

async function expectMessages(cluster: Cluster, offsets: readonly number[]): Promise<void> {
  for (const queueOffset of offsets) {
    const client = cluster.remoting(await cluster.leader());
    const [message] = await cluster.eventually(`offset ${queueOffset} is readable`, () =>
      client.pull('orders', { queueOffset, maxMsgNums: 1 }),
    );
    expect(message!.body.equals(BODIES[queueOffset]!)).toBe(true);
  }
}

test('a single broker rebuilds a damaged index part', async () => {
  const cluster = await archived({});
  const path = largestDataPart(cluster.node()).replace(/data$/, 'index');
  const intact = readFileSync(path);
  await cluster.node().stop();
  flipBit(path, intact.length - 100);
  await cluster.node().start();
  await cluster.ready();
  await expectMessages(cluster, [0, 1, 2, 3]);
  expect(readFileSync(path).equals(intact)).toBe(true);
});

test('a master gets a damaged or missing file back when its slave starts', async () => {
  const cluster = await archived({ pair: 'ASYNC_MASTER' });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  const advice = {
    says: 'start those that are down',
    action: () => slave.start(),
    request: () => expectMessages(cluster, [0, 1, 2, 3]),
  };
  await slave.stop();
  await damageMessages(master, [1]);
  await expect(cluster.remoting(master).pull('orders', { queueOffset: 1 })).rejects.toThrow();
  await followAdvice(cluster, 'archive-damaged', advice);

  await slave.stop();
  await master.stop();
  rmSync(largestDataPart(master));
  await master.start();
  await followAdvice(cluster, 'archive-missing', advice);
});

test('replicas combine their damaged copies, and give up only a block that none has', async () => {
  const cluster = await archived({ replicas: 3 });
  const damage = async (...offsets: number[][]): Promise<void> => {
    for (const [i, node] of cluster.brokers().entries()) await damageMessages(node, offsets[i]!);
    await cluster.cli('raft scrub --timeout 1s');
  };
  const intact = readFileSync(largestDataPart(cluster.node()));
  await damage([0, 1], [1, 2], [2, 0]);
  await cluster.eventually('every copy is repaired', () =>
    cluster.brokers().every((node) => readFileSync(largestDataPart(node)).equals(intact)),
  );

  await damage([0, 1, 2], [1, 2, 3], [0, 1, 3]);
  await cluster.eventually('doctor reports the loss', async () =>
    (await cluster.transcript('doctor')).includes('no replica has an intact copy'),
  );
  const { queues } = await cluster.admin.replicas.findLoss({ brokerGroup: 'broker-a' });
  expect(queues).toEqual([{ topic: 'orders', queueId: 0, fromOffset: 1, endOffset: 2 }]);
  await followAdvice(cluster, 'archive-lost', {
    says: 'run "raftmq raft accept-loss broker-a"',
    request: () => expectMessages(cluster, [0, 2, 3]),
  });

  const backup = temporaryDirectory();
  await cluster.run('backup', '--to', backup);
  expect(await cluster.transcript(`restore topic orders --as copy --from ${backup}`)).toMatch(
    /^0 (?=[^]*restored with 3 messages)[^]*lacks 1 messages that/,
  );
});
