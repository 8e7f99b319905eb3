/* Turning access control on in a running broker group, and a replica that loses its group. */

import { afterEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries } from '@raftmq/client';
import { HEALTH_SERVICE } from '@raftmq/rpc';
import { ADMIN, GrpcCaller, sendRequest } from '../../harness/grpc-caller.js';
import { LocalGroup } from '../local-group.js';
import { sendFields, TestRemotingClient } from '../../harness/remoting-client.js';
import { credentialsOf, SecuredCluster } from '../secured.js';

const users = [{ name: 'app', acl: roleEntries('producer', { topics: ['t'] }) }];
const BODY = Buffer.from('body');
const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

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

async function start(accessControl: string): Promise<SecuredCluster> {
  const flags = { accessControl, autoCreateTopic: 'true' };
  const cluster = await SecuredCluster.start({ replicas: 3, flags, users });
  closers.push(() => cluster.close());
  return cluster;
}

test('no send with credentials fails during rolling restarts from off to audit to enforce', async () => {
  const cluster = await start('off');
  const { group } = cluster;
  expect(await sendCodes(group.endpointOf(0), 'ghost')).toBe('20000 0');
  for (const accessControl of ['audit', 'enforce']) {
    for (const id of LocalGroup.ids) {
      await group.stop(id);
      await group.start(id, { accessControl });
      // The restarted replica has not heard from a leader yet.
      const sent = await Promise.all(cluster.addresses.map((address) => sendCodes(address, 'app')));
      expect(sent).toEqual(['20000 0', '20000 0', '20000 0']);
      await waitFor(() => group.broker(id).isReady, 'the replica is ready');
      const anonymous = await sendCodes(group.endpointOf(id), null);
      expect(anonymous).toBe(accessControl === 'audit' ? '20000 0' : '40100 16');
    }
  }
}, 120_000);

test('a replica without its group is not ready, refuses with a retryable status, and is never open', async () => {
  const { group } = await start('enforce');
  const id = await group.follower();
  const [address, others] = [group.endpointOf(id), LocalGroup.ids.filter((other) => other !== id)];
  const isReadable = async (): Promise<boolean> => {
    const client = new TestRemotingClient(address, credentialsOf('admin'));
    const { code } = await client.call('GET_BROKER_CONFIG').finally(() => client.socket.destroy());
    expect([0, 14]).toContain(code);
    return code === 0;
  };
  const readiness = async (): Promise<string> =>
    (await fetch(`http://127.0.0.1:${group.broker(id).metricsPort}/readyz`)).text();
  await Promise.all(others.map((other) => group.stop(other)));
  await waitFor(
    async () => (await readiness()).includes('users-unknown'),
    'the users are outdated',
  );
  expect(await isReadable()).toBe(false);
  for (const [user, outcome] of [
    ['admin', /^responded/],
    ['ghost', /^UNAUTHENTICATED/],
  ] as const) {
    const operator = new GrpcCaller(address, credentialsOf(user));
    closers.push(() => operator.close());
    expect(await operator.outcome('GetHealth', {}, ADMIN)).toMatch(outcome);
  }

  await group.stop(id);
  await group.start(id, { forwardHoldMs: '100' });
  expect(await sendCodes(address, 'app')).toBe('50002 14');
  expect(await sendCodes(address, null)).toBe('40100 16');
  expect(await isReadable()).toBe(false);
  const checker = new GrpcCaller(address, null);
  closers.push(() => checker.close());
  expect(await checker.outcome('Check', {}, HEALTH_SERVICE)).toBe('responded');

  await Promise.all(others.map((other) => group.start(other)));
  await waitFor(isReadable, 'the replica knows the users again');
}, 120_000);
