/* Most limits here are 32, of which one Normal user can hold 30. Clients call a follower. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { responseCode, sysFlag } from '@raftmq/protocol';
import { call, startTestConsole } from '../../harness/console-client.js';
import {
  credentialsOf,
  onCleanup,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;
let follower: ClusterNode;

const acl = [{ resource: '*', actions: ['All' as const] }];
const users = ['a', 'b'].map((name) => ({ name, acl }));
const remoting = (user: string) => cluster.remoting(follower, credentialsOf(user));

beforeAll(async () => {
  const settings = {
    maxClients: 32,
    maxPendingTransactions: 32,
    maxPollers: 32,
    maxTimers: 32,
    maxTopics: 32,
    autoCreateTopic: true,
    maxInflightForwards: 64,
  };
  cluster = await startCluster({ secure: true, replicas: 3, users, settings });
  follower = await cluster.follower();
});

async function limitedUsers(table: string): Promise<unknown[]> {
  const { findings } = await cluster.admin.cluster.diagnose();
  return findings
    .filter(({ code, parameters }) => code === 'share-reached' && parameters['table'] === table)
    .map(({ parameters }) => parameters['user']);
}

test('one user cannot take all client ids', async () => {
  const request = (method: string, user: string, id: string) =>
    cluster.grpc(follower, credentialsOf(user), id).outcome(method, { clientType: 1 });
  const ids = Array.from({ length: 30 }, (_, i) => `a${i}`);
  const others = ['b', 'admin'];
  for (const id of ids) expect(await request('Heartbeat', 'a', id)).toMatch(/^20000/);
  expect(await request('Heartbeat', 'a', 'more')).toMatch(/^42900: share exceeded: user a/);
  for (const user of others) expect(await request('Heartbeat', user, user)).toMatch(/^20000/);
  expect(await limitedUsers('clients')).toEqual(['a']);
  expect((await follower.get('/metrics')).body).toContain(
    'raftmq_share_refused_total{table="client_ids"} 1',
  );
  for (const id of ids) await request('NotifyClientTermination', 'a', id);
  expect(await limitedUsers('clients')).toEqual([]);
});

test('one user cannot take all pending transactions, over either protocol', async () => {
  await cluster.createTopic('payments', 'TRANSACTION');
  const begin = (client: ReturnType<typeof remoting>, id: string) =>
    client.send(
      'payments',
      id,
      { TRAN_MSG: 'true', UNIQ_KEY: id },
      { f: sysFlag.TRANSACTION_PREPARED },
    );
  const client = remoting('a');
  for (let i = 0; i < 30; i++) await begin(client, `A${i}`);
  await expect(begin(client, 'A30')).rejects.toThrow('user a has 30 pending transactions');
  const messages = [
    {
      topic: { name: 'payments' },
      systemProperties: { messageId: 'A31', messageType: 4 },
      body: Buffer.from('x'),
    },
  ];
  expect(
    await cluster.grpc(follower, credentialsOf('a')).outcome('SendMessage', { messages }),
  ).toMatch(/^42900: share/);
  await begin(remoting('b'), 'B0');
  await begin(remoting('admin'), 'C0');
  expect(await limitedUsers('transactions')).toEqual(['a']);
});

test('one user cannot take all waiting polls', async () => {
  await cluster.createTopic('polled');
  await cluster.admin.consumerGroups.create({ name: 'polled', fifo: false, maxAttempts: 3 });
  const client = remoting('a');
  const pulls = Array.from({ length: 31 }, () =>
    client.call('PULL_MESSAGE', { ...pullFields('polled'), sysFlag: 6 }),
  );
  expect((await Promise.race(pulls)).remark).toContain('user a has 30 waiting polls');
  await client.send('polled', 'x');
  await Promise.all(pulls);
  expect(await limitedUsers('polls')).toEqual([]);
});

test('send-backs are charged to the send quota, and a refused one can be repeated', async () => {
  await cluster.createTopic('failing');
  await remoting('b').send('failing', Buffer.alloc(1_000));
  await cluster.run('quota', 'set', 'user', 'a', '--send-bytes', '1');
  await cluster.converged();
  const client = remoting('a');
  const [failed] = await client.pull('failing');
  const fields = { group: 'failing', offset: failed!.physicalOffset, delayLevel: -1 };
  const sendBack = async () => (await client.call('CONSUMER_SEND_MSG_BACK', fields)).code;
  const { SUCCESS, SYSTEM_BUSY } = responseCode;
  expect((await Promise.all([1, 2, 3].map(sendBack))).sort()).toEqual([
    SUCCESS,
    SYSTEM_BUSY,
    SYSTEM_BUSY,
  ]);
  await cluster.admin.quotas.delete('user', 'a');
  // The follower applies quotas to sends itself.
  await cluster.converged();
  expect(await sendBack()).toBe(SUCCESS);
  expect((await cluster.admin.topics.inspect('%DLQ%failing')).summary.messages).toBe(2);
});

test('a user at its shares of delayed messages and topics can still store dead letters', async () => {
  const client = remoting('a');
  await client.send('delayed', 'now');
  const [failed] = await client.pull('delayed');
  const delay = (sender = client) => sender.send('delayed', 'x', { DELAY: '18' });
  for (let i = 0; i < 30; i++) await delay();
  await expect(delay()).rejects.toThrow('user a has 30 pending delayed messages');
  await delay(remoting('b'));
  const createTopics = async () => {
    for (let i = 0; i < 32; i++) await client.send(`made-${i}`, 'x');
  };
  await expect(createTopics()).rejects.toThrow(/user a has \d+ topics/);
  await remoting('b').send('made-by-b', 'x');
  for (const table of ['delayed_messages', 'topics'])
    expect(await limitedUsers(table)).toEqual(['a']);

  const fields = { group: 'delayed', offset: failed!.physicalOffset };
  const sendBack = (delayLevel: number) =>
    client.call('CONSUMER_SEND_MSG_BACK', { ...fields, delayLevel });
  expect((await sendBack(1)).remark).toContain('pending delayed messages');
  expect((await sendBack(-1)).code).toBe(responseCode.SUCCESS);
});

test("neither one user's requests nor silent connections block the console", async () => {
  const single = await startCluster({ secure: true, users });
  await single.createTopic('quiet');
  const url = await startTestConsole(single, { maxRequests: 16, maxConnections: 20 });
  const api = (user: string, route: string, body?: object) => {
    const authorization = `Basic ${btoa(`${user}:${credentialsOf(user).secretKey}`)}`;
    return call(`${url}/api/v1`, route, { headers: { authorization }, ...(body && { body }) });
  };
  await api('a', 'GET /session');
  const receives = Array.from({ length: 16 }, () =>
    api('a', 'POST /groups/quiet/receive', { topic: 'quiet', waitMs: 20_000 }),
  );
  expect((await Promise.race(receives)).text).toContain('user a has 15 requests');

  let closed = 0;
  for (let i = 0; i < 20; i++) {
    const socket = connect(Number(new URL(url).port), '127.0.0.1');
    onCleanup(() => void socket.destroy());
    await once(socket.on('close', () => closed++).resume(), 'connect');
  }
  await waitFor(() => closed >= 15, 'idle connections are closed');
  expect((await call(url, 'GET /healthz')).status).toBe(200);
  for (const user of ['b', 'admin']) expect((await api(user, 'GET /topics')).status).toBe(200);

  const sender = single.remoting();
  for (let i = 0; i < 15; i++) await sender.send('quiet', `${i}`);
  expect((await Promise.all(receives)).filter(({ status }) => status === 200)).toHaveLength(15);
});
