/* Two replicas and a witness as processes, which are killed, frozen and wiped under traffic. */
import { rmSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { bodiesOf, moveToCopy, recoverAsAdvised, untilVerdict } from './recovery.js';
import { inSync, sendThrough, TOPIC } from './witness.js';

/** Sends until the returned function is called, which checks that no acknowledged message is lost. */
async function startTraffic(cluster: Cluster): Promise<() => Promise<void>> {
  const producer = await cluster.producer();
  const acknowledged: string[] = [];
  const stop = new AbortController();
  const sends = (async () => {
    for (let number = 0; !stop.signal.aborted; number++) {
      const body = `traffic ${number}`;
      await cluster.eventually(`${body} is stored`, () => producer.send({ topic: TOPIC, body }));
      acknowledged.push(body);
    }
  })();
  return async () => {
    stop.abort();
    await sends;
    const missing = new Set(acknowledged);
    const listener = ({ body }: { body: Buffer }): void => void missing.delete(body.toString());
    const subscriptions = { [TOPIC]: '*' };
    await cluster.pushConsumer({ group: 'check', subscriptions, listener });
    await cluster.eventually('all messages are received', () => missing.size === 0);
  };
}

test.each(['SYNC_FLUSH', 'ASYNC_FLUSH'])(
  'with %s, the group survives the loss of each member in turn',
  async (flushDiskType) => {
    const options = { witness: true, processes: true, nameserver: true };
    const cluster = await startCluster({ ...options, settings: { flushDiskType } });
    await cluster.createTopic(TOPIC);
    const check = await startTraffic(cluster);
    let [leader, follower] = await inSync(cluster);
    await leader.whileDown(() => sendThrough(cluster, follower, ['leader killed']));
    [leader, follower] = await inSync(cluster);
    await follower.whileDown(() => sendThrough(cluster, leader, ['follower killed']));
    await inSync(cluster);
    await cluster.witness().whileDown(() => sendThrough(cluster, leader, ['witness killed']));
    [leader, follower] = await inSync(cluster);
    leader.signal('SIGSTOP');
    await sendThrough(cluster, follower, ['leader frozen']);
    leader.signal('SIGCONT');
    [leader, follower] = await inSync(cluster);
    await follower.whileDown(async () => {
      rmSync(follower.dataDir, { recursive: true });
      await sendThrough(cluster, leader, ['follower wiped']);
    });
    await inSync(cluster);
    await check();
    await cluster.converged();
  },
);

/** Stops both replicas, of which only the first has the message `alone`. */
async function soleCopy(): Promise<[Cluster, ClusterNode, ClusterNode]> {
  const cluster = await startCluster({ witness: true, processes: true, nameserver: true });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  await sendThrough(cluster, leader, ['both']);
  await cluster.converged();
  await follower.stop('SIGKILL');
  await sendThrough(cluster, leader, ['alone']);
  await leader.stop('SIGKILL');
  return [cluster, leader, follower];
}

test.each([
  ['moved to another disk', moveToCopy, ['both', 'alone']],
  ['lost', ({ dataDir }: ClusterNode) => rmSync(dataDir, { recursive: true }), ['both']],
])('after the sole copy is %s, a recovery keeps all members', async (_, change, bodies) => {
  const [cluster, sole, follower] = await soleCopy();
  change(sole);
  await follower.start();
  await untilVerdict(cluster, 'wait', String(sole.id));
  await sole.start();
  await recoverAsAdvised(cluster, 'recover');
  const [leader, other] = await inSync(cluster);
  await leader.kill();
  await sendThrough(cluster, other, ['last']);
  expect(await bodiesOf(cluster, other, TOPIC)).toEqual([...bodies, 'last']);
});

test('a sole copy that returns with its witness after a recovery does not lead again', async () => {
  const [cluster, sole, follower] = await soleCopy();
  await cluster.witness().stop('SIGKILL');
  await follower.start();
  expect(await recoverAsAdvised(cluster, 'wait')).toMatch(
    /replace member \d: .*GRPC_PORT.*\n.*replace witness 2: .*init witness.*RAFT_PORT@witness/,
  );
  await sendThrough(cluster, follower, ['new']);
  await cluster.witness().start();
  expect(await (await sole.start()).exited()).toBe(1);
  expect(sole.output).toContain('was recovered without this replica');
  await follower.restart();
  expect(await bodiesOf(cluster, follower, TOPIC)).toEqual(['both', 'new']);
});

test('a leader that was frozen during a recovery stops when it continues', async () => {
  const nameserver = { brokerExpiryMs: 35_000, scanIntervalMs: 500 };
  const cluster = await startCluster({ witness: true, processes: true, nameserver });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  const frozen = [leader, cluster.witness()];
  for (const node of frozen) node.signal('SIGSTOP');
  await untilVerdict(cluster, 'disconnected', String(leader.id));
  await recoverAsAdvised(cluster, 'wait');
  for (const node of frozen) node.signal('SIGCONT');
  expect(await leader.exited()).toBe(0);
  expect(leader.output).toContain('was recovered without this replica');
  await sendThrough(cluster, follower, ['new']);
});
