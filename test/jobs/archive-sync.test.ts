import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { archiveLog, segmentStartsOf } from '../harness/archive-log.js';
import { startCluster, type Cluster, type ClusterNode } from '../harness/index.js';
import { messagingClient } from '../harness/messaging.js';

const settings = { archiveAfterMs: '1s', archiveFetchBytesPerSecond: '64KiB' };
/** Each fills a block. At the lowest rate, a rebuild takes longer than the test. */
const BODIES = Array.from({ length: 24 }, () => randomBytes(200_000).toString('base64'));
const ACCEPT = 'raft accept-loss broker-a';

const prints = (cluster: Cluster, command: string, pattern: RegExp): Promise<boolean> =>
  cluster.eventually(`${command} prints ${pattern}`, async () => {
    expect(await cluster.transcript(command)).toMatch(pattern);
    return true;
  });

/** Inverts one byte of the largest archive file. */
function damage({ dataDir }: ClusterNode): void {
  const paths = readdirSync(`${dataDir}/archive`).map((name) => `${dataDir}/archive/${name}`);
  const path = paths.sort((a, b) => statSync(b).size - statSync(a).size)[0]!;
  const bytes = readFileSync(path);
  bytes[1_000]! ^= 0xff;
  writeFileSync(path, bytes, { flag: 'r+' });
}

test('archived messages survive a rebuild, damage and a failover, until no copy is left', async () => {
  const cluster = await startCluster({ replicas: 3, processes: true, settings });
  const consume = async (group: string, count: number): Promise<number[]> => {
    const bodies = await messagingClient(cluster, 'gRPC').consume('orders', count, { group });
    return bodies.map((body) => BODIES.indexOf(body));
  };
  await cluster.createTopic('orders');
  const client = messagingClient(cluster, 'gRPC');
  for (const body of BODIES) await client.send('orders', { body });
  await cluster.eventually(
    'the idle replicas have deleted the archived log',
    async () => (await cluster.metricSum(/^raftmq_store_log_bytes/)) < 100_000,
  );

  const leader = await cluster.leader();
  const rebuilt = await cluster.follower();
  await rebuilt.kill();
  rmSync(rebuilt.dataDir, { recursive: true });
  await rebuilt.start();
  await cluster.eventually('the rebuilt replica votes, and lacks only archive files', async () => {
    const { reasons } = JSON.parse((await rebuilt.get('/readyz')).body) as { reasons: string[] };
    return reasons.length === 1 && reasons[0]!.startsWith('incomplete');
  });
  await prints(cluster, 'doctor', /has yet to fetch \d+ archive file/);
  await prints(cluster, `raft may-stop broker-a ${leader.id}`, /^3 .*is rebuilding its data/);
  await prints(cluster, `raft transfer broker-a --to ${rebuilt.id}`, /cannot read \d+ of the/);

  await leader.kill();
  const other = cluster.brokers().find((node) => node !== leader && node !== rebuilt)!;
  await cluster.eventually(
    'the complete replica leads',
    async () => (await cluster.leader()) === other,
  );
  await prints(cluster, `raft remove broker-a ${other.id}`, /has the only intact copy/);
  await (await leader.start()).ready();
  await rebuilt.restart({ archiveFetchBytesPerSecond: '64MiB' });
  await prints(cluster, `raft transfer broker-a --to ${rebuilt.id}`, /^0 /);
  expect(await consume('rebuilt', BODIES.length)).toEqual([...BODIES.keys()]);

  damage(other);
  expect(await cluster.run('raft', 'scrub')).toMatch(/archive: 1 found, repaired/);
  expect(await cluster.run(...ACCEPT.split(' '))).toMatch(/no archive file is recorded as lost/);

  // The other two find their damage when the scrubbed replica fetches from them.
  cluster.brokers().forEach(damage);
  await cluster.cli(`raft scrub broker-a ${other.id} --timeout 1s`);
  await prints(cluster, 'doctor', /no replica has an intact copy of a block of 1 archive file/);
  expect(await cluster.transcript(`${ACCEPT} --yes`)).toMatch(
    /^0 [^]*orders +0 [^]*continues without/,
  );
  expect(new Set(await consume('rest', BODIES.length - 1)).size).toBe(BODIES.length - 1);
  await cluster.eventually(
    'no file is damaged',
    async () => (await cluster.metricSum(/^raftmq_archive_(damaged|missing)_files/)) === 0,
  );
  for (const { dataDir } of cluster.brokers())
    expect(readdirSync(`${dataDir}/archive.damaged`).join()).toMatch(/\.data,.*\.index/);
});

test('a rebuild of the ConsumeQueues passes log damage that the archive covers', async () => {
  const cluster = await startCluster({ replicas: 3, settings: { segmentSizeBytes: '1MiB' } });
  await cluster.createTopic('orders');
  // The leader keeps its archived segments for the stopped follower.
  const leader = await cluster.leader();
  const stopped = await cluster.follower();
  await stopped.stop();
  const client = messagingClient(cluster, 'gRPC');
  const bodies = BODIES.slice(0, 10);
  for (const body of bodies) await client.send('orders', { body });
  await archiveLog(
    cluster,
    cluster.brokers().filter((node) => node !== leader && node !== stopped),
  );
  await leader.stop();
  const path = `${leader.dataDir}/commitlog/${'0'.repeat(20)}`;
  writeFileSync(path, readFileSync(path).fill(0, 100_000, 100_010));
  rmSync(`${leader.dataDir}/queues`, { recursive: true });
  await (await leader.start()).ready();
  expect(segmentStartsOf(leader)[0]).toBeGreaterThan(0);
  await cluster.eventually('the repaired replica leads', async () => {
    await cluster.cli(`raft transfer broker-a --to ${leader.id}`);
    return (await cluster.leader()) === leader;
  });
  expect(await client.consume('orders', bodies.length, { group: 'all' })).toEqual(bodies);
});
