/*
 * A floating address that never moves, and the resets of a killed broker. `test/soak/client-events`
 * has keepalived and real networks.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { parseHostPort } from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { encodeFrame } from '@raftmq/rpc';
import {
  autoClose,
  onCleanup,
  reservePorts,
  startCluster,
  type Cluster,
} from '../../harness/index.js';
import { pullFields, TestRemotingClient } from '../../harness/remoting-client.js';

/** Every machine holds this address. The broker's own address is another one of the loopback network. */
const FLOATING = '127.0.0.1';

async function startBroker(): Promise<[Cluster, port: number]> {
  const { grpc: remotingPort } = autoClose(await reservePorts());
  const settings = { remotingPort, vipChannel: false };
  return [await startCluster({ processes: true, settings }), remotingPort];
}

test('a killed broker resets its remoting connections', async () => {
  const [cluster, port] = await startBroker();
  // The broker sets the option shortly after it has begun to listen.
  await cluster.eventually('a closed connection is reset', async () => {
    const probe = connect(port, FLOATING).resume();
    probe.write('neither HTTP/2 nor TLS');
    return (await once(probe, 'close').catch(() => [true]))[0] === true;
  });
  const client = autoClose(new TestRemotingClient(`${FLOATING}:${port}`));
  await client.ok('GET_BROKER_CONFIG');
  const failed = once(client.socket, 'error');
  await cluster.node().kill();
  expect(await failed).toMatchObject([{ code: 'ECONNRESET' }]);
});

test('a stopping broker still delivers the responses that a slow client has not read', async () => {
  const [cluster, port] = await startBroker();
  await cluster.createTopic('large');
  const body = Buffer.alloc(3 << 20, 'x');
  await cluster.remoting().send('large', body);
  const socket = connect(port, FLOATING).pause();
  onCleanup(() => void socket.destroy());
  const pairs = Object.entries({ ...pullFields('large'), sysFlag: 4 }).map(
    ([name, value]) => [name, String(value)] as const,
  );
  socket.write(encodeFrame({ code: requestCode.PULL_MESSAGE, fields: Object.fromEntries(pairs) }));
  await once(socket, 'readable');
  const stopped = cluster.node().stop();
  // Longer than the time that a stopping broker gives other connections.
  await pause(2_000);
  let sizeBytes = 0;
  for await (const chunk of socket) sizeBytes += (chunk as Buffer).length;
  expect(sizeBytes).toBeGreaterThan(body.length);
  await stopped;
});

test('routes name the address as the master, and a consumer that uses both addresses shares no ID', async () => {
  const settings = {
    host: '0.0.0.0',
    floatingAddress: FLOATING,
    advertisedHost: '127.0.0.2',
    allowAnonymous: true,
  };
  const cluster = await startCluster({ nameserver: true, clusterSecret: true, settings });
  await cluster.createTopic('orders');
  const { port } = parseHostPort(cluster.node().grpc);
  const addresses = { 0: `${FLOATING}:${port}`, 1: `127.0.0.2:${port}` };
  await cluster.eventually('the route has both addresses', async () => {
    const route = await cluster
      .remoting(cluster.nameserver)
      .json('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' });
    return JSON.stringify(route).includes(JSON.stringify(addresses));
  });
  expect(await cluster.run('raft', 'status')).toContain(`leader (holds ${FLOATING})`);

  // A gRPC client gets the address only if it was configured with it.
  for (const host of [FLOATING, '127.0.0.2']) {
    const endpoints = { addresses: [{ host, port }] };
    const route = cluster.grpc().open('QueryRoute', { topic: { name: 'orders' }, endpoints });
    await route.first;
    expect(route.responses[0]).toMatchObject({
      messageQueues: [{ broker: { endpoints: { addresses: [{ host, port }] } } }],
    });
  }

  const consumer = {
    groupName: 'billing',
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    subscriptionDataSet: [],
  };
  const heartbeat = async (clients: readonly TestRemotingClient[]): Promise<string> => {
    for (const client of [...clients, ...clients])
      await client
        .ok('HEART_BEAT', {}, { clientID: 'one', consumerDataSet: [consumer] })
        .then(() => pause(5));
    return (await cluster.admin.consumerGroups.inspect('billing')).summary.diagnosis.code;
  };
  const open = (): TestRemotingClient[] =>
    Object.values(addresses).map((address) => autoClose(new TestRemotingClient(address)));
  const first = open();
  expect(await heartbeat(first)).not.toBe('shared-client-id');
  expect(await heartbeat([...first, ...open()])).toBe('shared-client-id');
});
