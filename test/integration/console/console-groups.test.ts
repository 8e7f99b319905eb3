/* The console's routes for topics, consumer groups and clients. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { call, startTestConsole } from '../../harness/console-client.js';
import { startCluster, type Cluster, onCleanup } from '../../harness/index.js';

let cluster: Cluster;
let url: string;

const api = (route: string, body?: object) => call(`${url}/api/v1`, route, body && { body });
const json = async (route: string, body?: object) => (await api(route, body)).json;

beforeAll(async () => {
  cluster = await startCluster();
  url = await startTestConsole(cluster);
});

/** A topic with messages, and a consumer group of the same name at its beginning. */
async function fill(name: string, count: number): Promise<void> {
  await api('POST /topics', { name, queues: 1 });
  await api('POST /groups', { name });
  for (let i = 0; i < count; i++) await api(`POST /topics/${name}/messages`, { body: 'x' });
  await api(`POST /groups/${name}/reset`, { topic: name, to: 'beginning' });
}

test('a change is in the next list, although lists are cached', async () => {
  expect(await json('GET /topics?filter=new')).toEqual({ topics: [], total: 0, missing: [] });
  await api('POST /topics', { name: 'new', type: 'FIFO' });
  await api('PATCH /topics/new', { queues: 2 });
  const topics = [{ name: 'new', type: 'FIFO', queues: 2, permission: 6 }];
  expect(await json('GET /topics?filter=new')).toMatchObject({ topics });
  await api('POST /groups', { name: 'new', maxAttempts: 3 });
  expect((await json('GET /groups?filter=new')).groups).toMatchObject([{ paused: false }]);
  await api('PATCH /groups/new', { consumeEnabled: false });
  expect((await json('GET /groups?filter=new&unhealthy')).groups).toMatchObject([
    { maxAttempts: 3, diagnosis: { code: 'paused' } },
  ]);
});

test('lists are sorted and paged', async () => {
  for (const count of [1, 3, 2]) await fill(`page-${count}`, count);
  const { groups, total } = await json('GET /groups?filter=page&sort=lag&offset=1&limit=1');
  expect([groups, total]).toMatchObject([[{ name: 'page-2', lag: 2 }], 3]);
  expect(
    (await json('GET /topics?filter=page&sort=messages&descending=false')).topics,
  ).toMatchObject([{ messages: 1 }, { messages: 2 }, { messages: 3 }]);
  expect((await json('GET /groups?topic=page-3')).groups).toMatchObject([{ name: 'page-3' }]);
});

test('a preview counts the messages, and changes nothing', async () => {
  await fill('dry', 3);
  const toEnd = { topic: 'dry', to: 'end' };
  expect(await json('POST /groups/dry/reset?dryRun', toEnd)).toMatchObject({
    skipped: 3,
    redelivered: 0,
  });
  expect(await json('POST /topics/dry/purge?dryRun', {})).toEqual({ messages: 3, missing: [] });
  expect(await json('DELETE /topics/dry?dryRun')).toMatchObject({ topic: { messages: 3 } });
  expect(await json('DELETE /groups/dry?dryRun')).toMatchObject({ group: { lag: 3 } });
  const limits = { retentionMs: 1, retentionBytes: 1 };
  const { tooOld, excessBytes, topic } = await json('PUT /topics/dry/retention?dryRun', limits);
  expect([tooOld, excessBytes]).toEqual([3, topic.sizeBytes - 1]);
  expect((await json('GET /groups/dry')).summary.lag).toBe(3);
  expect((await json('GET /topics/dry')).retention).toEqual({ retentionMs: 0, retentionBytes: 0 });

  await api('POST /groups/dry/reset', toEnd);
  const back = { topic: 'dry', to: 'offset', offset: 1, queueId: 0 };
  expect(await json('POST /groups/dry/reset', back)).toMatchObject({ skipped: 0, redelivered: 2 });
  await api('POST /topics/dry/purge', {});
  expect((await json('GET /groups/dry')).summary).toMatchObject({ lag: 0, lagMs: 0 });
  for (const path of ['/groups/dry', '/topics/dry']) {
    await api(`DELETE ${path}`);
    expect((await api(`GET ${path}`)).status).toBe(404);
  }
});

test.each([
  ['POST /groups/g/reset', { topic: 't', to: 'timestamp' }, 400],
  ['POST /groups/g/reset', { topic: 't', to: 'end', offset: 5 }, 400],
  ['POST /groups/g/reset', { topic: 't', to: 'offset', offset: 5 }, 400],
  ['POST /topics', { name: 'a b' }, 400],
  ['POST /topics', { name: 't', permission: 3 }, 400],
  ['PATCH /topics/absent', { queues: 1 }, 404],
  ['PATCH /groups/absent', { fifo: true }, 404],
])('%s with %j fails', async (route, body, status) => {
  expect((await api(route, body)).status).toBe(status);
});

test('a member is listed, returns its stack, and keeps its group from being deleted', async () => {
  await fill('busy', 1);
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => (finish = resolve));
  await cluster.pushConsumer({
    group: 'busy',
    subscriptions: { busy: '*' },
    listener: () => finished,
  });
  onCleanup(finish);
  const { blocker } = await waitFor(async () => {
    const { diagnosis } = (await json('GET /groups/busy?stalledAfterMs=1')).summary;
    return diagnosis.code === 'stuck-consumer' && diagnosis;
  }, 'the consumer holds the message');
  const { clientId, messageId } = blocker;
  expect(await json('GET /clients?filter=BUSY&group=busy')).toMatchObject({
    clients: [{ clientId }],
    total: 1,
  });
  expect((await json('GET /clients?filter=no-such')).total).toBe(0);
  await waitFor(
    async () => (await json('POST /groups/busy/stack', { clientId })).stack.includes(messageId),
    'the stack names the message',
  );
  expect((await api('DELETE /groups/busy')).status).toBe(409);
});
