import { beforeEach, describe, expect, test } from '@jest/globals';
import { type BrokerRegistration, type RouteTopic } from '@raftmq/protocol';
import { RouteTable } from './route-table.js';

const topic = (name: string, queues = 4): RouteTopic => ({
  name,
  type: 'NORMAL',
  readQueues: queues,
  writeQueues: queues,
  permission: 6,
});

function registration(change: Partial<BrokerRegistration> = {}): BrokerRegistration {
  const nodeId = change.nodeId ?? 0;
  return {
    cluster: 'c',
    brokerGroup: 'g',
    nodeId,
    startedAtMs: 1_000,
    grpcAddress: `h${nodeId}:8081`,
    remotingAddress: '',
    metricsAddress: `h${nodeId}:5557`,
    raftAddress: `h${nodeId}:10912`,
    term: 1,
    leaderId: 0,
    topicsVersion: 10,
    topics: [topic('t')],
    topicsUnchanged: false,
    changedTopics: [],
    changedSinceVersion: 0,
    ...change,
  };
}

let table: RouteTable;
const streams = [{}, {}, {}, {}] as const;

beforeEach(() => {
  table = new RouteTable({ maxGroups: 3, maxTopics: 5 });
});

/** Registers on the stream with the node's number at time 0; '' = taken over. */
const register = (
  change: Partial<BrokerRegistration> = {},
  stream: object = streams[change.nodeId ?? 0]!,
  nowMs = 0,
): string => table.register(registration(change), stream, nowMs).refused;

/** `term/leader: node node` of group g. */
function view(nowMs = 0): string {
  const route = table.cluster(nowMs)[0];
  return route === undefined
    ? 'nothing'
    : `${route.term}/${route.leaderId}: ${route.replicas.map(({ nodeId }) => nodeId).join(' ')}`;
}

describe('the leader', () => {
  test('comes first among the replicas, with their addresses and ages', () => {
    register({ nodeId: 2, leaderId: 1 }, streams[2], 100);
    register({ nodeId: 0, leaderId: 1 }, streams[0], 300);
    register({ nodeId: 1, leaderId: 1 }, streams[1], 200);
    expect(view()).toBe('1/1: 1 0 2');
    expect(table.topicRoute('t', 450)).toEqual([
      {
        cluster: 'c',
        brokerGroup: 'g',
        term: 1,
        leaderId: 1,
        replicas: [
          expect.objectContaining({ nodeId: 1, grpcAddress: 'h1:8081', ageMs: 250 }),
          expect.objectContaining({ nodeId: 0, raftAddress: 'h0:10912', ageMs: 150 }),
          expect.objectContaining({ nodeId: 2, metricsAddress: 'h2:5557', ageMs: 350 }),
        ],
        topic: topic('t'),
      },
    ]);
  });

  test('of an older term never overwrites that of a newer one', () => {
    register({ nodeId: 1, term: 5, leaderId: 1 });
    register({ nodeId: 0, term: 4, leaderId: 0 });
    expect(view()).toBe('5/1: 1 0');
  });

  test('is unknown in a new term until a replica reports it, then stays for that term', () => {
    register({ nodeId: 0, term: 3, leaderId: 0 });
    register({ nodeId: 1, term: 4, leaderId: -1 });
    expect(view()).toBe('4/-1: 0 1');
    register({ nodeId: 1, term: 4, leaderId: 1 });
    register({ nodeId: 0, term: 4, leaderId: -1 });
    register({ nodeId: 2, term: 4, leaderId: 2 });
    expect(view()).toBe('4/1: 1 0 2');
  });

  test('is cleared when it leaves, and restored when it returns in the same term', () => {
    register({ nodeId: 0, leaderId: 0 });
    register({ nodeId: 1, leaderId: 0 });
    table.streamClosed(streams[0]);
    expect(view()).toBe('1/-1: 1');
    register({ nodeId: 0, leaderId: 0 });
    expect(view()).toBe('1/0: 0 1');
  });
});

describe('topics', () => {
  test('come from the leader only', () => {
    register({ nodeId: 1, leaderId: 0, topics: [topic('follower')], topicsVersion: 99 });
    expect(table.topicRoute('follower', 0)).toEqual([]);
    register({ nodeId: 0, leaderId: 0 });
    expect(table.topicRoute('follower', 0)).toEqual([]);
    expect(table.topicRoute('t', 0)).toHaveLength(1);
    expect(table.topicCount).toBe(1);
  });

  test('of a follower are taken when it becomes the leader, without being sent again', () => {
    register({ nodeId: 0, leaderId: 0 });
    register({ nodeId: 1, leaderId: 0, topics: [topic('t'), topic('new')], topicsVersion: 11 });
    register({
      nodeId: 1,
      term: 2,
      leaderId: 1,
      topics: [],
      topicsVersion: 11,
      topicsUnchanged: true,
    });
    expect(table.topicRoute('new', 0)[0]?.leaderId).toBe(1);
  });

  test('of an older version never replace a newer one', () => {
    register({ nodeId: 0, leaderId: 0, topicsVersion: 20 });
    register({ nodeId: 0, leaderId: 0, topicsVersion: 19, topics: [] });
    expect(table.topicRoute('t', 0)).toHaveLength(1);
    register({ nodeId: 0, leaderId: 0, topicsVersion: 21, topics: [] });
    expect(table.topicRoute('t', 0)).toEqual([]);
  });

  test('are kept during an election', () => {
    register({ nodeId: 0, leaderId: 0 });
    register({ nodeId: 1, term: 2, leaderId: -1 });
    expect(table.topicRoute('t', 0)[0]).toMatchObject({ term: 2, leaderId: -1 });
  });

  test('that are omitted are reused from the same stream and version, or else requested', () => {
    register();
    const unchanged = { topics: [], topicsUnchanged: true };
    expect(register(unchanged)).toBe('');
    expect(table.topicRoute('t', 0)).toHaveLength(1);
    expect(register({ ...unchanged, topicsVersion: 11 })).toContain('send the list of topics');
    expect(register(unchanged, {})).toContain('send the list of topics');
    expect(register({ ...unchanged, nodeId: 1 })).toContain('send the list of topics');
  });

  test('can be updated incrementally when the others are known', () => {
    register({ topics: [topic('t'), topic('gone'), topic('grown')] });
    const change = { topicsUnchanged: true, changedSinceVersion: 10 };
    expect(register({ ...change, topicsVersion: 11, changedTopics: ['gone'], topics: [] })).toBe(
      '',
    );
    const more = {
      ...change,
      changedTopics: ['gone', 'grown', 'new'],
      topics: [topic('grown', 9), topic('new', 2)],
    };
    expect(register({ ...more, topicsVersion: 12 })).toBe('');
    expect(
      ['t', 'gone', 'grown', 'new'].map((name) => table.topicRoute(name, 0)[0]?.topic),
    ).toEqual([topic('t'), undefined, ...more.topics]);
    expect(register({ ...more, topicsVersion: 14, changedSinceVersion: 13 })).toContain(
      'send the list of topics',
    );
  });

  test('of several groups make one route each, in order of their names', () => {
    register({ brokerGroup: 'g2', topics: [topic('t', 8)] }, {});
    register({ brokerGroup: 'g1' }, {});
    register({ brokerGroup: 'g3', topics: [] }, {});
    expect(
      table.topicRoute('t', 0).map((route) => [route.brokerGroup, route.topic?.readQueues]),
    ).toEqual([
      ['g1', 4],
      ['g2', 8],
    ]);
    expect(table.cluster(0).map((route) => [route.brokerGroup, route.topic])).toEqual([
      ['g1', null],
      ['g2', null],
      ['g3', null],
    ]);
  });

  test('may be named like built-in JavaScript properties', () => {
    expect(table.topicRoute('__proto__', 0)).toEqual([]);
    register({ topics: [topic('__proto__'), topic('constructor')] });
    expect(table.topicRoute('__proto__', 0)).toHaveLength(1);
    expect(table.topicRoute('toString', 0)).toEqual([]);
  });
});

describe('a replica', () => {
  test('is removed when its stream closes, and the last one removes the group', () => {
    register({ nodeId: 0 });
    register({ nodeId: 1 });
    table.streamClosed(streams[1]);
    expect(view()).toBe('1/0: 0');
    table.streamClosed(streams[0]);
    expect(view()).toBe('nothing');
    expect(table.topicRoute('t', 0)).toEqual([]);
  });

  test('that registered again stays when its old stream closes', () => {
    register({}, streams[0]);
    register({ startedAtMs: 2_000 }, streams[3]);
    table.streamClosed(streams[0]);
    expect(view()).toBe('1/0: 0');
  });

  test('of an older start never replaces one of a newer start', () => {
    register({ startedAtMs: 2_000, grpcAddress: 'new:1' });
    expect(register({ startedAtMs: 1_999, grpcAddress: 'old:1' }, streams[3])).toContain(
      'newer start',
    );
    expect(table.cluster(0)[0]?.replicas[0]?.grpcAddress).toBe('new:1');
  });

  test('expires after the timeout, not before', () => {
    register({ nodeId: 0 }, streams[0], 0);
    register({ nodeId: 1 }, streams[1], 60_000);
    expect(table.expire(119_999, 120_000)).toBe(0);
    expect(table.expire(120_000, 120_000)).toBe(1);
    expect(view()).toBe('1/-1: 1');
    register({ nodeId: 1 }, streams[1], 170_000);
    expect(table.expire(180_000, 120_000)).toBe(0);
    expect(table.expire(290_000, 120_000)).toBe(1);
    expect(table.groupCount + table.replicaCount + table.topicCount).toBe(0);
  });
});

describe('refuses', () => {
  test.each<[string, Partial<BrokerRegistration>]>([
    ['cluster name', { cluster: '' }],
    ['group name', { brokerGroup: '../../etc' }],
    ['node id', { nodeId: 32 }],
    ['node id', { nodeId: -1 }],
    ['leader id', { leaderId: -2 }],
    ['start time', { startedAtMs: 0 }],
    ['term', { term: -1 }],
    ['topics version', { topicsVersion: 2 ** 60 }],
    ['gRPC address is missing', { grpcAddress: '' }],
    ['is not host:port', { grpcAddress: 'nowhere' }],
    ['is not host:port', { raftAddress: 'h:65536' }],
    ['is not host:port', { raftAddress: 'h h:1' }],
    ['invalid name, queue count or permission', { topics: [topic('')] }],
    ['invalid name, queue count or permission', { topics: [topic('t', -1)] }],
  ])('a wrong %s', (reason, change) => {
    expect(register(change, {})).toContain(reason);
    expect(view()).toBe('nothing');
  });

  test('groups beyond the limit, but not replicas of known groups', () => {
    for (const group of ['a', 'b', 'c']) expect(register({ brokerGroup: group }, {})).toBe('');
    expect(register({ brokerGroup: 'd' }, {})).toContain('maxGroups');
    expect(register({ brokerGroup: 'c', nodeId: 1 }, {})).toBe('');
    expect(table.groupCount).toBe(3);
  });

  test('no IPv6 address', () => {
    expect(register({ grpcAddress: '[::1]:8081' })).toBe('');
  });
});

describe('more topics than maxTopics', () => {
  const topics = (names: string): RouteTopic[] => names.split(' ').map((name) => topic(name));
  const routed = (): string => [...table.topicNames(null)].sort().join(' ');

  test('keep the replica and the existing routes; retry topics get a route last', () => {
    register({ topics: topics('%RETRY%old y z') });
    const many = registration({
      topicsVersion: 11,
      topics: topics('%RETRY%a a b c %RETRY%old y z'),
    });
    expect(table.register(many, streams[0], 100)).toMatchObject({ refused: '', omittedTopics: 2 });
    expect(table.expire(150, 100)).toBe(0);
    expect([routed(), table.omittedTopicCount]).toEqual(['%RETRY%old a b y z', 2]);
  });

  test('a lower limit removes no route, and a higher limit adds the omitted ones', () => {
    const limits = { maxGroups: 1, maxTopics: 2 };
    table = new RouteTable(limits);
    register({ topics: topics('a b c') });
    limits.maxTopics = 1;
    register({ topicsVersion: 11, topics: topics('c b a') });
    expect(routed()).toBe('a b');
    limits.maxTopics = 3;
    expect(register({ topicsVersion: 11, topicsUnchanged: true })).toContain('send the list');
    register({ topicsVersion: 11, topics: topics('c b a') });
    expect([routed(), table.omittedTopicCount]).toEqual(['a b c', 0]);
  });
});

describe('a master-slave pair', () => {
  const master = { pairRole: 'master' };
  const slave = { pairRole: 'slave', nodeId: 1, topicsVersion: 8, topics: [topic('old')] };
  const promoted = { ...slave, pairRole: 'master', term: 1_000_000, leaderId: 1 };

  test("has its slave's topics until the master registers", () => {
    register({ ...slave, leaderId: -1 });
    expect([...table.topicNames(null)]).toEqual(['old']);
    register(master);
    register(slave);
    expect([...table.topicNames(null)]).toEqual(['t']);
  });

  test('has the topics of a slave that missed a restart of its master', () => {
    register({ ...master, term: 2 });
    table.streamClosed(streams[0]);
    register({ ...slave, term: 1, leaderId: -1 });
    expect([...table.topicNames(null)]).toEqual(['old']);
  });

  test('has the older topics of a promoted slave', () => {
    register(master);
    register(promoted);
    expect([...table.topicNames(null)]).toEqual(['old']);
  });

  test('keeps its term without replicas, so that the old master does not get the routes', () => {
    register(promoted);
    table.streamClosed(streams[1]);
    expect(table.cluster(0)).toEqual([]);
    expect(table.absentPairs()).toMatchObject([{ term: 1_000_000, replicas: [] }]);
    register(master);
    expect(table.cluster(0)).toMatchObject([{ term: 1_000_000, leaderId: -1 }]);
  });

  test('is forgotten when a master without a slave starts a new history', () => {
    register(promoted);
    table.streamClosed(streams[1]);
    register();
    expect(table.cluster(0)).toMatchObject([{ term: 1, leaderId: 0 }]);
    expect(table.absentPairs()).toEqual([]);
  });
});

describe('the members after a recovery', () => {
  const members = { term: 1_000_001, memberIds: [1] };
  const old = { dataId: 'a', term: 5, memberIds: [0, 1, 2] };
  const ackOf = (change: Partial<BrokerRegistration>) =>
    table.register(registration(change), streams[change.nodeId ?? 0]!, 0);
  beforeEach(() => {
    register({ dataId: 'a', nodeId: 1, leaderId: 1, ...members });
    table.streamClosed(streams[1]);
  });

  test('outlast the replicas, also if an excluded one registers as the leader', () => {
    expect(ackOf(old)).toMatchObject(members);
    expect(ackOf({ ...old, nodeId: 2 })).toMatchObject(members);
  });

  test('do not apply to a new broker group with that name, which replaces them', () => {
    expect(ackOf({ ...old, dataId: '' }).memberIds).toBeUndefined();
    expect(ackOf({ ...old, dataId: 'b' }).memberIds).toBeUndefined();
    expect(ackOf({ ...old, dataId: 'b', nodeId: 2 }).memberIds).toBeUndefined();
  });
});

describe('brokers with different data under one name', () => {
  const owner = { dataId: 'a' };
  const second = { startedAtMs: 2_000, grpcAddress: 'second:1', term: 9, topics: [topic('u')] };

  test.each([
    { nodeId: 0, dataId: 'b' },
    { nodeId: 0, dataId: '' },
    { nodeId: 1, dataId: 'b', leaderId: 1 },
  ])('the earlier start keeps the route in any order, against %j', (change) => {
    register({ ...second, ...change }, streams[3]);
    expect(table.register(registration(owner), streams[0], 0).conflicts).toEqual(['second:1']);
    expect(register({ ...second, ...change }, streams[3])).toContain('the broker at h0:8081');
    expect([view(), [...table.topicNames(null)]]).toEqual(['1/0: 0', ['t']]);
  });

  test('a broker that reports its data ID late leaves nothing behind', () => {
    register(owner);
    register({ ...second, nodeId: 1, leaderId: 1, topicsVersion: 99 });
    register({ ...second, nodeId: 1, leaderId: 1, dataId: 'b' });
    expect([view(), [...table.topicNames(null)]]).toEqual(['1/0: 0', ['t']]);
  });

  test('a moved replica, a rebuilt one and one of an older version are accepted', () => {
    register(owner);
    expect(register({ nodeId: 1, startedAtMs: 2_000 })).toBe('');
    expect(register({ ...second, ...owner }, streams[2])).toBe('');
    expect(register({ ...second, startedAtMs: 3_000 }, streams[3])).toBe('');
  });
});

test('the table is complete once it has the topics of every broker group that a broker knows of', () => {
  const steps: Partial<BrokerRegistration>[] = [
    { brokerGroupCount: 2 },
    { cluster: 'other', brokerGroupCount: 1 },
    { brokerGroup: 'h', nodeId: 1, brokerGroupCount: 2 },
    { brokerGroup: 'h', nodeId: 0, brokerGroupCount: 2 },
  ];
  const seen = [table.isComplete];
  for (const step of steps) {
    expect(register(step, {})).toBe('');
    seen.push(table.isComplete);
  }
  expect(seen).toEqual([false, false, false, false, true]);
});

test('remembers when a broker group was first listed, and when it last got more queues of a topic', () => {
  const growths = (): unknown[] =>
    ['t', 'u'].flatMap((name) => table.topicRoute(name, 0).map((route) => table.lastGrowth(route)));
  register({}, streams[0], 100);
  expect(growths()).toEqual([{ fromQueues: 0, atMs: 100 }]);
  const topics = [topic('t', 8), topic('u')];
  register({ topicsVersion: 11, topics }, streams[0], 200);
  register({ nodeId: 1, topicsVersion: 11, topics }, streams[1], 300);
  expect(growths()).toEqual([
    { fromQueues: 4, atMs: 200 },
    { fromQueues: 0, atMs: 200 },
  ]);
  const change = { topicsUnchanged: true, changedTopics: ['u'], changedSinceVersion: 11 };
  register({ ...change, topicsVersion: 12, topics: [topic('u', 6)] }, streams[0], 400);
  expect(growths()).toEqual([
    { fromQueues: 4, atMs: 200 },
    { fromQueues: 4, atMs: 400 },
  ]);
});
