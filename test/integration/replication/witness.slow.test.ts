/* Two replicas and a witness as processes, which are killed, frozen and wiped under traffic. */
import { rmSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { startCluster, type Cluster } from '../../harness/index.js';
import { messagingClient } from '../../harness/messaging.js';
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

test('after the sole copy is lost, only forgetPeers lets the other replica lead', async () => {
  const cluster = await startCluster({ witness: true, processes: true });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  await sendThrough(cluster, leader, ['both']);
  await cluster.converged();
  await follower.stop('SIGKILL');
  await sendThrough(cluster, leader, ['alone']);
  await leader.stop('SIGKILL');
  rmSync(leader.dataDir, { recursive: true });
  await Promise.all([leader.start(), follower.start()]);
  await cluster.eventually('the status names the sole copy', async () => {
    const { witness, leader: leaderId } = await cluster.raftStatus([follower], false);
    expect(leaderId).toBe(-1);
    return witness?.soleId === leader.id;
  });
  await leader.stop('SIGKILL');
  await follower.restart({ forgetPeers: true, peers: undefined });
  expect(await messagingClient(cluster, 'gRPC').consume(TOPIC, 1)).toEqual(['both']);
});
