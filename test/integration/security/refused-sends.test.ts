import { expect, test } from '@jest/globals';
import { roleEntries } from '@raftmq/client';
import { responseCode } from '@raftmq/protocol';
import { credentialsOf, startCluster } from '../../harness/index.js';
import { signedHeaders } from '../../harness/grpc-caller.js';
import { sendFields } from '../../harness/remoting-client.js';

const MIB = 1024 * 1024;

test('a broker that refuses sends tells only authorized producers, and serves other requests', async () => {
  const users = [{ name: 'app', acl: roleEntries('producer', { topics: ['orders'] }) }];
  const cluster = await startCluster({
    secure: true,
    users,
    settings: { memoryLimitBytes: '512MiB' },
  });
  await cluster.createTopic('orders');
  // The broker runs in this process.
  const ballast = Buffer.alloc(512 * MIB, 1);
  const app = credentialsOf('app');
  const forged = { ...app, secretKey: 'dummy-wrong-password' };
  const topic = { name: 'orders' };
  const systemProperties = { messageId: '01AB', messageType: 'NORMAL' };
  const messages = [{ topic, systemProperties, body: Buffer.from('paid') }];
  const grpc = cluster.grpc(cluster.node(), app);
  const sendGrpc = (): Promise<string> => grpc.outcome('SendMessage', { messages });
  await cluster.eventually('sends are refused', async () =>
    (await sendGrpc()).includes('MiB of memory'),
  );
  const refusedBefore = await cluster.node().metric('raftmq_memory_refused_total');

  for (let i = 0; i < 3; i++) expect(await sendGrpc()).toMatch(/^TOO_MANY_REQUESTS|^42900/);
  // The same connection, as behind a proxy.
  Object.assign(grpc.headers, signedHeaders(forged));
  expect(await sendGrpc()).toMatch(/^UNAUTHORIZED|^40100/);

  const [own, unknown] = [app, forged].map((user) => cluster.remoting(cluster.node(), user));
  const request = ['SEND_MESSAGE_V2', sendFields('orders'), Buffer.from('paid')] as const;
  for (let i = 0; i < 3; i++) {
    expect((await own!.call(...request)).code).toBe(responseCode.SYSTEM_BUSY);
    expect((await unknown!.call(...request)).code).toBe(responseCode.NO_PERMISSION);
  }
  await own!.ok('UNREGISTER_CLIENT', { clientID: 'app-1', producerGroup: 'senders' });
  expect(await cluster.run('topic', 'list')).toContain('orders');
  expect(await cluster.node().metric('raftmq_memory_refused_total')).toBe(refusedBefore + 6);
  expect(ballast[0]).toBe(1);
});
