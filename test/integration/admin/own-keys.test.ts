/* The keys of UPDATE_BROKER_CONFIG that belong to one replica or broker group, and `raftmq cluster drain`. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { NameserverClient } from '@raftmq/protocol';
import { autoClose, startCluster, type Cluster } from '../../harness/index.js';
import { type TestRemotingClient } from '../../harness/remoting-client.js';

interface Route {
  readonly queueDatas: readonly { readonly brokerName: string; readonly perm: number }[];
}

/** @returns the remark of the response */
const update = async (client: TestRemotingClient, ...lines: string[]): Promise<string> =>
  (await client.call('UPDATE_BROKER_CONFIG', {}, Buffer.from(`${lines.join('\n')}\n`))).remark;
const shown = async (client: TestRemotingClient): Promise<string[]> =>
  String((await client.ok('GET_BROKER_CONFIG')).body).split('\n');

describe('a drained broker group', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ groups: 2 });
    await cluster.eventually(
      'both have joined',
      async () => (await cluster.admin.cluster.diagnose()).verdict === 'well',
    );
    await cluster.createTopic('plain');
    await cluster.createTopic('mixed', 'MIXED');
    await cluster.createTopic('ordered', 'FIFO');
  });

  /** Waits until remoting producers get these broker groups for the topic. */
  const expectWritable = (topic: string, expected: string): Promise<unknown> =>
    cluster.eventually(`${topic} is writable at ${expected}`, async () => {
      const namesrv = cluster.remoting(cluster.nameserver);
      const { queueDatas } = (await namesrv.json('GET_ROUTEINFO_BY_TOPIC', { topic })) as Route;
      const names = queueDatas.map(({ brokerName, perm }) => `${brokerName}=${perm}`);
      return names.join(' ') === expected;
    });
  const storedIn = async (topic: string): Promise<number[]> =>
    (await cluster.admin.topics.inspect(topic)).queues.map(({ maxOffset }) => maxOffset);
  const sendAll = async (topic: string, messageGroup?: (n: number) => string): Promise<void> => {
    const producer = await cluster.producer();
    for (let n = 0; n < 16; n++)
      await producer.send({
        topic,
        body: 'x',
        ...(messageGroup && { messageGroup: messageGroup(n) }),
      });
  };

  test('gets no new messages except ordered ones, also after a restart, until it is resumed', async () => {
    await sendAll('mixed', String);
    const before = await storedIn('mixed');
    const node = await cluster.leader('broker-b');
    expect(await update(cluster.remoting(node), 'brokerPermission=4')).toContain(
      'messages still come here for 1 topic: ordered',
    );
    await expectWritable('plain', 'broker-a=6 broker-b=4');
    await expectWritable('mixed', 'broker-a=6 broker-b=4');
    await expectWritable('ordered', 'broker-a=6 broker-b=6');
    await sendAll('plain');
    expect(await storedIn('plain')).toEqual([16, 0]);
    // Each message group keeps its owner.
    await sendAll('mixed', String);
    expect(await storedIn('mixed')).toEqual(before.map((count) => 2 * count));

    await node.restart();
    await expectWritable('plain', 'broker-a=6 broker-b=4');
    expect(await shown(cluster.remoting(node))).toContain('brokerPermission=4');
    await cluster.eventually('doctor mentions it', async () =>
      (await cluster.run('doctor')).includes('raftmq cluster resume broker-b'),
    );
    await cluster.run('cluster', 'resume', 'broker-b');
    await expectWritable('plain', 'broker-a=6 broker-b=6');
  });

  test('counts for the drain of another broker group as soon as its command returns', async () => {
    const { brokerGroups } = cluster.admin;
    const unwritable = async (): Promise<readonly string[]> =>
      (await brokerGroups.drain('broker-a', { dryRun: true })).unwritableTopics;
    for (let round = 0; round < 10; round++) {
      await brokerGroups.drain('broker-b');
      expect(await unwritable()).toHaveLength(2);
      await brokerGroups.resume('broker-b');
      expect(await unwritable()).toEqual([]);
    }
  });

  test('the command asks before it takes the last writable queues of a topic', async () => {
    expect(await cluster.transcript('cluster drain broker-a')).toContain(
      'ordered messages of 1 topic (ordered)',
    );
    expect(await cluster.cli('cluster drain broker-b')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('sends fail until you resume'),
    });
    await expectWritable('plain', 'broker-a=4 broker-b=6');
    expect((await cluster.cli('doctor')).stdout).not.toContain('no other one takes');
    await cluster.run('cluster', 'drain', 'broker-b', '--yes');
    expect(await cluster.cli('doctor')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('no other one takes the messages of 2 topics'),
    });
  });
});

test('a replica advertises another address until it restarts, and its peers learn it', async () => {
  const cluster = await startCluster({ replicas: 3, nameserver: true });
  await cluster.createTopic('orders');
  const leader = await cluster.leader();
  const follower = await cluster.follower();
  const client = cluster.remoting(follower);
  const lines = ['brokerIP1=127.0.0.9', 'listenPort=32768'];
  expect(await update(client, ...lines, 'deleteWhen=25')).toContain('must match');
  expect(await shown(client)).not.toContain(lines[0]);
  expect(await update(client, ...lines, 'transactionCheckMax=7')).toContain(
    'brokerIP1, listenPort ends when this broker restarts',
  );
  expect(await shown(client)).toEqual(expect.arrayContaining([...lines, 'transactionCheckMax=7']));
  expect(await shown(cluster.remoting(leader))).not.toContain(lines[0]);

  const isRegistered = async (): Promise<boolean> =>
    String(
      (await cluster.remoting(cluster.nameserver).ok('GET_BROKER_CLUSTER_INFO')).body,
    ).includes('127.0.0.9:32768');
  await cluster.eventually('the NameServer has the address', isRegistered);
  const call = cluster.grpc(leader).open('QueryRoute', { topic: { name: 'orders' } });
  await call.first;
  expect(JSON.stringify(call.responses)).toContain('"127.0.0.9"');
  // Brokers still use the internal address.
  await client.send('orders', 'paid');
  await follower.restart();
  await cluster.eventually('the address is gone', async () => !(await isRegistered()));
});

test('a broker moves to other NameServers', async () => {
  const cluster = await startCluster({ nameserver: true });
  const other = await startCluster({ groups: 0, nameserver: true });
  const groupsAt = async ({ nameserver }: Cluster): Promise<number> =>
    (await autoClose(new NameserverClient({ addresses: [nameserver.grpc] })).cluster()).length;
  const client = cluster.remoting();
  await update(client, `namesrvAddr=${cluster.nameserver.grpc};${other.nameserver.grpc}`);
  await cluster.eventually('both list it', async () => (await groupsAt(other)) === 1);
  expect(await groupsAt(cluster)).toBe(1);
  await update(client, `namesrvAddr=${other.nameserver.grpc}`);
  await cluster.eventually('the first one does not', async () => (await groupsAt(cluster)) === 0);
  expect(await groupsAt(other)).toBe(1);
});

test('only a super user changes an address', async () => {
  const cluster = await startCluster({ secure: true });
  const acl = [{ resource: 'Cluster:*', actions: ['All'], decision: 'Allow' }] as const;
  const operator = cluster.remoting(
    cluster.node(),
    await cluster.addUser({ name: 'operator', acl }),
  );
  expect(await update(operator, 'transactionCheckMax=7')).toBe('');
  expect(await update(operator, 'brokerIP1=127.0.0.9')).toContain('only a super user');
  expect(await update(cluster.remoting(), 'namesrvAddr=127.0.0.9:9876')).toContain(
    'started without NameServers',
  );
});
