/* The console's routes for skips, early retries, quotas of consumer groups and canary lanes. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries } from '@raftmq/client';
import { call, startTestConsole } from '../../harness/console-client.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { subscribeOnce } from '../../harness/past-member.js';

const HOUR_MS = 3_600_000;
const NAMES = ['ordered', 'failing', 'billing'];

let cluster: Cluster;
let url: string;

function api(user: string, route: string, body?: object) {
  const login = Buffer.from(`${user}:${credentialsOf(user).secretKey}`).toString('base64');
  const headers = { authorization: `Basic ${login}` };
  return call(`${url}/api/v1`, route, { headers, ...(body && { body }) });
}

const json = async (route: string, body?: object) => (await api('owner', route, body)).json;

async function expectRefused(users: string[], route: string, body?: object): Promise<void> {
  for (const user of users)
    expect([user, (await api(user, route, body)).outcome]).toEqual([user, '403 FORBIDDEN']);
}

async function expectAudited(action: string, resource: string): Promise<void> {
  const { events } = (await api('admin', 'GET /access/audit?kind=change&user=owner')).json;
  expect(events).toContainEqual(expect.objectContaining({ action, resource, result: 'success' }));
}

async function send(topic: string, count: number, properties = {}): Promise<string[]> {
  const ids: string[] = [];
  for (let i = 0; i < count; i++) {
    const body = { body: `body-${i}`, properties };
    ids.push((await api('admin', `POST /topics/${topic}/messages`, body)).json.messageId);
  }
  return ids;
}

beforeAll(async () => {
  const owned = { topics: NAMES, groups: [...NAMES, 'canary'] };
  cluster = await startCluster({
    secure: true,
    users: [
      { name: 'owner', acl: roleEntries('owner', owned) },
      { name: 'half', acl: roleEntries('owner', { topics: ['billing'], groups: ['canary'] }) },
      {
        name: 'updater',
        acl: roleEntries('owner', owned).map((one) => ({ ...one, actions: ['Update'] })),
      },
      { name: 'viewer', acl: roleEntries('read-only') },
      { name: 'other', acl: roleEntries('owner', { topics: ['other'], groups: ['other'] }) },
    ],
  });
  url = await startTestConsole(cluster);
  const { consumerGroups } = cluster.admin;
  for (const name of NAMES) {
    await cluster.createTopic(name);
    await consumerGroups.create({ name, fifo: name === 'ordered', maxAttempts: 5 });
    const target = { kind: 'beginning' } as const;
    await consumerGroups.resetOffsets({ consumerGroup: name, topic: name, target });
  }
});

test('a skip takes the message that was shown, and a repeated one takes no other', async () => {
  const show = 'GET /groups/ordered/blocker?stalledAfterMs=1';
  const skip = 'POST /groups/ordered/skip';
  const ids = await send('ordered', 3);
  expect((await api('owner', show)).outcome).toBe('404 MESSAGE_NOT_FOUND');
  const consumer = await cluster.simpleConsumer({
    group: 'ordered',
    subscriptions: { ordered: '*' },
  });
  await consumer.receive(1, HOUR_MS);
  const { head, message } = await waitFor(async () => {
    const response = await api('owner', show);
    return response.status === 200 && response.json;
  }, 'the first message blocks the queue');
  const { waitingMs: _, behind, mayBeInBatch, ...place } = head;
  expect([place.messageId, behind, message.body]).toEqual([ids[0], 2, 'body-0']);
  expect(mayBeInBatch).toBe(false);

  await expectRefused(['other'], show);
  await expectRefused(['other', 'viewer'], skip, place);
  expect((await api('owner', skip, { ...place, messageId: ids[1] })).status).toBe(409);
  expect(await json(skip, place)).toEqual({ skipped: true, unreachedClients: [] });
  expect(await json(skip, place)).toEqual({ skipped: false, unreachedClients: [] });
  expect((await json('GET /dead-letters/ordered')).letters).toMatchObject([
    { messageId: ids[0], reason: 'skipped by an operator' },
  ]);
  expect(await consumer.receive(1, HOUR_MS)).toMatchObject([{ messageId: ids[1] }]);
  await expectAudited('SkipMessage', 'Group:ordered');
});

test('a retry ends at its time limit, and the next request continues', async () => {
  const retry = 'POST /groups/failing/retry';
  await send('failing', 3);
  const consumer = await cluster.simpleConsumer({
    group: 'failing',
    subscriptions: { failing: '*' },
  });
  for (const message of await consumer.receive(3, HOUR_MS))
    await consumer.changeInvisible(message, HOUR_MS);
  await expectRefused(['other', 'viewer'], retry, {});
  const first = await json(retry, { perSecond: 1, maxDurationMs: 500 });
  expect([first.complete, first.count <= 1]).toEqual([false, true]);
  expect(await json(retry, {})).toEqual({ count: 3 - first.count, complete: true });
  expect(await consumer.receive(3, HOUR_MS)).toHaveLength(3);
  await expectAudited('RetryNow', 'Group:failing');
});

test('a lane is opened, compared, changed and closed', async () => {
  const open = 'PUT /lanes/canary';
  const close = 'POST /lanes/canary/close';
  const rule = { group: 'billing', where: "env = 'canary'", unordered: true };
  await expectRefused(['other', 'viewer', 'half'], open, rule);
  expect((await api('owner', open, { ...rule, percent: 5 })).status).toBe(400);
  expect((await api('owner', `${open}?dryRun`, { ...rule, group: 'ordered' })).status).toBe(409);
  expect((await api('owner', open, { ...rule, unordered: false })).status).toBe(409);
  expect(await json(`${open}?dryRun`, rule)).toEqual({ warnings: [] });
  expect((await api('owner', 'GET /lanes/canary')).status).toBe(404);

  await subscribeOnce(cluster, 'billing', 'billing');
  await json(open, rule);
  await send('billing', 2, { env: 'canary' });
  await send('billing', 3);
  await json(open, { group: 'billing', percent: 50 });
  const compared = {
    lane: { name: 'canary', group: 'billing', where: null, percent: 50, state: 'open' },
    group: { name: 'billing', lag: 3 },
    canary: { name: 'canary', lag: 2, diagnosis: { code: 'lane-without-members' } },
  };
  expect(await json('GET /lanes/canary')).toMatchObject(compared);
  expect((await api('other', 'GET /lanes/canary')).status).toBe(404);
  await expectRefused(['half'], 'GET /lanes/canary');

  await expectRefused(['other', 'viewer', 'half'], close, {});
  expect(await json(`${close}?dryRun`, {})).toMatchObject(compared);
  // The last member read another topic, so the filter of the group is not known.
  await subscribeOnce(cluster, 'billing', 'failing');
  expect(await json(close, {})).toMatchObject({ state: 'closing', problem: expect.any(String) });
  let consumed = 0;
  await cluster.pushConsumer({
    group: 'billing',
    subscriptions: { billing: '*' },
    listener: () => void consumed++,
  });
  await waitFor(async () => (await json(close, {})).state === 'closed', 'the lane is closed');
  await waitFor(() => consumed === 5, 'the group has all messages');
  await expectAudited('PutLane', 'Group:billing');
  await expectAudited('CloseLane', 'Group:canary');
});

test('the quota of a consumer group has only the consume rates', async () => {
  const set = 'PATCH /access/quotas/group/billing';
  const limits = { consumeMessagesPerSecond: 10 };
  await expectRefused(['other', 'viewer'], set, limits);
  expect((await api('admin', set, { connections: 1 })).status).toBe(400);
  await api('admin', set, limits);
  const { quotas } = (await api('admin', 'GET /access/quotas')).json;
  expect(quotas).toEqual([{ kind: 'group', name: 'billing', limits }]);
});

test('only a user who may see both groups learns how a canary differs', async () => {
  await cluster.admin.lanes.open({ name: 'canary', group: 'billing', percent: 5, unordered: true });
  await cluster.simpleConsumer({ group: 'canary', subscriptions: { billing: 'paid' } });
  const shownTo = async (user: string): Promise<string[]> => {
    const { lanes, consumerGroups } = cluster.as(user);
    const all = [lanes.list(), consumerGroups.inspect('canary'), consumerGroups.summarize()];
    return (await Promise.all(all)).map((one) => JSON.stringify(one));
  };
  await waitFor(async () => (await shownTo('owner')).every((one) => one.includes('the lane has')));
  for (const text of await shownTo('half')) {
    expect(text).toContain('permission to get or list consumer group billing');
    expect(text).not.toContain('the lane has');
  }
});

test('a user who may update but not get the groups is refused before a lane changes', async () => {
  const lane = { name: 'canary', group: 'billing', percent: 5 };
  await cluster.admin.lanes.open({ ...lane, unordered: true });
  const { lanes } = cluster.as('updater');
  await expect(lanes.open({ ...lane, percent: 99 })).rejects.toThrow('needs Get');
  await expect(lanes.close('canary')).rejects.toThrow('needs Get');
  expect((await cluster.admin.lanes.list()).lanes).toMatchObject([{ ...lane, state: 'open' }]);
});
