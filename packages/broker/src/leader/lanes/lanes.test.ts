import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { schedulerOf } from '@raftmq/base';
import { type LaneRule } from '@raftmq/broker-store/schema';
import {
  ALL_MESSAGES,
  encodeOffsetMessageId,
  parseStoredHost,
  propertyName,
  storedBody,
  tagFilter,
} from '@raftmq/protocol';
import { type PullRequest } from '../../messaging.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

const CANARY = { where: "env = 'canary'", percent: 0 };
const PUSH = { clientId: 'c', isPush: true, isFilterAssumed: false, isOrderly: false };
let fixture: ServiceFixture;

async function start(options: Parameters<typeof ServiceFixture.start>[0] = {}): Promise<void> {
  fixture = await ServiceFixture.start(options);
  const { cluster, metadata } = fixture.service;
  await cluster.open('broker-a', true);
  await metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 2 });
}

beforeEach(() => start());
afterEach(() => fixture.service.stop());

/** Lets the leader take the steps that are due. */
async function follow(): Promise<void> {
  for (let step = 0; step < 16; step++) {
    await fixture.clock.advance(1);
    await settle();
  }
}

async function define(rule: LaneRule, isOpen = true): Promise<void> {
  await fixture.service.lanes.define('lane', { group: 'g', rule, isOpen });
  await follow();
}

/** Opens the lane for a group that already reads the topic. */
async function open(rule: LaneRule = CANARY): Promise<void> {
  await consume('g');
  await define(rule);
}

const close = (): Promise<void> => define(CANARY, false);
const status = (): unknown => fixture.service.lanes.statusOf('lane');

/** A body that starts with "c" is for the canary. */
async function send(...bodies: readonly string[]): Promise<void> {
  for (const body of bodies) {
    const userProperties = ['env', body.startsWith('c') ? 'canary' : 'production'];
    await fixture.publish(testMessage(body, { userProperties, tag: body.slice(-1) }));
  }
}

/** Receives and acknowledges everything. */
async function consume(group: string, filter = ALL_MESSAGES): Promise<string[]> {
  const bodies: string[] = [];
  for (;;) {
    const messages = await fixture.receive({ group, filter, clientId: group });
    await settle();
    if (messages.length === 0) return bodies;
    await fixture.ack(group, ...messages.map(({ handle }) => handle));
    bodies.push(...messages.map(({ body }) => body));
  }
}

/** Returns when the next leader would know that the members have left. */
async function stopAll(...groups: readonly string[]): Promise<void> {
  for (const group of groups) {
    fixture.service.consumers.clientGone(group, null);
    await fixture.service.overlaps.recorded(group);
  }
}

/** A member that names all of its topics, as every official client does. */
function subscribe(group: string, ...topics: readonly string[]): void {
  const filters = new Map(topics.map((topic) => [topic, ALL_MESSAGES.key]));
  fixture.service.subscriptions.declared(group, group, filters);
}

async function pull(
  group: string,
  offset: number,
  more: Partial<PullRequest> = {},
): Promise<string[]> {
  const { signal } = new AbortController();
  const request = { group, topic: 'T', queueId: 0, offset, batchSize: 32, pollingMs: 0, signal };
  const { records } = await fixture.service.consumers.pull({
    ...request,
    filter: ALL_MESSAGES,
    ...(group === 'lane' && { member: PUSH }),
    ...more,
  });
  return records.map((record) => storedBody(record).toString());
}

describe('an open lane', () => {
  test('shares the messages that arrive after it, and other groups see no change', async () => {
    await consume('g');
    await send('c0');
    await define(CANARY);
    await send('c1', 'p1');
    expect([await pull('g', 0), await pull('lane', 0)]).toEqual([['c0', 'p1'], ['c1']]);
    expect([await consume('g'), await consume('lane')]).toEqual([['c0', 'p1'], ['c1']]);
    expect(await consume('other')).toEqual(['c0', 'c1', 'p1']);
    expect(await pull('g', 0, { isBroadcasting: true })).toEqual(['c0', 'c1', 'p1']);
    await expect(pull('lane', 0, { isBroadcasting: true })).rejects.toThrow('use clustering mode');
  });

  test('applies to each message the rule that held when it arrived, also at the next leader', async () => {
    await open();
    await send('c1', 'p1');
    await define({ where: '', percent: 100 });
    await send('p2');
    fixture = await fixture.successor();
    expect([await consume('g'), await consume('lane')]).toEqual([['p1'], ['c1', 'p2']]);
  });

  test('keeps the keys of a lower percentage when it is raised', async () => {
    const keysAt = async (percent: number): Promise<string[]> => {
      await open({ where: '', percent });
      for (let i = 0; i < 200; i++)
        await fixture.publish(
          testMessage(`k${i}`, { messageId: `${percent}-${i}`, keys: [`k${i}`, `${percent}`] }),
        );
      return consume('lane');
    };
    const few = await keysAt(10);
    const more = await keysAt(50);
    // The hash decides about stored messages, so these numbers must never change.
    expect([few.length, more.length]).toEqual([18, 101]);
    expect(more).toEqual(expect.arrayContaining(few));
  });

  test('also shares the dead letters of a third group', async () => {
    const topic = '%DLQ%third';
    await fixture.service.metadata.putTopic({
      name: topic,
      type: 'NORMAL',
      queues: 1,
      permission: 6,
    });
    await fixture.receive({ topic });
    await define(CANARY);
    for (const env of ['canary', 'production'])
      await fixture.publish(testMessage(env, { userProperties: ['env', env] }), topic);
    const both = [await pull('g', 0, { topic }), await pull('lane', 0, { topic })];
    expect(both).toEqual([['production'], ['canary']]);
  });

  test('has offsets in a new topic before its group passes a message there', async () => {
    await define(CANARY);
    await send('c1', 'p1');
    expect(await pull('g', 0)).toEqual([]);
    await follow();
    expect(await pull('g', 0)).toEqual(['p1']);
    expect(fixture.service.groupOffsets.committed({ group: 'lane', topic: 'T', queueId: 0 })).toBe(
      0,
    );
  });

  test.each(['g', 'lane'])('keeps %s from changes that would lose messages', async (group) => {
    await open();
    const { metadata, consumers } = fixture.service;
    const changes = [
      metadata.deleteGroup(group),
      metadata.deleteGroupConfig(group),
      metadata.putGroup({ name: group, fifo: true, maxAttempts: 2 }),
      consumers.resetOffset(group, 'T', null, { kind: 'end' }, false),
    ];
    expect(new Set(await Promise.all(changes.map(codeOf)))).toEqual(
      new Set(['PRECONDITION_FAILED']),
    );
    await metadata.putGroup({ name: group, fifo: false, maxAttempts: 5 });
    await close();
    await metadata.deleteGroup(group);
  });
});

describe('a canary that subscribes differently', () => {
  const both = tagFilter(['a', 'b']);
  const onlyA = tagFilter(['a']);

  test('passes nothing with a narrower filter, and continues when that is corrected', async () => {
    await consume('g', both);
    await define(CANARY);
    await send('ca', 'cb', 'cc');
    expect([await consume('lane', onlyA), await pull('lane', 0, { filter: onlyA })]).toEqual([
      [],
      [],
    ]);
    expect(status()).toMatchObject({ state: 'open', problem: expect.stringMatching('filter') });
    expect(await consume('lane', both)).toEqual(['ca', 'cb']);
    expect(status()).toMatchObject({ problem: '', differences: [] });
    expect(fixture.state.tables.topics.has('%RETRY%g')).toBe(false);
  });

  test('leaves its messages to the group at a rollback', async () => {
    await consume('g', both);
    await define(CANARY);
    await send('ca', 'cb', 'cc');
    await consume('lane', onlyA);
    expect(status()).toMatchObject({ problem: expect.stringMatching('correct the canary') });
    await close();
    expect(await consume('g', both)).toEqual(['ca', 'cb']);
  });

  test('gets nothing more with a wider filter, which is reported', async () => {
    await consume('g', onlyA);
    await define(CANARY);
    await send('ca', 'cb');
    expect(await consume('lane', both)).toEqual(['ca']);
    expect(status()).toMatchObject({
      problem: '',
      differences: [expect.stringMatching('no additional')],
    });
  });

  test('is compared at the next leader with members that have not reconnected yet', async () => {
    await consume('g', both);
    await define(CANARY);
    await send('ca', 'cb');
    fixture = await fixture.successor();
    expect([await consume('lane', onlyA), await consume('lane', both)]).toEqual([[], ['ca', 'cb']]);
  });

  test('waits while its own filter is not known, but needs no member of the group', async () => {
    await consume('g', both);
    await define(CANARY);
    await send('ca');
    await stopAll('g');
    fixture = await fixture.successor();
    const member = { ...PUSH, isFilterAssumed: true };
    expect([await pull('lane', 0, { member }), await consume('lane', both)]).toEqual([[], ['ca']]);
  });

  test('waits until the lane has got a filter from its group', async () => {
    await consume('g', both);
    await stopAll('g');
    fixture = await fixture.successor();
    await define(CANARY);
    await send('ca');
    expect(await consume('lane')).toEqual([]);
    expect(status()).toMatchObject({ problem: expect.stringMatching('start a member of g') });
    await consume('g', both);
    await follow();
    expect([await consume('g', both), await consume('lane')]).toEqual([[], ['ca']]);
  });

  test('gets nothing from a topic that it adds, so the group later gets all of it once', async () => {
    const topic = 'new';
    await fixture.service.metadata.putTopic({
      name: topic,
      type: 'NORMAL',
      queues: 1,
      permission: 6,
    });
    await open({ where: '', percent: 100 });
    await fixture.publish(testMessage('m'), topic);
    expect(await fixture.receive({ group: 'lane', topic })).toEqual([]);
    expect(status()).toMatchObject({ problem: expect.stringMatching('g does not read topic new') });
    await close();
    expect(await pull('g', 0, { topic })).toEqual(['m']);
    expect(fixture.state.tables.topics.has('%DLQ%g')).toBe(false);
  });

  test('is reported if it drops a topic, whose messages no listener gets after the promotion', async () => {
    await open();
    subscribe('g', 'T', 'other');
    subscribe('lane', 'other');
    await send('c1');
    expect(status()).toMatchObject({
      problem: expect.stringMatching('only g subscribes to topic T'),
    });
    await stopAll('g');
    subscribe('g', 'other');
    await close();
    expect(fixture.state.tables.topics.has('%RETRY%g')).toBe(false);
    const { letters } = await fixture.service.deadLetterResend.page('g', 0, 9);
    expect(letters).toMatchObject([{ messageId: 'id-c1' }]);
  });
});

describe('a group that changes its filter', () => {
  const both = tagFilter(['a', 'b']);
  const onlyA = tagFilter(['a']);

  async function openWith(filter: typeof both): Promise<void> {
    await consume('g', filter);
    await define(CANARY);
    await send('ca', 'cb');
  }

  test('loses nothing that it has passed with a wider one', async () => {
    await openWith(both);
    await consume('g', both);
    await stopAll('g');
    fixture = await fixture.successor();
    expect([await consume('g', onlyA), await consume('lane', onlyA)]).toEqual([[], []]);
    await close();
    expect(await consume('g', onlyA)).toEqual(['ca']);
    const { letters } = await fixture.service.deadLetterResend.page('g', 0, 9);
    expect(letters).toMatchObject([{ messageId: 'id-cb' }]);
  });

  test.each([onlyA, both])(
    'alone gets the tags that it adds, with the canary $key',
    async (filter) => {
      await openWith(onlyA);
      await stopAll('g');
      expect([await consume('lane', filter), await consume('g', both)]).toEqual([['ca'], ['cb']]);
      expect(status()).toMatchObject({
        problem: '',
        differences: [expect.stringMatching('g now has')],
      });
    },
  );
});

test.each(['open', 'closing'])(
  'a group that tries to delete its offsets and adds a tag loses nothing to a lane that is %s',
  async (state) => {
    const both = tagFilter(['a', 'b']);
    await consume('g', tagFilter(['a']));
    await define(CANARY);
    await stopAll('g');
    await send('cb', 'ca');
    expect(await consume('lane')).toEqual(['ca']);
    await send('c2a');
    fixture.isDiskFull = true;
    if (state === 'closing') await close();
    const [deletion] = await Promise.allSettled([
      fixture.service.groupOffsets.delete('g', 'T', false),
    ]);
    await define(CANARY);
    const bodies = await consume('g', both);
    await follow();
    bodies.push(...(await consume('g', both)), ...(await consume('lane')));
    expect(bodies).toEqual(state === 'open' ? ['cb', 'c2a'] : ['cb', 'ca', 'c2a']);
    expect(deletion.status).toBe(state === 'open' ? 'rejected' : 'fulfilled');
  },
);

test('a lane refuses a seek, by commit and by pull', async () => {
  await open();
  await send('c1');
  await consume('lane');
  const { clientManagedOffsets, pulls } = fixture.service;
  const queue = { group: 'lane', topic: 'T', queueId: 0 };
  const client = { clientId: 'c', connectionId: 'c', kind: 'clustering-pull' } as const;
  expect(await clientManagedOffsets.commit(queue, 0, client, () => Promise.resolve(true))).toBe(
    false,
  );
  const { signal } = new AbortController();
  const request = { ...queue, offset: 0, batchSize: 1, pollingMs: 0, filter: ALL_MESSAGES, signal };
  expect(await pulls.pull(request, client, null)).toMatchObject({
    misplaced: 'behind',
    nextOffset: 1,
  });
});

test('a decommission waits for no message that a closed lane took by a condition, until a reset', async () => {
  const { moves, consumers } = fixture.service;
  await open();
  await send('c1', 'c2');
  await consume('lane');
  await close();
  expect(await moves.remaining([], () => true)).toEqual([]);
  await consumers.resetOffset('g', 'T', null, { kind: 'beginning' }, false);
  expect(await moves.remaining([], () => true)).toMatchObject([{ group: 'g', count: 2 }]);
});

test('a canary gets no offsets at a broker group that knows its lane only as closed', async () => {
  await close();
  await send('c1');
  expect([await consume('lane'), await consume('g')]).toEqual([[], ['c1']]);
  expect(fixture.state.tables.groups.get('lane')!.deliveries.has('T')).toBe(false);
  expect(await fixture.service.moves.remaining([], () => true)).toEqual([]);
});

test('the first offsets of a group do not count as a reset after a close', async () => {
  await define(CANARY);
  await pull('g', 0);
  await follow();
  await send('c1');
  expect(await consume('lane')).toEqual(['c1']);
  await close();
  await fixture.service.groupOffsets.open('g', 'T');
  expect(await consume('g')).toEqual([]);
});

test('pausing a group pauses its lane', async () => {
  const group = { name: 'g', fifo: false, maxAttempts: 2 };
  await open();
  await send('c1');
  await fixture.service.metadata.putGroup({ ...group, consumeEnabled: false });
  expect([await consume('lane'), await pull('lane', 0)]).toEqual([[], []]);
  expect(status()).toMatchObject({ paused: true });
  await fixture.service.metadata.putGroup(group);
  expect(await consume('lane')).toEqual(['c1']);
});

describe('a closed lane whose messages the group has not passed', () => {
  const laneRows = (): number => [...fixture.state.tables.lanes.rows()].length;

  beforeEach(async () => {
    await open({ where: '', percent: 100 });
    await send('m1', 'm2');
    await consume('lane');
    await close();
    await send('p1');
  });

  test('can be deleted, also if a new leader takes over', async () => {
    await fixture.service.metadata.deleteGroup('lane');
    fixture = await fixture.successor();
    expect(fixture.service.lanes.list()).toEqual([]);
    expect([await pull('g', 0), await consume('g')]).toEqual([['p1'], ['p1']]);
    await fixture.service.metadata.deleteGroup('g');
    expect(laneRows()).toBe(0);
  });

  test.each(['lane', 'next'])('can be followed by the lane %s', async (name) => {
    await fixture.service.lanes.define(name, { group: 'g', rule: CANARY, isOpen: true });
    await follow();
    await send('c1', 'p2');
    expect([await consume('g'), await consume(name)]).toEqual([['p1', 'p2'], ['c1']]);
  });

  test.each([
    ['clustering-push', ['p1']],
    ['tool', ['p1']],
    ['clustering-pull', ['m1', 'm2', 'p1']],
  ] as const)('gives a %s consumer %j after it commits a lower offset', async (kind, bodies) => {
    const { clientManagedOffsets } = fixture.service;
    const queue = { group: 'g', topic: 'T', queueId: 0 };
    const client = { clientId: 'c', connectionId: 'c', kind };
    for (const offset of [1, 0])
      await clientManagedOffsets.commit(queue, offset, client, () => Promise.resolve(true));
    expect(await consume('g')).toEqual(bodies);
  });

  test('repeats nothing for a push consumer that is behind its group', async () => {
    await consume('g');
    await fixture.service.metadata.deleteGroup('lane');
    const queue = { group: 'g', topic: 'T', queueId: 0 };
    const client = { clientId: 'c', connectionId: 'c', kind: 'clustering-push' } as const;
    await fixture.service.clientManagedOffsets.commit(queue, 0, client, () =>
      Promise.resolve(true),
    );
    expect([await pull('g', 0, { member: PUSH }), await consume('g')]).toEqual([['p1'], []]);
  });

  test.each([
    [false, ['p1']],
    [true, ['m1', 'm2', 'p1']],
  ])('is not changed by making the group FIFO (after a reset: %s)', async (isReset, bodies) => {
    const { metadata, consumers } = fixture.service;
    await metadata.deleteGroup('lane');
    if (isReset) await consumers.resetOffset('g', 'T', null, { kind: 'beginning' }, false);
    await metadata.putGroup({ name: 'g', fifo: true, maxAttempts: 2 });
    fixture = await fixture.successor();
    expect(await consume('g')).toEqual(bodies);
  });

  test('leaves only the last remnant once the group has passed them', async () => {
    await define(CANARY);
    expect(laneRows()).toBe(2);
    await consume('g');
    await close();
    await fixture.service.metadata.deleteGroup('lane');
    expect(laneRows()).toBe(1);
  });

  test('does not delay a decommission, also while its canary runs', async () => {
    const remains = await fixture.service.moves.remaining(
      [{ topic: 'T', group: 'lane' }],
      () => true,
    );
    expect(remains).toEqual([{ kind: 'backlog', topic: 'T', group: 'g', count: 1 }]);
  });
});

describe('costly conditions', () => {
  /** For a message of {@link sendLarge}, each takes more than a slice. */
  const costly = (name: string): string =>
    Array.from({ length: 100 }, (_, i) => `p CONTAINS '${name}${i}.'`).join(' OR ');
  const RULE = { where: costly('c'), percent: 0 };

  async function sendLarge(...bodies: readonly string[]): Promise<void> {
    for (const body of bodies) {
      const userProperties = ['p', `${'a'.repeat(15_000)}${body}.`];
      await fixture.publish(testMessage(body, { userProperties }));
    }
  }

  /** Counts the expressions that run in one timer or job, by the first search of each. Each takes 5 ms. */
  function watchTurns(): { most: number; total: number } {
    const counts = { most: 0, total: 0 };
    const scheduler = schedulerOf(fixture.clock);
    let turn = '';
    let inTurn = 0;
    const setTimer = fixture.clock.setTimer.bind(fixture.clock);
    jest
      .spyOn(fixture.clock, 'setTimer')
      .mockImplementation((delayMs, run) => setTimer(delayMs, () => ((inTurn = 0), run())));
    const includes = Buffer.prototype.includes as (this: Buffer, value: unknown) => boolean;
    jest.spyOn(Buffer.prototype as Buffer, 'includes').mockImplementation(function (
      this: Buffer,
      value,
    ) {
      if (/^[a-z]+0\.$/.test(String(value))) {
        const jobs = (['deliveries', 'background'] as const).map(
          (one) => scheduler.statistics(one).jobsRun,
        );
        const now = jobs.join();
        inTurn = now === turn ? inTurn + 1 : 1;
        turn = now;
        counts.most = Math.max(counts.most, inTurn);
        counts.total++;
        fixture.clock.nowMs += 5;
      }
      return includes.call(this, value);
    });
    return counts;
  }

  async function read(kind: string, group: string, offset = 0): Promise<string[]> {
    const request = { group, pollingMs: 5_000 };
    const found =
      kind === 'pull'
        ? pull(group, offset, request)
        : fixture.receive(request).then((all) => all.map(({ body }) => body));
    for (let i = 0; i < 20; i++) await follow();
    return found;
  }

  afterEach(() => void jest.restoreAllMocks());

  test.each(['receive', 'pull'])('of an earlier rule take a %s several turns', async (kind) => {
    await open(RULE);
    // Only the searches that run are counted, so these match late.
    await sendLarge(...Array.from({ length: 20 }, (_, i) => `c${80 + i}`), 'p1');
    await define(CANARY);
    const counts = watchTurns();
    expect(await read(kind, 'g')).toEqual(['p1']);
    expect(counts.total).toBeGreaterThan(20);
    expect(counts.most).toBeLessThan(5);
  });

  test.each(['receive', 'pull'])(
    'of many closed lanes take a %s several turns for one message',
    async (kind) => {
      const names = [...'abcdefghijkl'];
      const declare = (key: string): void =>
        fixture.service.subscriptions.declared('g', 'g', new Map([['T', key]]));
      await consume('g');
      // Each lane keeps the filter of its time, and tests it for every later message.
      for (const name of names) {
        declare(`SQL ${costly(name)}`);
        await define(CANARY);
        await send(`p-${name}`);
        if (name === names.at(-1)) await sendLarge('last');
        await close();
      }
      declare(ALL_MESSAGES.key);
      const counts = watchTurns();
      const offset = names.length;
      for (let left = kind === 'receive' ? offset : 0; left > 0; left--)
        await fixture.receive({ batchSize: 1 });
      expect(await read(kind, 'g', offset)).toEqual(['last']);
      expect(counts.total).toBeGreaterThanOrEqual(names.length);
      expect(counts.most).toBeLessThan(5);
    },
  );

  test('take a close several turns, and the next leader continues where it was', async () => {
    const bodies = Array.from({ length: 60 }, (_, i) => `c${i}`);
    await open(RULE);
    await sendLarge(...bodies, 'p1');
    const counts = watchTurns();
    const returned = (): number => fixture.service.probe.laneMessagesReturned;
    await fixture.service.lanes.define('lane', { group: 'g', rule: RULE, isOpen: false });
    const { tables } = fixture.state;
    // Only the first part is stored.
    tables.onTopicPut.add((name) => (fixture.isDiskFull ||= name === '%RETRY%g'));
    for (let i = 0; i < 20; i++) await follow();
    expect(counts.most).toBeLessThan(5);
    expect(returned()).toBeGreaterThan(0);
    expect(returned()).toBeLessThan(bodies.length / 2);
    fixture = await fixture.successor();
    subscribe('g', 'T');
    await fixture.clock.advance(1_000);
    for (let i = 0; i < 20; i++) await follow();
    expect(status()).toMatchObject({ state: 'closed' });
    expect(fixture.service.queues.maxOffset('%RETRY%g', 0)).toBe(bodies.length);
  });
});

describe('a close', () => {
  test('that waits for disk space can be undone, and then repeats nothing', async () => {
    await open();
    await send('c1');
    fixture.isDiskFull = true;
    await close();
    await send('c2');
    expect(status()).toMatchObject({ state: 'closing', problem: expect.stringMatching('undo') });
    await define(CANARY);
    await send('c3');
    expect(status()).toMatchObject({ state: 'open', problem: '' });
    expect([(await consume('lane')).sort(), await consume('g')]).toEqual([['c1', 'c3'], ['c2']]);
    await close();
    expect(status()).toMatchObject({ state: 'closed' });
  });

  test('that waits lets the group read a new topic, and an undo repeats none of it', async () => {
    const topic = 'new';
    const all = { where: '', percent: 100 };
    await fixture.service.metadata.putTopic({
      name: topic,
      type: 'NORMAL',
      queues: 1,
      permission: 6,
    });
    await open(all);
    await send('c1');
    await fixture.publish(testMessage('early'), topic);
    fixture.isDiskFull = true;
    await close();
    expect(await fixture.receive({ group: 'g', topic })).toMatchObject([{ body: 'early' }]);
    await define(all);
    await fixture.publish(testMessage('late'), topic);
    expect([await pull('g', 0, { topic }), await pull('lane', 0, { topic })]).toEqual([
      ['early'],
      ['late'],
    ]);
  });

  test('that is undone halfway does not give a running canary what the group has got', async () => {
    await open();
    await send('c1');
    const { tables } = fixture.state;
    // The dead letter is returned last, and finds the disk full.
    await fixture.service.metadata.putTopic({
      name: '%DLQ%lane',
      type: 'NORMAL',
      queues: 1,
      permission: 6,
    });
    await fixture.publish(testMessage('dead'), '%DLQ%lane');
    tables.onTopicPut.add((name) => (fixture.isDiskFull ||= name === '%RETRY%g'));
    await close();
    expect(status()).toMatchObject({ state: 'closing' });
    await define(CANARY);
    await fixture.service.groupOffsets.goBack({ group: 'lane', topic: 'T', queueId: 0 }, 0);
    await send('c2');
    expect([await pull('lane', 0), await consume('g')]).toEqual([['c2'], ['c1']]);
  });

  test('gives the group exactly what the lane has not consumed', async () => {
    await open();
    await send('c1', 'p1');
    await consume('lane');
    await send('c2', 'c3');
    await fixture.receive({ group: 'lane', batchSize: 1 });
    await close();
    await send('c4');
    expect(status()).toMatchObject({ state: 'closed' });
    expect((await consume('g')).sort()).toEqual(['c2', 'c3', 'c4', 'p1']);
    expect([await consume('lane'), await pull('lane', 0)]).toEqual([[], []]);
    expect(fixture.state.tables.groups.get('lane')!.deliveries.has('T')).toBe(false);
  });

  test('applies the filter of the group, and waits while that is not known', async () => {
    await open();
    await send('ca', 'cb');
    await stopAll('g');
    fixture = await fixture.successor();
    await close();
    expect(status()).toMatchObject({
      state: 'closing',
      remaining: 2,
      problem: expect.stringMatching('filter'),
    });
    const filter = tagFilter(['a']);
    expect(await consume('g', filter)).toEqual([]);
    await fixture.clock.advance(1_000);
    await follow();
    expect(await consume('g', filter)).toEqual(['ca']);
  });

  test('moves waiting retries and dead letters', async () => {
    await open();
    await send('c1');
    for (let attempt = 0; attempt < 3; attempt++) {
      await fixture.receive({ group: 'lane' });
      await fixture.clock.advance(10_001);
    }
    const { metadata, sends, deadLetterResend } = fixture.service;
    await metadata.putTopic({ name: '%RETRY%lane', type: 'NORMAL', queues: 1, permission: 6 });
    const retry = testMessage('c2', {
      userProperties: ['RETRY_TOPIC', 'T', propertyName.CHOSEN_QUEUE, '0'],
    });
    await sends.send('%RETRY%lane', [{ ...retry, delayMs: 3_600_000 }]);
    await close();
    expect(await consume('g')).toEqual(['c2']);
    const [own, ofLane] = await Promise.all(
      ['g', 'lane'].map((one) => deadLetterResend.page(one, 0, 9)),
    );
    expect(own!.letters).toMatchObject([{ messageId: 'id-c1', originTopic: 'T', resent: false }]);
    expect(ofLane!.letters).toMatchObject([{ resent: true }]);

    // A canary that still runs can send a message back afterward.
    await sends.send('%RETRY%lane', [{ ...retry, messageId: 'late' }]);
    await fixture.clock.advance(1_000);
    await follow();
    expect(await consume('g')).toEqual(['c2']);
  });

  test('makes dead letters of what only the canary claims', async () => {
    const { metadata, sends, deadLetterResend } = fixture.service;
    await metadata.putTopic({ name: '%RETRY%lane', type: 'NORMAL', queues: 1, permission: 6 });
    await consume('g', tagFilter(['a']));
    await define(CANARY);
    const filter = tagFilter(['a', 'b']);
    await fixture.receive({ group: 'lane', filter });
    await send('ca', 'cb', 'cc');
    const userProperties = ['env', 'canary', 'RETRY_TOPIC', 'T'];
    await sends.send('%RETRY%lane', [testMessage('claimed', { userProperties, tag: 'a' })]);
    await close();
    expect(await consume('g', tagFilter(['a']))).toEqual(['ca']);
    const { letters } = await deadLetterResend.page('g', 0, 9);
    expect(letters.map(({ messageId }) => messageId)).toEqual(['id-claimed']);
  });

  test('makes a dead letter of a retry that its name had before it was a lane', async () => {
    const { metadata, sends, deadLetterResend } = fixture.service;
    await metadata.putTopic({ name: '%RETRY%lane', type: 'NORMAL', queues: 1, permission: 6 });
    const id = encodeOffsetMessageId(parseStoredHost('127.0.0.1:1'), 0);
    const userProperties = [
      'RETRY_TOPIC',
      'T',
      propertyName.CHOSEN_QUEUE,
      '0',
      'ORIGIN_MESSAGE_ID',
      id,
    ];
    await sends.send('%RETRY%lane', [
      { ...testMessage('old', { userProperties }), delayMs: 3_600_000 },
    ]);
    await open();
    await close();
    expect(await consume('g')).toEqual([]);
    expect((await deadLetterResend.page('g', 0, 9)).letters).toMatchObject([
      { messageId: 'id-old' },
    ]);
  });

  test('knows the filter of a group whose members have stopped', async () => {
    await open();
    await send('c1');
    fixture.service.consumers.clientGone('g', null);
    await close();
    expect(status()).toMatchObject({ state: 'closed' });
  });

  test('waits for disk space, and continues at the next leader', async () => {
    await open();
    await send('c1');
    fixture.isDiskFull = true;
    await close();
    expect(status()).toMatchObject({ state: 'closing', problem: expect.stringMatching('disk') });
    fixture = await fixture.successor();
    await consume('g');
    await fixture.clock.advance(1_000);
    await follow();
    expect(await consume('g')).toEqual(['c1']);
  });

  test('returns a retry once, although a member still commits its old offset', async () => {
    await open();
    const queue = { group: 'lane', topic: '%RETRY%lane', queueId: 0 };
    const { metadata, sends, groupOffsets, queues } = fixture.service;
    await metadata.putTopic({ name: queue.topic, type: 'NORMAL', queues: 1, permission: 6 });
    const userProperties = ['RETRY_TOPIC', 'T', propertyName.CHOSEN_QUEUE, '0'];
    await sends.send(queue.topic, [testMessage('c1', { userProperties })]);
    await close();
    await groupOffsets.goBack(queue, 0);
    await fixture.clock.advance(1_000);
    await follow();
    expect(queues.maxOffset('%RETRY%g', 0)).toBe(1);
  });

  test('lets a later reset replay the messages of the lane too', async () => {
    await open();
    await send('c1', 'p1');
    await consume('lane');
    await close();
    await fixture.service.consumers.resetOffset('g', 'T', null, { kind: 'beginning' }, false);
    expect(await consume('g')).toEqual(['c1', 'p1']);
  });

  test('can be followed by a new lane with the same name, and by an ordinary group', async () => {
    await open();
    await close();
    await send('c1');
    await define(CANARY);
    await send('c2');
    expect([await consume('g'), await pull('lane', 0)]).toEqual([['c1'], ['c2']]);
    await close();
    await fixture.service.metadata.deleteGroup('lane');
    expect([fixture.service.lanes.list(), await consume('lane')]).toEqual([[], ['c1', 'c2']]);
  });
});
