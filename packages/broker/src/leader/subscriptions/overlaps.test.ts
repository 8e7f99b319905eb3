import { describe, expect, jest, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { METADATA } from '@raftmq/broker-store/schema';
import { filterOfKey, storedBody } from '@raftmq/protocol';
import { type PullMember, type PullRequest, type ReceiveRequest } from '../../messaging.js';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';
import { WAIT_MS_MAX } from '../consumers/timings.js';
import { REFUSED_MEMBERS } from '../consumers/consumer-table.js';

const RETRY = '%RETRY%g';
const RECORD = 'subscriptions/g/broker-a';
const FILTERS = [
  ['TAG a', 'TAG a || b'],
  ['TAG a', 'TAG b'],
  ["SQL TAGS = 'a'", "SQL TAGS <> 'c'"],
];

let f: ServiceFixture;

/** Starts a broker group whose group `g` has the members `old` and `new`. */
async function start({
  fifo = false,
  filters = FILTERS[0]!,
  name = 'broker-a',
  settings = {},
} = {}) {
  f = await ServiceFixture.start(settings);
  await f.service.cluster.open(name, true);
  await f.service.cluster.put(`broker/${name}`, METADATA.encode('broker', []));
  await f.service.metadata.putTopic({ name: 'T', type: 'MIXED', queues: 1, permission: 6 });
  await f.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 5 });
  join('old', filters[0]!);
  join('new', filters[1]!);
  await settle();
  return f;
}

const join = (id: string, filter: string, topic = 'T'): void =>
  f.service.subscriptions.declared(id, 'g', new Map([[topic, filter]]));
const heartbeat = (id: string): void => f.service.subscriptions.seen(id, 'g');
const leave = (id: string): void => f.service.subscriptions.gone(id, 'g');
const filterOf = (id: string, topic = 'T') =>
  filterOfKey(f.service.subscriptions.ofMember(id, 'g').get(topic) ?? '*');
/** The first letter of a body is its tag. */
const send = (bodies: string) =>
  f.sendTagged(...bodies.split(' ').map((body) => [body, body[0]!] as const));
const textOf = (records: readonly Buffer[]): string =>
  records.map((one) => storedBody(one)).join(' ');

async function consume(clientId: string, more: Partial<ReceiveRequest> = {}): Promise<string> {
  const messages = await f.receive({ clientId, filter: filterOf(clientId, more.topic), ...more });
  if (messages.length > 0) await f.ack('g', ...messages.map(({ handle }) => handle));
  return messages.map(({ body }) => body).join(' ');
}

function pullOf(clientId: string, topic = 'T', more: Partial<PullMember> = {}): PullRequest {
  return {
    group: 'g',
    topic,
    queueId: 0,
    batchSize: 64,
    pollingMs: 0,
    offset: f.state.tables.delivery('g', topic, 0)?.state.committedOffset ?? 0,
    filter: filterOf(clientId, topic),
    signal: new AbortController().signal,
    member: { clientId, isPush: true, isFilterAssumed: false, isOrderly: false, ...more },
  };
}

/** Pulls from the committed offset, and commits. */
async function pull(...args: Parameters<typeof pullOf>): Promise<string> {
  const request = pullOf(...args);
  const { records, nextOffset } = await f.service.consumers.pull(request);
  await f.service.consumers.updateOffset(request, nextOffset);
  return textOf(records);
}

const letters = async (): Promise<string[]> =>
  (await f.service.deadLetterResend.page('g', 0, 100)).letters.map(({ reason }) => reason);

function setRole(role: 'leader' | 'follower'): void {
  const term = f.service.role.term + 1;
  f.state.roleChanged({ role, term, leaderId: 0, writable: role === 'leader' });
}

describe.each(FILTERS)('members with %s and %s', (...filters) => {
  test('each receive their messages, and do not wait for each other', async () => {
    await start({ filters });
    await send('b1 a1 c1 b2 a2');
    expect(await consume('old')).toBe('a1 a2');
    await send('a3');
    expect(await consume('old')).toBe('a3');
    expect(await consume('new')).toBe('b1 b2');
    expect([await consume('old'), await consume('new')]).toEqual(['', '']);
  });

  test('take turns in a FIFO queue', async () => {
    await start({ filters, fifo: true });
    await send('a1 c1 b1 a2');
    expect([await consume('old'), await consume('old')]).toEqual(['a1', '']);
    expect(f.service.overlaps.waitingTopic('g')).toBe('T');
    expect(await consume('new', { batchSize: 1 })).toBe('b1');
    expect(f.service.overlaps.waitingTopic('g')).toBeNull();
    expect(await consume('old')).toBe('a2');
  });

  test('leave a redelivery to the member that selects it', async () => {
    await start({ filters });
    await send('b1');
    const receive = () => f.receive({ clientId: 'new', filter: filterOf('new') });
    await receive();
    await f.clock.advance(10_000);
    expect(await consume('old')).toBe('');
    expect(await receive()).toMatchObject([{ body: 'b1', attempt: 2 }]);
    await f.clock.advance(10_000);
    expect(await consume('old')).toBe('');
    expect(await receive()).toMatchObject([{ body: 'b1', attempt: 3 }]);
  });

  test('pull only their own messages, also from the retry topic', async () => {
    await start({ filters });
    await send('b1 a1 c1 b2');
    expect([await pull('old'), await pull('old', RETRY)]).toEqual(['a1', '']);
    expect(f.service.probe.messagesDeferred).toBe(2);
    expect(await pull('new', RETRY)).toBe('b1 b2');
  });
});

describe.each([true, false])('a member whose connections have closed (FIFO: %s)', (fifo) => {
  /** Only `new` selects the tag `b`. */
  async function disconnect(): Promise<void> {
    f.service.consumerTable.disconnected('new', 'g', 15_000);
    await f.clock.advance(1);
    await send('b2 a2');
    await f.clock.advance(10_000);
    expect(await consume('old')).toBe('');
  }

  test('has left since then, unless it reconnects', async () => {
    await start({ fifo });
    await disconnect();
    const { divisionsChanged } = f.service.probe;
    await f.clock.advance(10_000);
    expect(f.service.probe.divisionsChanged).toBeGreaterThan(divisionsChanged);
    expect([await consume('old'), await consume('old')]).toEqual(['a2', '']);
    expect([await letters(), f.service.probe.messagesDeferred]).toEqual([[], 0]);
  });

  test('misses nothing if it reconnects, even if it then leaves', async () => {
    await start({ fifo });
    await disconnect();
    f.service.subscriptions.seen('new', 'g');
    leave('new');
    await f.clock.advance(1_000);
    expect(await consume('old')).toBe('a2');
    expect((await letters()).length + f.service.probe.messagesDeferred).toBe(1);
  });

  test('keeps its claim on the earlier messages', async () => {
    await start({ fifo });
    await send('b1');
    await disconnect();
    await f.clock.advance(10_000);
    expect(await consume('old')).toBe('a2');
    expect((await letters()).length + f.service.probe.messagesDeferred).toBe(1);
  });

  test('has left since then, although another broker group learns that later', async () => {
    await start({ fifo });
    const { cluster } = f.service;
    await cluster.put('broker/broker-b', METADATA.encode('broker', []));
    await cluster.put('subscriptions/g/broker-b', cluster.table.value(RECORD));
    await disconnect();
    await f.clock.advance(14_000);
    expect(await consume('old')).toBe('');
    await cluster.put('subscriptions/g/broker-b', null);
    await f.clock.advance(1_000);
    expect(await consume('old')).toBe('a2');
    expect([await letters(), f.service.probe.messagesDeferred]).toEqual([[], 0]);
  });

  test('gets its time to reconnect again from a new leader', async () => {
    await start({ fifo });
    await disconnect();
    setRole('follower');
    setRole('leader');
    await f.clock.advance(14_000);
    expect(f.service.consumerTable.member('new', 'g')).toBeDefined();
    await f.clock.advance(6_000);
    expect(f.service.consumerTable.member('new', 'g')).toBeUndefined();
  });
});

test('refused members with too many topics to track still get their messages', async () => {
  await start({ filters: ['TAG a', 'TAG a'] });
  const topics = new Map(Array.from({ length: 1_024 }, (_, i) => [`t${i}`, 'TAG b']));
  f.service.subscriptions.declared(REFUSED_MEMBERS, 'g', topics);
  join(REFUSED_MEMBERS, 'TAG b');
  await send('b1 a1');
  expect(await consume('old')).toBe('a1');
  join('admitted', 'TAG b');
  expect(await consume('admitted')).toBe('b1');
});

test('a restart with another filter defers nothing', async () => {
  await start({ filters: ['TAG a', 'TAG a'] });
  await send('a1 b1');
  leave('old');
  leave('new');
  join('new', 'TAG b');
  expect(await consume('new')).toBe('b1');
  expect(f.state.tables.topics.has(RETRY)).toBe(false);
});

test('a consumer group that does not exist has no record, and no state after its members', async () => {
  await start();
  const { subscriptions, overlaps, cluster } = f.service;
  for (const id of 'ab') subscriptions.declared(id, 'none', new Map([['T', `TAG ${id}`]]));
  await settle();
  expect(cluster.table.row('subscriptions/none/broker-a')).toBeUndefined();
  for (const id of 'ab') subscriptions.gone(id, 'none');
  await f.clock.advance(5_000);
  expect(overlaps.subscribedSinceMs('none', 'T')).toBeNull();
});

test('a consumer group that its first receive creates has its record at once', async () => {
  await start();
  const { subscriptions, cluster } = f.service;
  for (const id of 'ab') subscriptions.declared(id, 'late', new Map([['T', `TAG ${id}`]]));
  await settle();
  await f.receive({ group: 'late', clientId: 'a', filter: filterOfKey('TAG a') });
  await settle();
  expect(cluster.table.value('subscriptions/late/broker-a')).not.toBeNull();
});

test('a long poll from before the new member skips nothing, and ends the poll of that member', async () => {
  await start({ filters: ['TAG a', 'TAG a'] });
  void consume('old', { pollingMs: 20_000 });
  await settle();
  const waiting = consume('new', { pollingMs: 20_000, filter: filterOfKey('TAG b') });
  await send('b1');
  expect((await waiting) + (await consume('new'))).toBe('b1');
});

test('a retry passes the messages that wait for another member', async () => {
  await start({ filters: ['TAG a', 'TAG b'] });
  await send('b1');
  await pull('old');
  await send('a1');
  await pull('new');
  expect([await pull('old', RETRY), await pull('new', RETRY)]).toEqual(['a1', 'b1']);
});

test('a member does not get the retries of a topic to which it does not subscribe', async () => {
  await start();
  await send('b1');
  await pull('old');
  join('old', '*', 'U');
  expect([await pull('old', RETRY), await pull('new', RETRY)]).toEqual(['', 'b1']);
});

test('a retry that is older than the overlap waits for its member', async () => {
  await start({ filters: ['TAG b', 'TAG b'] });
  await send('b1');
  const [failed] = await f.receive({ clientId: 'new', filter: filterOf('new') });
  const target = { messageId: 'b1', receiptHandle: failed!.handle };
  await f.service.receipts.forwardToDeadLetterQueue('g', 'T', target);
  await f.service.deadLetterResend.resend('g', [0]);
  f.clock.nowMs += WAIT_MS_MAX;
  heartbeat('new');
  join('old', 'TAG a');
  expect([await consume('old'), await consume('new')]).toEqual(['', 'b1']);
});

test('a slave does not wait for a member that has expired', async () => {
  await start({ filters: ['TAG a', 'TAG a'] });
  await send('b1 a1');
  setRole('follower');
  f.service.subscriptions.declared('killed', 'g', new Map([['T', 'TAG b']]));
  const read = async () => textOf((await f.service.replicaReads.pull(pullOf('old'))).records);
  expect(await read()).toBe('');
  await f.clock.advance(121_000);
  expect(await read()).toBe('a1');
});

describe('a message becomes a dead letter', () => {
  test('if its member does not return, and a resend reaches any member', async () => {
    await start();
    await send('b1');
    leave('new');
    await f.clock.advance(1);
    await send('b2');
    expect([await consume('old'), await consume('old')]).toEqual(['', '']);
    expect([f.service.overlaps.waitingTopic('g'), await letters()]).toEqual([
      expect.any(String),
      [],
    ]);
    f.clock.nowMs += WAIT_MS_MAX;
    expect([await consume('old'), await letters()]).toEqual(['', ['subscriptions differ']]);
    await f.service.deadLetterResend.resend('g', [0]);
    expect(await consume('old')).toBe('b1');
    f.clock.nowMs += WAIT_MS_MAX;
    heartbeat('old');
    await f.clock.advance(5_000);
    expect(f.service.overlaps.subscribedSinceMs('g', 'T')).toBeNull();
  });

  test('if it has used up its attempts, although it was deferred after each one', async () => {
    await start();
    await send('b1');
    const attempts: number[] = [];
    for (let round = 0; round < 6; round++) {
      const messages = await f.receive({ clientId: 'new', filter: filterOf('new') });
      attempts.push(...messages.map(({ attempt }) => attempt));
      await f.clock.advance(10_000);
      await consume('old');
    }
    expect([attempts, await letters()]).toEqual([[1, 2, 3, 4, 5], ['attempts used up']]);
  });

  test('if only lite pull consumers remain, which ignore the retry topic', async () => {
    await start();
    await send('b1 b2');
    const litePullAfter = async (waitMs: number) => {
      f.clock.nowMs += waitMs;
      await pull('new', 'T', { isPush: false });
      await settle();
      return [await letters(), pullOf('new', RETRY).offset];
    };
    await pull('old');
    await litePullAfter(0);
    await pull('old');
    leave('old');
    expect(await litePullAfter(WAIT_MS_MAX)).toEqual([[], 0]);
    expect(await litePullAfter(WAIT_MS_MAX)).toEqual([Array(2).fill('subscriptions differ'), 2]);
  });

  test('if too many wait', async () => {
    await start({ settings: { maxOpenMessages: 2 } });
    await send('b1 b2 b3 a1');
    expect([await pull('old'), await letters()]).toEqual(['a1', ['subscriptions differ']]);
    expect(await consume('new')).toBe('b1 b2');
  });

  test.each(['leaves', 'does not receive'])('in a FIFO queue if its member %s', async (cause) => {
    await start({ fifo: true });
    await send('b1 b2 a1');
    expect(await consume('old')).toBe('');
    // The first empty receive opens the queue in the background, which voids a delivery in flight.
    await settle();
    if (cause === 'leaves') leave('new');
    f.clock.nowMs += cause === 'leaves' ? 1_000 : WAIT_MS_MAX;
    expect(await consume('old')).toBe('a1');
    expect(await letters()).toHaveLength(2);
  });
});

test('a member that stops an ordered queue yields at all broker groups, while another can continue', async () => {
  const filters = ['TAG a', 'TAG b'];
  const other = await start({ filters, name: 'broker-b' });
  await start({ filters });
  const yielding = (at = f) => ['old', 'new'].filter(at.service.overlaps.yielding('g'));
  await send('b1 a1');
  expect(yielding()).toEqual([]);
  expect(await pull('old', 'T', { isOrderly: true })).toBe('');
  await settle();
  const { table } = f.service.cluster;
  await other.service.cluster.merge([...table.records('broker'), table.row(RECORD)!.record], 0);
  expect([yielding(), yielding(other)]).toEqual([['old'], ['old']]);
  expect(await pull('new', 'T', { isPush: false })).toBe('b1');
  expect(await pull('new', 'T', { isPush: false })).toBe('');
  expect(yielding()).toEqual([]);
});

test.each([
  ['its filter', 'TAG b'],
  ['a filter too long to record', `TAG b || ${'x'.repeat(70_000)}`],
])(
  'the next leader and a slave respect a member that they have not seen, with %s',
  async (_, filter) => {
    await start({ filters: ['TAG a', filter] });
    await send('a1 b1 a2');
    setRole('follower');
    leave('new');
    const read = await f.service.replicaReads.pull(pullOf('old'));
    expect([textOf(read.records), read.nextOffset]).toEqual(['a1', 1]);
    setRole('leader');
    expect(await consume('old')).toBe('a1 a2');
    expect(await consume('new', { filter: filterOfKey('TAG b') })).toBe('b1');
  },
);

test('a follower read, and a client whose filter is unknown, skip nothing', async () => {
  await start();
  await send('b1 a1');
  expect(await codeOf(pull('', 'T', { isFilterAssumed: true }))).toBe('PRECONDITION_FAILED');
  const topicEpoch = f.state.tables.topics.get('T')!.epoch;
  const followerRead = { topicEpoch, nextOffset: 2, count: 1, sizeBytes: 2 };
  const { records } = await f.service.consumers.pull({ ...pullOf('old'), followerRead });
  expect([textOf(records), await consume('new')]).toEqual(['a1', 'b1']);
});

describe('a group whose members agree', () => {
  const filters = ['TAG a', 'TAG a'];

  test.each([false, true])('keeps its filter across a failover (FIFO: %s)', async (fifo) => {
    await start({ filters, fifo });
    await send('b1 a1');
    f = await f.successor();
    join('new', 'TAG b');
    expect([await consume('new'), await consume('new')]).toEqual(['b1', '']);
    join('old', 'TAG a');
    expect(await consume('old')).toBe('a1');
  });

  test('keeps its filter after a failover while a member sends only heartbeats', async () => {
    await start({ filters });
    f = await f.successor();
    await f.clock.advance(100_000);
    f.service.subscriptions.seen('old', 'g');
    await f.clock.advance(100_000);
    join('new', 'TAG b');
    await send('a1 b1');
    expect([await consume('new'), f.service.probe.messagesDeferred]).toEqual(['b1', 1]);
  });

  test('keeps its filter at a slave', async () => {
    await start({ filters });
    await send('a1 b1');
    setRole('follower');
    leave('old');
    join('new', 'TAG b');
    expect((await f.service.replicaReads.pull(pullOf('new'))).nextOffset).toBe(0);
  });

  test('has its filter respected at another broker group, until its members leave', async () => {
    const first = await start({ filters });
    const second = await start({ filters: ['TAG b', 'TAG b'], name: 'broker-b' });
    const sync = async (from: ServiceFixture, to: ServiceFixture) => {
      await settle();
      const { table } = from.service.cluster;
      await to.service.cluster.merge(
        [...table.records('broker'), ...table.records('subscriptions')],
        0,
      );
    };
    await sync(first, second);
    await f.clock.advance(5_000);
    await send('a1 b1');
    expect([await pull('new'), f.service.probe.messagesDeferred]).toEqual(['b1', 1]);
    await sync(second, first);
    for (const id of ['old', 'new'])
      first.service.subscriptions.declared(id, 'g', new Map([['T', 'TAG b']]));
    await sync(first, second);
    await f.clock.advance(1);
    await send('a2 b2');
    expect([await pull('new'), f.service.probe.messagesDeferred]).toEqual(['b2', 1]);
  });

  test('makes no dead letters at another broker group when it restarts with another filter', async () => {
    const { cluster } = (await start({ filters, fifo: true })).service;
    await cluster.put('broker/broker-b', METADATA.encode('broker', []));
    leave('old');
    await settle();
    leave('new');
    await f.clock.advance(500);
    await settle();
    await start({ filters: ['TAG b', 'TAG b'], fifo: true, name: 'broker-b' });
    const records = ['broker/broker-a', RECORD].map((key) => cluster.table.row(key)!.record);
    await f.service.cluster.merge(records, 0);
    await send('a1 b1');
    expect([await consume('new'), await letters()]).toEqual(['b1', []]);
  });

  test('is recorded once, and serves a pull before its heartbeat after a failover', async () => {
    await start({ filters });
    const { index } = f.service.cluster.table.row(RECORD)!;
    await send('a1');
    f = await f.successor();
    expect(await pull('', 'T', { isFilterAssumed: true })).toBe('a1');
    join('third', 'TAG a');
    await consume('third');
    await f.clock.advance(65_000);
    heartbeat('third');
    await f.clock.advance(65_000);
    leave('third');
    await settle();
    await consume('fourth', { filter: filterOfKey('TAG a') });
    expect(f.service.cluster.table.row(RECORD)!.index).toBe(index);
  });

  test('loses a filter whose members do not return, and its record when it is deleted', async () => {
    await start({ filters });
    f = await f.successor();
    await f.clock.advance(130_000);
    expect(f.service.cluster.table.value(RECORD)).toHaveLength(1);
    await f.service.metadata.deleteGroup('g');
    await settle();
    expect(f.service.cluster.table.value(RECORD)).toBeNull();
  });
});

test.each([consume, pull])(
  'a message waits in its queue while the disk is full: %p',
  async (read) => {
    await start();
    await send('a1 b1 a2');
    f.isDiskFull = true;
    expect([await read('old'), await read('old')]).toEqual(['a1', '']);
    expect([f.state.tables.topics.has(RETRY), f.service.overlaps.waitingTopic('g')]).toEqual([
      false,
      'T',
    ]);
    f.isDiskFull = false;
    await f.clock.advance(1_000);
    expect([await read('old'), await consume('new')]).toEqual(['a2', 'b1']);
  },
);

test.each([
  ['joined a filtered group', 'TAG a', '*', 1],
  ['was replaced by a filter', '*', 'TAG a', 3],
])('dead letters in a FIFO queue after a * that %s', async (_, first, later, count) => {
  await start({ filters: [first, first], fifo: true });
  leave('new');
  await send('b1 b2 a1');
  await f.clock.advance(1_000);
  join('new', later);
  await send('b3 a2');
  leave(later === '*' ? 'new' : 'old');
  expect(await consume(later === '*' ? 'old' : 'new')).toBe('a1');
  expect(await consume(later === '*' ? 'old' : 'new')).toBe('a2');
  expect(await letters()).toHaveLength(count);
});

describe('the record of another broker group', () => {
  const long = `TAG b || ${'x'.repeat(70_000)}`;
  const many = Array.from({ length: 600 }, (_, i) => [`${i}`.padEnd(127, 'x'), '*'] as const);

  async function startSecond(filter: string): Promise<void> {
    const { table } = f.service.cluster;
    await start({ filters: [filter, filter], name: 'broker-b' });
    await f.service.cluster.merge([...table.records('broker'), table.row(RECORD)!.record], 0);
  }

  test.each([
    ['count as *', 'TAG a', ['a1', 2]],
    ['defer nothing if the members agree', long, ['b1', 0]],
  ])('has filters that do not fit, which %s', async (_, filter, expected) => {
    await start({ filters: [long, long] });
    await startSecond(filter);
    await send('b1 c1 a1');
    expect([await pull('old'), f.service.probe.messagesDeferred]).toEqual(expected);
  });

  test('has topics that do not fit, which count as read with *', async () => {
    await start({ filters: ['*', '*'] });
    leave('old');
    f.service.subscriptions.declared('new', 'g', new Map(many));
    await settle();
    await startSecond('TAG a');
    await send('b1 a1');
    expect([await pull('old'), f.service.probe.messagesDeferred]).toEqual(['a1', 1]);
  });

  test('is deleted with that broker group', async () => {
    await start();
    await startSecond('TAG a');
    await f.service.metadata.forgetBrokerGroup('broker-a');
    expect(f.service.cluster.table.value(RECORD)).toBeNull();
  });
});

test.each([consume, pull])('a poll succeeds only if its filter is recorded: %p', async (read) => {
  await start();
  const publish = jest.spyOn(f.service.cluster, 'publish');
  publish.mockRejectedValue(new MqError('HA_NOT_AVAILABLE', 'no majority'));
  join('new', 'TAG c');
  expect(await codeOf(read('new'))).toBe('HA_NOT_AVAILABLE');
  publish.mockRestore();
  await read('new');
  expect(f.service.cluster.table.value(RECORD)!.includes('TAG c')).toBe(true);
});

test('a receive whose filter cannot be recorded leases nothing', async () => {
  await start();
  const publish = jest.spyOn(f.service.cluster, 'publish');
  publish.mockRejectedValue(new MqError('HA_NOT_AVAILABLE', 'no majority'));
  join('new', 'TAG c');
  await send('c1');
  expect(await codeOf(consume('new'))).toBe('HA_NOT_AVAILABLE');
  publish.mockRestore();
  expect(await consume('new')).toBe('c1');
});
