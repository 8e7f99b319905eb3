import { connect } from 'node:net';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { encodeFrame } from '@raftmq/rpc';
import { credentialsOf, onCleanup, startCluster, type Cluster } from '../../harness/index.js';

let cluster: Cluster;
let topics = 0;

beforeAll(async () => {
  const users = ['a', 'b'].map((name) => ({
    name,
    acl: [{ resource: '*', actions: ['All' as const] }],
  }));
  cluster = await startCluster({ secure: true, nameserver: { stopTimeoutMs: 0 }, users });
});

async function holders(table: string): Promise<unknown[]> {
  // This makes the broker register now.
  await cluster.createTopic(`topic-${topics++}`);
  const { findings } = await cluster.admin.cluster.diagnose();
  return findings
    .filter(
      ({ code, parameters }) => code === 'namesrv-share-reached' && parameters['table'] === table,
    )
    .map(({ parameters }) => parameters['holder']);
}

test('one user cannot fill the key-value configuration', async () => {
  const as = (user: string) => cluster.remoting(cluster.nameserver, credentialsOf(user));
  const put = (user: string, key: number) =>
    as(user).ok('PUT_KV_CONFIG', { namespace: user, key, value: 'v'.repeat(195_000) });
  for (let key = 0; key < 19; key++) await put('a', key);
  await expect(put('a', 19)).rejects.toThrow('share exceeded: user a');
  expect(await holders('kv_config')).toEqual(['a']);
  for (const user of ['a', 'b', 'admin']) await put(user, 0);
  for (const key of [0, 1, 2]) await as('admin').ok('DELETE_KV_CONFIG', { namespace: 'a', key });
  expect(await holders('kv_config')).toEqual([]);
});

test('one address cannot fill the memory for unfinished requests', async () => {
  const start = encodeFrame({ code: 105, body: Buffer.alloc(255 * 1024) }).subarray(0, 70_000);
  const sockets = Array.from({ length: 66 }, () =>
    connect(cluster.nameserver.ports.grpc, '127.0.0.1'),
  );
  const close = onCleanup(() => sockets.forEach((socket) => socket.destroy()));
  for (const socket of sockets) socket.on('error', () => undefined).write(start);
  await waitFor(() => sockets.some(({ closed }) => closed), 'a connection is closed');
  const buffered = () => cluster.metricSum(/remoting_buffered_bytes/, [cluster.nameserver]);
  expect(await buffered()).toBeLessThanOrEqual(12 * 2 ** 20);
  expect(await holders('request_bytes')).toEqual(['127.0.0.1']);
  await close();
  await waitFor(async () => (await buffered()) === 0, 'the memory is released');
  await cluster
    .remoting(cluster.nameserver)
    .ok('GET_BROKER_CLUSTER_INFO', {}, Buffer.alloc(255 * 1024));
});
