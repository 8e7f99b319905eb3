/* Brokers that disagree about a user: one of them has missed a revocation or a grant. */

import { afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { type User } from '@raftmq/auth';
import { type AdminClient } from '@raftmq/client';
import { adminApi } from '../../../packages/broker/src/api/admin/admin-service.js';
import { UserCatchUp } from '../../../packages/broker/src/cluster/metadata/user-catch-up.js';
import { UserStore } from '../../../packages/broker/src/leader/users/user-store.js';
import { ADMIN, sendRequest } from '../../harness/grpc-caller.js';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
} from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';

const ALL = [{ resource: '*', actions: ['All'] }] as const;
const BODY = Buffer.from('body');
const DIFFER = 'has not reached all brokers yet';

const REVOCATIONS: Record<string, (admin: AdminClient, name: string) => Promise<unknown>> = {
  deletion: ({ access }, name) => access.deleteUser(name),
  password: ({ access }, name) => access.updateUser(name, { password: 'dummy-other' }),
  disabling: ({ access }, name) => access.updateUser(name, { enabled: false }),
  denial: ({ access }, name) => access.revoke(name, ALL),
  async recreation({ access }, name) {
    await access.deleteUser(name);
    await access.createUser({ name, password: 'dummy-other', acl: ALL });
  },
};

afterEach(() => void jest.restoreAllMocks());

/** Makes one broker keep its present copy of a user, until the mocks are restored. */
async function freezeUser(cluster: Cluster, node: ClusterNode, name: string): Promise<void> {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- it is called with each store
  const { find } = UserStore.prototype;
  let frozen: { readonly store: UserStore; readonly user: User | null } | null = null;
  jest.spyOn(UserStore.prototype, 'find').mockImplementation(function (this: UserStore, wanted) {
    if (wanted === 'probe') frozen ??= { store: this, user: find.call(this, name) };
    return frozen?.store === this && wanted === name ? frozen.user : find.call(this, wanted);
  });
  await cluster.remoting(node, credentialsOf('probe')).call('GET_BROKER_CONFIG');
  expect(frozen).not.toBeNull();
}

describe.each<[string, ClusterOptions]>([
  ['follower', { replicas: 3 }],
  ['slave', { pair: 'ASYNC_MASTER' }],
  ['other-group', { groups: 2 }],
])('a request through a %s', (kind, options) => {
  let cluster: Cluster;
  let executor: ClusterNode;
  let forwarder: ClusterNode;

  /** The outcome of each kind of request that this forwarder does not execute itself. */
  async function outcomes(name: string): Promise<string[]> {
    const grpc = cluster.grpc(forwarder, credentialsOf(name));
    const send = (): Promise<string> => grpc.outcome('SendMessage', sendRequest('t'));
    // Two sends of one turn travel in a bundle.
    if (kind === 'other-group') return Promise.all([send(), send()]);
    const remoting = cluster.remoting(forwarder, credentialsOf(name));
    const user = { name: `${name}-again`, password: 'dummy-password' };
    const frames = [
      remoting.call('SEND_MESSAGE_V2', sendFields('t'), BODY),
      remoting.call('AUTH_CREATE_USER', { username: user.name }, user),
    ].map((call) => call.then(({ code, remark }) => `${code}: ${remark}`));
    return Promise.all([send(), send(), grpc.outcome('CreateUser', user, ADMIN), ...frames]);
  }
  const stored = async (): Promise<string> =>
    (await cluster.remoting(executor).ok('GET_MAX_OFFSET', { topic: 't', queueId: 0 })).fields[
      'offset'
    ]!;
  const allMatch = (name: string, pattern: RegExp): Promise<boolean> =>
    cluster.eventually(`all outcomes match ${pattern}`, async () => {
      for (const outcome of await outcomes(name)) expect(outcome).toMatch(pattern);
      return true;
    });
  const addUser = async (name: string, acl?: typeof ALL): Promise<void> => {
    await cluster.addUser({ name, ...(acl && { acl }) });
    await cluster.waitForLogin(name);
  };

  beforeAll(async () => {
    cluster = await startCluster({ ...options, secure: true, settings: { forwardHoldMs: 200 } });
    executor = await cluster.leader();
    forwarder = kind === 'other-group' ? cluster.node(0, 'broker-b') : await cluster.follower();
    const topic = { name: 't', type: 'NORMAL', queues: 1, permission: 6 } as const;
    await cluster.admin.topics.create(topic, { brokerGroup: 'broker-a' });
    await allMatch('admin', /^(20000|0):/);
  });

  test.each(Object.keys(REVOCATIONS))('that has missed a %s is not executed', async (name) => {
    await addUser(name, ALL);
    await freezeUser(cluster, forwarder, name);
    const before = await stored();
    await REVOCATIONS[name]!(cluster.adminAt(executor), name);
    await allMatch(name, new RegExp(`^(50002|14): .*${DIFFER}`));
    expect(await stored()).toBe(before);
    expect(await cluster.admin.access.listUsers({ filter: `${name}-again` })).toEqual([]);
    jest.restoreAllMocks();
    await allMatch(name, /^(40100|16|UNAUTHENTICATED):/);
  });

  test('may be retried until the executing broker has the user and its grant', async () => {
    await freezeUser(cluster, executor, 'new');
    await cluster.addUser({ name: 'new', acl: ALL });
    await allMatch('new', new RegExp(DIFFER));
    jest.restoreAllMocks();
    await addUser('granted');
    await freezeUser(cluster, executor, 'granted');
    await cluster.admin.access.grant('granted', ALL);
    await allMatch('granted', new RegExp(DIFFER));
    jest.restoreAllMocks();
    for (const name of ['new', 'granted']) await allMatch(name, /^(20000|0):/);
  });

  test('is executed if the brokers disagree only about other permissions', async () => {
    await addUser('changed', ALL);
    await freezeUser(cluster, forwarder, 'changed');
    await cluster.admin.access.grant('changed', [{ resource: 'Topic:other', actions: ['Pub'] }]);
    await allMatch('changed', /^(20000|0):/);
  });

  test('in audit mode is refused by a broker that enforces', async () => {
    await addUser('unpermitted');
    await forwarder.restart({ accessControl: 'audit' });
    for (const name of ['unpermitted', 'unknown'])
      await allMatch(name, /^(40100|16|UNAUTHENTICATED):/);
  });
});

test('only two changes accept outdated users', () => {
  const changes = adminApi.acceptOutdatedUsers!.filter(
    (name) => adminApi.auditOf!(name)?.recordsClients,
  );
  expect(changes.sort()).toEqual(['AcceptLoss', 'PromoteSlave']);
});

test('a loss is not accepted for a user whose revocation the replica learns only then', async () => {
  const cluster = await startCluster({ secure: true, users: [{ name: 'app', type: 'Super' }] });
  const grpc = cluster.grpc(cluster.node(), credentialsOf('app'));
  const acceptLoss = (): Promise<string> =>
    grpc.outcome('AcceptLoss', { brokerGroup: 'broker-a', entries: '7' }, ADMIN);
  expect(await acceptLoss()).toContain('the damage of broker-a changed');
  jest.spyOn(UserCatchUp.prototype, 'run').mockImplementationOnce(async () => {
    await cluster.admin.access.deleteUser('app');
  });
  expect(await acceptLoss()).toMatch(/^UNAUTHENTICATED: check signature/);
});
