/* What users and operators learn when a remoting client is set up wrongly. */
import { beforeAll, expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { RemotingLink, signedRequest } from '@raftmq/rpc';
import { credentialsOf, onCleanup, startCluster, type Cluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ secure: true, nameserver: true, users: [{ name: 'shop' }] });
  await cluster.createTopic('orders');
});

test('the refusal of a misspelled topic does not just advise a grant', async () => {
  const client = cluster.remoting(cluster.node(), credentialsOf('shop'));
  for (const topic of ['orders', 'ordres'])
    await expect(client.send(topic, 'body')).rejects.toThrow('no permission');
  const template = client.ok('GET_ROUTEINFO_BY_TOPIC', { topic: 'TBW102' });
  await expect(template).rejects.toThrow('no permission');
  const { refusals } = await cluster.admin.audit.refusals();
  expect(Object.fromEntries(refusals.map((one) => [one.resource, one.remedy]))).toEqual({
    'Topic:orders': expect.stringMatching(/^raftmq acl grant shop/),
    'Topic:ordres': expect.stringMatching(/^the topic does not exist.*raftmq acl grant shop/),
    'Topic:TBW102': expect.stringMatching(/^check the topic names/),
  });
});

test('doctor names a client that takes a broker for a NameServer', async () => {
  const client = cluster.remoting();
  for (let i = 0; i < 5; i++) await client.call('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' });
  const { findings } = await cluster.admin.cluster.diagnose();
  expect(findings).toMatchObject([{ code: 'wrong-port', parameters: { host: '127.0.0.1' } }]);
});

test.each([50, 51, 52, 53, 54])(
  'the ACL request %i of 4.9 names a raftmq command',
  async (code) => {
    const link = new RemotingLink(cluster.node().grpc, { idleMs: 60_000 });
    onCleanup(() => link.socket.destroy());
    const { remark } = await link.invoke(signedRequest({ code }, credentialsOf('admin')), 60_000);
    expect(remark).toMatch(/not supported\. RaftMQ .*"raftmq (user|acl) /);
  },
);

test('the topic that is named after the broker can be read before its first send', async () => {
  const topic = 'broker-a';
  const route = await cluster
    .remoting(cluster.nameserver)
    .json('GET_ROUTEINFO_BY_TOPIC', { topic });
  expect(route).toMatchObject({ queueDatas: [{ brokerName: topic, readQueueNums: 1 }] });
  const { code, remark } = await cluster.remoting().call('PULL_MESSAGE', pullFields(topic));
  expect({ code, remark }).toMatchObject({ code: responseCode.PULL_NOT_FOUND });
});
