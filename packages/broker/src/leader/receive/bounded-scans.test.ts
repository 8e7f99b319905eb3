import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { filterType, parseMessageFilter, retryTopic, storedBody } from '@raftmq/protocol';
import { type RetryAccess } from '../../messaging.js';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

let fixture: ServiceFixture;

beforeEach(async () => {
  fixture = await ServiceFixture.start();
});

afterEach(() => {
  fixture.service.stop();
  jest.restoreAllMocks();
});

async function create(type: 'NORMAL' | 'LITE', group: object = {}): Promise<void> {
  const { metadata } = fixture.service;
  await metadata.putTopic({ name: 'T', type, queues: 1, permission: 6 });
  await metadata.createGroup('g');
  await metadata.putGroup({ ...metadata.group('g')!, ...group });
}

test.each(['receive', 'pull'])(
  'a %s with a costly filter scans over several turns',
  async (kind) => {
    await create('NORMAL');
    for (let i = 0; i < 20; i++) {
      const userProperties = ['p', `${'a'.repeat(8_000)}${i === 19 ? 'x0' : ''}`];
      await fixture.publish(testMessage(`m${i}`, { userProperties }));
    }
    const expression = Array.from({ length: 100 }, (_, i) => `p CONTAINS 'x${i}'`).join(' OR ');
    const filter = parseMessageFilter(filterType.SQL, expression);
    const matches = jest.spyOn(filter.sql!, 'matches');
    const { signal } = new AbortController();
    const request = { group: 'g', topic: 'T', queueId: 0, batchSize: 1, pollingMs: 5_000 };
    const found =
      kind === 'receive'
        ? fixture.receive({ ...request, filter }).then(([one]) => one?.body)
        : fixture.service.consumers
            .pull({ ...request, filter, signal, offset: 0 })
            .then(({ records }) => storedBody(records[0]!).toString());
    await settle();
    expect(matches.mock.calls.length).toBeLessThan(5);
    await fixture.clock.advance(1_000);
    expect(await found).toBe('m19');
  },
);

test('lite topics that wait for acknowledgments are scanned in parts, once for each wake-up', async () => {
  const length = 5_000;
  await create('LITE', { liteWildcard: true });
  const all = Array.from({ length }, (_, i) => testMessage(`m${i}`, { liteTopic: `l${i}` }));
  await fixture.service.sends.send('T', all);
  const handles = new Map<string, string>();
  while (handles.size < length)
    for (const { body, handle } of await fixture.receive({ batchSize: 256 }))
      handles.set(body, handle);

  const { lite } = fixture.state.tables;
  const byId = lite.byId.bind(lite);
  const scanned = new Set<string>();
  lite.byId = (...args) => (scanned.add(byId(...args)!.name), byId(...args));
  const poll = fixture.receive({ pollingMs: 5_000 });
  await settle();
  expect(scanned.size).toBeLessThan(length / 2);

  // This lite topic becomes deliverable after the scan has passed it.
  const [liteTopic = ''] = scanned;
  await fixture.publish(testMessage('next', { liteTopic }));
  await fixture.ack('g', handles.get(liteTopic.replace('l', 'm'))!);
  await fixture.clock.advance(200);
  expect(await poll).toMatchObject([{ body: 'next' }]);

  const idle = fixture.receive({ pollingMs: 1_000 });
  await fixture.clock.advance(200);
  scanned.clear();
  await fixture.clock.advance(900);
  expect([await idle, scanned.size]).toEqual([[], 0]);
});

/** A group with one retry, which its member may not read until `grant` is called. */
async function withDeniedRetry(fifo: boolean) {
  await create('NORMAL', { fifo });
  const { service, node, clock } = fixture;
  const topic = retryTopic('g');
  await service.metadata.putTopic({ name: topic, type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.publish(testMessage('denied'), topic);
  let isGranted = false;
  const retryAccess: RetryAccess = {
    originOf: (record) => storedBody(record).toString(),
    mayRead: (origin) => isGranted || origin !== 'denied',
    require: (origin) => {
      if (!retryAccess.mayRead(origin)) throw new MqError('UNAUTHORIZED');
    },
    permit: (leased) =>
      leased.filter(({ record, receiptHandle }) => {
        if (retryAccess.mayRead(retryAccess.originOf(record))) return true;
        void service.receipts.changeInvisible(
          'g',
          topic,
          { messageId: '', receiptHandle },
          0,
          true,
        );
        return false;
      }),
  };
  const receive = async () => {
    const messages = await fixture.receive({ retryAccess });
    await fixture.ack('g', ...messages.map(({ handle }) => handle));
    await clock.advance(1_000);
    return messages;
  };
  const expectNoWrites = async () => {
    await receive();
    const { lastIndex } = node.log;
    for (let i = 0; i < 3; i++) expect(await receive()).toEqual([]);
    expect(node.log.lastIndex).toBe(lastIndex);
  };
  return { topic, retryAccess, receive, expectNoWrites, grant: () => (isGranted = true) };
}

test.each([false, true])('a denied retry is leased only once (FIFO: %s)', async (fifo) => {
  const { topic, receive, expectNoWrites, grant } = await withDeniedRetry(fifo);
  await expectNoWrites();
  if (!fifo) {
    await fixture.publish(testMessage('allowed'), topic);
    expect(await receive()).toMatchObject([{ body: 'allowed' }]);
    await expectNoWrites();
  }
  grant();
  expect(await receive()).toMatchObject([{ body: 'denied', attempt: 1 }]);
});

test('a denied retry does not hide the lost response of a repeated receive', async () => {
  const { topic, retryAccess } = await withDeniedRetry(false);
  await fixture.publish(testMessage('allowed'), topic);
  for (let i = 0; i < 2; i++) {
    const messages = await fixture.receive({ retryAccess, attemptId: 'lost' });
    expect(messages).toMatchObject([{ body: 'allowed', attempt: 1 }]);
    await fixture.clock.advance(1_000);
  }
});

test('a denied retry no longer blocks a FIFO group after it is deleted', async () => {
  const { topic, receive } = await withDeniedRetry(true);
  await receive();
  await fixture.service.retention.purge(topic, Infinity, false);
  await fixture.publish(testMessage('allowed'), topic);
  expect(await receive()).toMatchObject([{ body: 'allowed' }]);
});

test('a receive that names the retry topic is refused without another lease', async () => {
  const { topic, retryAccess, grant } = await withDeniedRetry(false);
  const receive = () => fixture.receive({ topic, retryAccess, invisibleMs: 10_000 });
  await receive();
  await fixture.clock.advance(11_000);
  await expect(receive()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  expect(fixture.service.probe.messagesDelivered).toBe(1);
  grant();
  expect(await receive()).toMatchObject([{ body: 'denied' }]);
});
