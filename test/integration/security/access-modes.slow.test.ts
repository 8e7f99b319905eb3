/* Turning access control on in a running broker group, and a replica that loses its group. */

import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries } from '@raftmq/client';
import { HEALTH_SERVICE } from '@raftmq/rpc';
import { ADMIN, GrpcCaller, sendRequest } from '../../harness/grpc-caller.js';
import {
  autoClose,
  credentialsOf,
  startCluster,
  type Cluster,
  type Settings,
} from '../../harness/index.js';
import { sendFields, TestRemotingClient } from '../../harness/remoting-client.js';

const users = [{ name: 'app', acl: roleEntries('producer', { topics: ['t'] }) }];
const BODY = Buffer.from('body');

/** Sends once with each protocol, on new connections and without retries. */
async function sendCodes(address: string, user: string | null): Promise<string> {
  const credentials = user === null ? null : credentialsOf(user);
  const grpc = new GrpcCaller(address, credentials);
  const remoting = new TestRemotingClient(address, credentials ?? undefined);
  const [outcome, { code }] = await Promise.all([
    grpc.outcome('SendMessage', sendRequest('t')),
    remoting.call('SEND_MESSAGE_V2', sendFields('t'), BODY),
  ]).finally(() => (grpc.close(), remoting.socket.destroy()));
  return `${outcome.split(':')[0]} ${code}`;
}

function start(settings: Settings): Promise<Cluster> {
  return startCluster({
    secure: true,
    replicas: 3,
    users,
    settings: { autoCreateTopic: true, ...settings },
  });
}

test('no send with credentials fails during rolling restarts from off to audit to enforce', async () => {
  const cluster = await start({ accessControl: 'off' });
  expect(await sendCodes(cluster.node(0).grpc, 'ghost')).toBe('20000 0');
  for (const accessControl of ['audit', 'enforce']) {
    for (const node of cluster.brokers()) {
      await node.stop();
      await node.start({ accessControl });
      // The restarted replica has not heard from a leader yet.
      const sent = await Promise.all(cluster.brokers().map(({ grpc }) => sendCodes(grpc, 'app')));
      expect(sent).toEqual(['20000 0', '20000 0', '20000 0']);
      await waitFor(() => node.broker.isReady, 'the replica is ready');
      const anonymous = await sendCodes(node.grpc, null);
      expect(anonymous).toBe(accessControl === 'audit' ? '20000 0' : '40100 16');
    }
  }
});

test('a replica without its group is not ready, refuses with a retryable status, and is never open', async () => {
  // The users are outdated after five election timeouts.
  const cluster = await start({ electionTimeoutMs: '1s' });
  const node = await cluster.follower();
  const address = node.grpc;
  const others = cluster.brokers().filter((other) => other !== node);
  const isReadable = async (): Promise<boolean> => {
    const client = cluster.remoting(node);
    const { code } = await client.call('GET_BROKER_CONFIG').finally(() => client.socket.destroy());
    expect([0, 14]).toContain(code);
    return code === 0;
  };
  await Promise.all(others.map((other) => other.stop()));
  await waitFor(
    async () => (await node.get('/readyz')).body.includes('users-unknown'),
    'the users are outdated',
  );
  expect(await isReadable()).toBe(false);
  for (const [user, outcome] of [
    ['admin', /^responded/],
    ['ghost', /^UNAUTHENTICATED/],
  ] as const) {
    const operator = autoClose(new GrpcCaller(address, credentialsOf(user)));
    expect(await operator.outcome('GetHealth', {}, ADMIN)).toMatch(outcome);
  }

  await node.stop();
  await node.start({ forwardHoldMs: '100' });
  expect(await sendCodes(address, 'app')).toBe('50002 14');
  expect(await sendCodes(address, null)).toBe('40100 16');
  expect(await isReadable()).toBe(false);
  const checker = autoClose(new GrpcCaller(address, null));
  expect(await checker.outcome('Check', {}, HEALTH_SERVICE)).toBe('responded');

  await Promise.all(others.map((other) => other.start()));
  await waitFor(isReadable, 'the replica knows the users again');
});
