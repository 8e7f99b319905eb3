import { describe, expect, jest, test } from '@jest/globals';
import { AssertionFailure, MqError } from '@raftmq/base';
import {
  type ConsumerGroupStatus,
  type RaftGroupStatus,
  type TopicStatus,
  type UpgradeStatus,
} from '@raftmq/client';
import { RpcError, rpcErrorToMqError } from '@raftmq/rpc';
import { main } from './main.js';
import { MemoryOutput } from './testing.js';

/** What the fake administration client returns; commands reach it through `withAdmin`. */
const fake = {
  calls: [] as unknown[][],
  failure: null as Error | null,
  /** No response ever comes. */
  silent: false,
  topics: [] as TopicStatus[],
  raft: [] as RaftGroupStatus[],
};

/** The summaries of `fake.topics` and of a consumer group, by method. */
function summariesOf({
  brokerGroup,
  group,
  progress,
  conflicts,
}: ConsumerGroupStatus): Record<string, unknown> {
  const config = fake.topics[0]?.topic;
  const brokerGroups = fake.topics.map((one) => one.brokerGroup);
  const figures = { sizeBytes: 1536, inRate: 2.54, outRate: 120.4, consumerGroups: 1, maxLag: 6 };
  const topic = { ...config, ...figures, queues: 4, messages: 28, brokerGroups };
  const diagnosis = { code: 'paused', message: 'It is paused.', remedy: 'Resume it.' };
  const summary = {
    ...group,
    brokerGroups: [brokerGroup],
    lag: 6,
    lagMs: 90_000,
    diagnosis,
    lane: null,
  };
  const inBrokerGroup = (rows: readonly object[]) => rows.map((row) => ({ brokerGroup, ...row }));
  const queues = inBrokerGroup(fake.topics[0]?.queues ?? []);
  return {
    'topics.summarize': { items: config ? [topic] : [], total: config ? 1 : 0, missing: [] },
    'topics.inspect': { config, queues, missing: [] },
    'consumerGroups.summarize': { items: [summary], total: 1, missing: [] },
    'consumerGroups.inspect': {
      summary: {
        ...summary,
        deletedUnread: [],
        lastMinute: { delivered: 0, succeeded: 0, failed: 0 },
      },
      config: group,
      queues: inBrokerGroup(progress),
      conflicts: inBrokerGroup(conflicts),
      missing: [],
    },
  };
}

const PENDING_UPGRADE: UpgradeStatus = {
  state: 'pending',
  formatVersion: 1,
  targetFormatVersion: 2,
  finalizedGroups: [],
  obstacles: [],
  witnesses: [],
  replicas: [
    { brokerGroup: 'broker-a', nodeId: 1, version: '1.2.3', formatVersion: 1, formatVersionMax: 2 },
  ],
};

jest.mock('./connection.js', () => {
  const real = jest.requireActual<object>('./connection.js');
  const resource = (api: string) =>
    new Proxy(
      {},
      {
        get:
          (_, method: string) =>
          (...values: unknown[]) => {
            const name = `${api}.${method}`;
            fake.calls.push([name, ...values]);
            if (fake.silent) return new Promise(() => undefined);
            const known = method === 'raftStatus' && fake.raft.length > 0;
            if (fake.failure !== null && !known) return Promise.reject(fake.failure);
            const responses: Record<string, unknown> = {
              topics: fake.topics,
              cluster: fake.raft,
              copies: { timers: [{}, {}] },
              brokerGroups: [
                {
                  cluster: 'c',
                  name: 'broker-a',
                  term: 2,
                  leaderId: 1,
                  replicas: [
                    {
                      nodeId: 1,
                      grpcAddress: 'h:1',
                      remotingAddress: 'h:2',
                      metricsAddress: 'h:3',
                    },
                  ],
                },
              ],
              consumerGroups: [
                {
                  brokerGroup: 'broker-a',
                  group: { name: 'g', fifo: true, maxAttempts: 5 },
                  progress: [
                    {
                      topic: 't',
                      queueId: 0,
                      committedOffset: 3,
                      maxOffset: 9,
                      inFlight: 2,
                      lag: 6,
                    },
                  ],
                  conflicts: [
                    {
                      topic: 't',
                      choices: [
                        { subscribed: true, filter: '*', clientCount: 6, clientIds: ['c1', 'c2'] },
                        {
                          subscribed: true,
                          filter: "SQL a = '\u001b[2J'",
                          clientCount: 1,
                          clientIds: ['c7'],
                        },
                        { subscribed: false, filter: '', clientCount: 1, clientIds: ['c8'] },
                      ],
                    },
                  ],
                },
              ],
            };
            if (name === 'cluster.upgradeStatus') return Promise.resolve(PENDING_UPGRADE);
            const [status] = responses['consumerGroups'] as ConsumerGroupStatus[];
            if (name === 'topics.inspect' && fake.topics.length === 0)
              return Promise.reject(new MqError('TOPIC_NOT_FOUND', 'there is no such topic'));
            return Promise.resolve(summariesOf(status!)[name] ?? responses[api]);
          },
      },
    );
  const admin = new Proxy({}, { get: (_, api: string) => resource(api) });
  return {
    ...real,
    withAdmin: (_: unknown, work: (client: unknown) => Promise<unknown>) => work(admin),
  };
});

async function run(
  line: string,
  variables: Record<string, string> = {},
): Promise<{ code: number; data: string; notes: string }> {
  const output = new MemoryOutput();
  fake.calls = [];
  const code = await main(line === '' ? [] : line.split(' '), {
    variables,
    output,
    signal: new AbortController().signal,
  });
  return { code, data: output.dataLines.join('\n'), notes: output.noteLines.join('\n') };
}

const topicStatus = (brokerGroup: string): TopicStatus => ({
  brokerGroup,
  topic: { name: 't', type: 'FIFO', queues: 2, permission: 4 },
  queues: [
    { queueId: 0, minOffset: 1, maxOffset: 10 },
    { queueId: 1, minOffset: 0, maxOffset: 5 },
  ],
});

describe('usage', () => {
  test('--version prints the version', async () => {
    expect(await run('--version')).toEqual({ code: 0, data: 'raftmq 0.1.0', notes: '' });
  });

  test('the overview and the next prompt fit a screen of 24 lines and 80 columns', async () => {
    const { code, data } = await run('--help');
    const lines = data.split('\n');
    expect(code).toBe(0);
    expect(lines.length).toBeLessThan(24);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(data).not.toMatch(/\b(sim|chaos)\b/);
  });

  test.each(['', 'topic'])('"raftmq %s" prints its help, as a usage error', async (line) => {
    const { data } = await run(`${line} --help`.trim());
    expect(await run(line)).toEqual({ code: 2, data, notes: '' });
  });

  test('the help of a family lists only its subcommands', async () => {
    const family = await run('topic --help');
    expect(family.data).toMatch(/^ {2}describe +Show a topic's/m);
    expect(family.data).not.toContain('consumer group');
  });

  test.each([
    ['topik list', 'did you mean "raftmq topic"?'],
    ['topic lst', 'did you mean "raftmq topic list"?'],
    ['send', 'did you mean "raftmq message send"?'],
    ['list topics', 'did you mean "raftmq topic list"?'],
    ['status', 'it is a subcommand of raft, migrate'],
    ['topic create t --bad', 'Run "raftmq topic create --help"'],
    ['topic create', "missing required argument 'NAME'"],
    ['consumer reset g', 'does not take "g"; did you mean --group g?'],
    ['message list t', 'did you mean --topic t?'],
    ['topic list t', 'raftmq topic list does not take "t"'],
    ['message send --topic t --body-file /none', 'cannot read --body-file /none'],
    ['topic create t --queues 0', '--queues is "0"'],
    ['topic create t --type FIVO', 'did you mean "FIFO"?'],
    ['bench produce --rte 5', 'did you mean --rate?'],
    ['bench produce --fields tag,body', 'a list of tag, key, property'],
    ['bench produce --topics 10000 --batch 100', 'exceeds 256 MiB'],
    ['bench produce --protocol amqp', 'did you mean "grpc"?'],
    ['dev --replicas 4', 'must be one of 1, 2, 3, 5'],
  ])('%s', async (line, text) => {
    const { code, notes } = await run(line);
    expect(code).toBe(2);
    expect(notes).toContain(text);
  });

  test.each([
    'dev',
    'quickstart',
    'quickstart producer',
    'quickstart consumer',
    'topic create',
    'topic delete',
    'topic list',
    'topic describe',
    'group create',
    'group update',
    'group delete',
    'group list',
    'group describe',
    'message send',
    'message get',
    'message query',
    'message list',
    'message trace',
    'consumer progress',
    'consumer reset',
    'dlq list',
    'dlq resend',
    'dlq discard',
    'cluster list',
    'cluster forget',
    'raft status',
    'raft transfer',
    'bench produce',
    'bench consume',
    'bench pipe',
  ])('%s --help', async (name) => {
    const { code, data } = await run(`${name} --help`);
    expect(code).toBe(0);
    expect(data.startsWith(`Usage: raftmq ${name} `)).toBe(true);
  });
});

describe('failures', () => {
  const unreachable = rpcErrorToMqError(
    new RpcError('UNAVAILABLE', 'refused', { neverBegun: true }),
  );

  test('a failed TLS connection does not suggest a local cluster', async () => {
    fake.failure = unreachable;
    const { notes } = await run('topic delete t --tls --yes');
    fake.failure = null;
    expect(notes).toContain('refused');
    expect(notes).not.toContain('raftmq dev');
  });

  test.each([
    [new MqError('TOPIC_NOT_FOUND', 'no such topic'), 1, 'TOPIC_NOT_FOUND: no such topic'],
    [new MqError('CONFIG_INVALID', 'bad address'), 2, 'bad address'],
    [unreachable, 1, '`raftmq dev` starts'],
    [new MqError('UNAUTHORIZED', 'username cannot be null.'), 1, 'Set RAFTMQ_USER'],
    [new MqError('NOT_IMPLEMENTED', 'no method'), 1, '--namesrv for NameServers'],
    [new Error('odd'), 1, 'raftmq: odd'],
    [new AssertionFailure('impossible'), 70, 'impossible'],
  ])('%s', async (failure, code, text) => {
    fake.failure = failure;
    const result = await run('topic delete t --yes');
    fake.failure = null;
    expect(result.code).toBe(code);
    expect(result.notes).toContain(text);
    expect(result.data).toBe('');
  });
});

test('a change that finds no majority counts the replicas, and refers to doctor', async () => {
  const replica = { lastIndex: 9, commitIndex: 9, appliedIndex: 9, digest: '' };
  const replicas = [
    { ...replica, id: 0, role: 'follower', up: true },
    { ...replica, id: 1, role: 'unknown', up: false },
    { ...replica, id: 2, role: 'unknown', up: false },
  ] as const;
  fake.raft = [{ group: 'broker-a', term: 2, leader: -1, replicas }];
  fake.failure = new MqError('HA_NOT_AVAILABLE', 'no leader responded');
  const { code, notes } = await run('topic delete t --yes');
  [fake.failure, fake.raft] = [null, []];
  expect(code).toBe(1);
  expect(notes).toContain('no leader responded');
  expect(notes).toMatch(/1 of its 3 replicas respond.*raftmq doctor/);
});

test('a mistyped environment variable is named, and changes nothing', async () => {
  const { code, notes } = await run('topic list', { RAFTMQ_ENDPONTS: 'h:1' });
  expect([code, notes]).toEqual([
    0,
    'RAFTMQ_ENDPONTS is not a known environment variable; did you mean RAFTMQ_ENDPOINTS?',
  ]);
});

test('Ctrl-C ends a command that waits for a response', async () => {
  fake.silent = true;
  const controller = new AbortController();
  const output = new MemoryOutput();
  const ended = main(['topic', 'delete', 't', '--yes'], {
    variables: {},
    output,
    signal: controller.signal,
  });
  controller.abort();
  expect(await ended).toBe(1);
  fake.silent = false;
  expect(output.noteLines[0]).toContain('interrupted');
});

describe('administration', () => {
  test('topic create', async () => {
    const { code } = await run('topic create t --type fifo --queues 3 --broker-group broker-b');
    expect(code).toBe(0);
    const topic = { name: 't', type: 'FIFO', queues: 3, permission: 6 };
    expect(fake.calls).toEqual([
      ['topics.inspect', 't'],
      ['topics.createOrUpdate', topic, { brokerGroup: 'broker-b' }],
    ]);
  });

  test('topic create changes only the given fields of an existing topic', async () => {
    fake.topics = [topicStatus('broker-a')];
    await run('topic create t --queues 9');
    fake.topics = [];
    const topic = { name: 't', type: 'FIFO', queues: 9, permission: 4 };
    expect(fake.calls.at(-1)).toEqual(['topics.createOrUpdate', topic, {}]);
  });

  test('group create', async () => {
    await run('group create g --fifo --max-attempts 4 --if-new');
    const group = { name: 'g', fifo: true, maxAttempts: 4 };
    expect(fake.calls).toEqual([['consumerGroups.create', group]]);
  });

  test('topic list shows the totals of all broker groups', async () => {
    fake.topics = [topicStatus('broker-a'), topicStatus('broker-b')];
    expect(JSON.parse((await run('topic list --json')).data)).toMatchObject({
      topics: [
        {
          name: 't',
          type: 'FIFO',
          permission: 4,
          queues: 4,
          messages: 28,
          groups: ['broker-a', 'broker-b'],
        },
      ],
    });
    expect((await run('topic list')).data).toBe(
      'TOPIC  TYPE  PERM  QUEUES  MESSAGES  SIZE    IN/S  OUT/S  GROUPS  MAX LAG  BROKER GROUPS\n' +
        't      FIFO  r-         4        28  1.5KiB   2.5    120       1        6  broker-a broker-b',
    );
    await run('topic list --filter ord --sort size --reverse --offset 5 --limit 10');
    const query = { filter: 'ord', sort: 'size', descending: false, offset: 5, limit: 10 };
    expect(fake.calls).toEqual([['topics.summarize', query]]);
  });

  test('topic describe shows each queue', async () => {
    fake.topics = [topicStatus('broker-a')];
    expect(JSON.parse((await run('topic describe t --json')).data)).toMatchObject({
      name: 't',
      queues: [{ group: 'broker-a', queueId: 0, minOffset: 1, maxOffset: 10 }, { queueId: 1 }],
    });
    fake.topics = [];
    expect((await run('topic describe t')).code).toBe(1);
  });

  test('group list and group describe', async () => {
    expect(JSON.parse((await run('group list --json')).data)).toMatchObject({
      groups: [{ name: 'g', fifo: true, maxAttempts: 5, groups: ['broker-a'] }],
    });
    expect(JSON.parse((await run('group describe g --json')).data)).toMatchObject({
      name: 'g',
      progress: [{ group: 'broker-a', topic: 't', committedOffset: 3, lag: 6, inFlight: 2 }],
      conflicts: [{ group: 'broker-a', topic: 't', choices: [{ filter: '*' }, {}, {}] }],
    });
    expect((await run('group describe g')).data).toMatch(
      /subscribe differently to topic t .*\n {2}\*: 6 clients: c1, c2, …\n {2}SQL a = ' \[2J': 1 client: c7\n {2}not subscribed: 1 client: c8$/,
    );
  });

  test('cluster list', async () => {
    expect(JSON.parse((await run('cluster list --json')).data)).toEqual({
      groups: [
        {
          cluster: 'c',
          group: 'broker-a',
          term: 2,
          leader: 1,
          replicas: [
            {
              id: 1,
              grpc: 'h:1',
              remoting: 'h:2',
              metrics: 'h:3',
              version: '1.2.3',
              formatVersion: 1,
            },
          ],
        },
      ],
      upgrade: 'pending',
    });
    expect((await run('cluster list')).data).toMatch(
      /leader .* 1\.2\.3 +1\n.*"raftmq cluster upgrade finalize"/,
    );
  });

  test('cluster upgrade changes nothing unless the action is finalize', async () => {
    expect((await run('cluster upgrade')).data).toContain('all brokers support 2');
    expect(fake.calls).toEqual([['cluster.upgradeStatus']]);
    expect((await run('cluster upgrade finalise')).code).toBe(2);
    expect(fake.calls).toEqual([]);
  });

  test('cluster forget', async () => {
    expect((await run('cluster forget broker-b --yes')).data).toContain('broker-b is forgotten');
    expect(fake.calls).toContainEqual(['brokerGroups.forget', 'broker-b']);
  });

  test('raft status has the shape that scripts rely on', async () => {
    const replica = {
      id: 0,
      role: 'follower',
      up: true,
      lastIndex: 10,
      commitIndex: 10,
      appliedIndex: 10,
      digest: 'd',
    } as const;
    const group = { group: 'broker-a', term: 3, leader: 1, replicas: [replica] };
    fake.raft = [group];
    expect((await run('raft status --json')).data).toBe(
      '{"groups":[{"group":"broker-a","term":3,"leader":1,"replicas":[{"id":0,"role":"follower",' +
        '"up":true,"lastIndex":10,"commitIndex":10,"appliedIndex":10,"digest":"d"}]}]}',
    );
    expect((await run('raft status')).data.split('\n')).toHaveLength(2);
    fake.raft = [{ ...group, replicas: [{ ...replica, recovery: 'log-unverified' }] }];
    expect((await run('raft status')).data).toContain('follower (recovering: log-unverified)');
    expect((await run('raft status --json')).data).toContain('"recovery":"log-unverified"');
    fake.raft = [{ ...group, replicas: [{ ...replica, installedBytes: 70 }] }];
    expect((await run('raft status')).data).toContain('follower (installing: 70 bytes)');
    fake.raft = [{ ...group, replicas: [{ ...replica, missingArchiveFiles: 2 }] }];
    expect((await run('raft status')).data).toContain(
      '(lacks 2 archive files with older messages)',
    );
  });

  test('a replica that is down has no numbers', async () => {
    const down = { id: 0, role: 'unknown', up: false, digest: '' } as const;
    const replicas = [{ ...down, lastIndex: -1, commitIndex: -1, appliedIndex: -1 }];
    fake.raft = [{ group: 'broker-a', term: 3, leader: 1, replicas }];
    expect((await run('raft status')).data).toMatch(/down +- +- +-$/);
    expect((await run('raft status --json')).data).toContain('"lastIndex":-1');
  });

  test.each([
    ['topic create t --queues 3', { name: 't', type: 'NORMAL', queues: 3, permission: 6 }],
    ['topic delete t --yes', { name: 't' }],
    ['group create g --fifo', { name: 'g', fifo: true, maxAttempts: 17 }],
    ['group update g --max-attempts 3', { name: 'g', maxAttempts: 3 }],
    ['raft transfer broker-a', { group: 'broker-a' }],
  ])('%s --json says what was done', async (line, change) => {
    const { code, data } = await run(`${line} --json`);
    expect([code, JSON.parse(data)]).toEqual([0, change]);
  });

  test('group delete says how many dead letters and retries it deleted', async () => {
    const queues = [{ ...topicStatus('a').queues[0]!, minOffset: 1, maxOffset: 4 }];
    fake.topics = [{ ...topicStatus('broker-a'), queues }];
    expect((await run('group delete g --yes')).data).toBe(
      'consumer group g is deleted, with 3 dead letters and 5 pending retries',
    );
    const { data } = await run('group delete g --json --yes');
    expect(JSON.parse(data)).toEqual({ name: 'g', deadLetters: 3, retries: 5 });
  });

  test('raft transfer', async () => {
    await run('raft transfer broker-a');
    expect(fake.calls).toEqual([['brokerGroups.transferLeadership', 'broker-a', {}]]);
    await run('raft transfer broker-a --to 2');
    expect(fake.calls).toEqual([['brokerGroups.transferLeadership', 'broker-a', { to: 2 }]]);
  });
});
