import { beforeAll, expect, test } from '@jest/globals';
import { Mirror, TopicCopy, verifyMirror } from '@raftmq/cli';
import { AdminClient } from '@raftmq/client';
import { copyStoredMessage, storedBody } from '@raftmq/protocol';
import { raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

/* Each test has its own topic. A faulty copier is simulated by appending chosen records. */

interface Side {
  readonly cluster: Cluster;
  readonly admin: AdminClient;
  readonly client: TestRemotingClient;
}

const COPY_NAME = 'mirror-standby';
let active: Side;
let standby: Side;

async function start(): Promise<Side> {
  const cluster = await startCluster({
    settings: { autoCreateTopic: true, flushDiskType: 'ASYNC_FLUSH' },
  });
  return { cluster, admin: cluster.admin, client: cluster.remoting() };
}

beforeAll(async () => {
  [active, standby] = await Promise.all([start(), start()]);
});

async function send(topic: string, ids: readonly string[], side = active): Promise<void> {
  for (const id of ids) await side.client.send(topic, `body ${id}`, { UNIQ_KEY: id, size: 'L' });
}

async function mirror(topic: string, from = active, to = standby): Promise<void> {
  const [source, target] = [from, to].map(({ cluster }) => cluster.clientOptions);
  const one = new Mirror({ name: 'standby', from: source!, to: target!, topics: [topic] });
  await one.round().finally(() => one.close());
}

function verify(
  topic: string,
  from = active.admin,
  to = standby.admin,
): ReturnType<typeof verifyMirror> {
  const { signal } = new AbortController();
  const onProgress = (): void => undefined;
  return verifyMirror({ from, to, topics: [topic], copyName: COPY_NAME, signal, onProgress });
}

/** Each finding as `kind count`, followed by the message ID of its first example. */
async function findings(...args: Parameters<typeof verify>): Promise<string[]> {
  return (await verify(...args)).findings.map(({ kind, count, examples }) =>
    `${kind} ${count} ${examples[0]!.messageId ?? ''}`.trim(),
  );
}

/** Sends the messages `a`, `b` and `c`, and stores what `choose` makes of them at the standby. */
async function copyFaultily(
  topic: string,
  choose: (records: Buffer[]) => { record: Buffer; sourceOffset: number; queueId?: number }[],
): Promise<void> {
  await send(topic, ['a', 'b', 'c']);
  const { brokerGroup, topics } = (await active.admin.copies.describe({ topic }))[0]!;
  const { records } = await active.admin.copies.read({ brokerGroup, topic, queueId: 0, offset: 0 });
  await standby.admin.topics.create(topics[0]!.topic);
  const copy = await TopicCopy.open(standby.admin, { name: COPY_NAME, topic });
  await copy.append({ brokerGroup, queueId: 0, generation: topics[0]!.generation }, []);
  const target = (await standby.admin.copies.describe({ topic }))[0]!.topics[0]!;
  await standby.admin.copies.append({
    ...target.copies[0]!,
    brokerGroup,
    topic,
    nextOffset: 3,
    messageGroups: [],
    generation: target.generation,
    queues: target.topic.queues,
    copies: choose([...records]).map((one) => ({ queueId: 0, ...one })),
  });
}

test('the command exits with code 0 until one message is removed from the standby', async () => {
  const sides = ['--from', active.cluster.endpoints, '--to', standby.cluster.endpoints];
  await send('purged', ['first']);
  await mirror('purged');
  expect(await raftmqInProcess(['mirror', 'verify', ...sides])).toMatchObject({
    code: 0,
    stdout: 'equal: compared 1 messages in 1 topics\n',
  });
  await standby.admin.topics.purge('purged');
  await send('purged', ['second']);
  await mirror('purged');
  const { code, stdout } = await raftmqInProcess(['mirror', 'verify', ...sides, '--json']);
  const examples = [{ queueId: 0, offset: 0, messageId: 'first' }];
  expect([code, JSON.parse(stdout)]).toMatchObject([
    1,
    {
      equal: false,
      compared: 1,
      findings: [{ topic: 'purged', kind: 'deleted-at-target', examples }],
    },
  ]);
});

test('without --name, the command finds the name of the only mirror', async () => {
  await send('named', ['a']);
  const from = active.cluster.clientOptions;
  const to = standby.cluster.clientOptions;
  const one = new Mirror({ name: 'east', from, to, topics: ['named'] });
  await one.round().finally(() => one.close());
  const sides = ['--from', from.endpoints, '--to', to.endpoints, '--topic', 'named'];
  expect(await raftmqInProcess(['mirror', 'verify', ...sides])).toMatchObject({ code: 0 });
  expect(await raftmqInProcess(['mirror', 'verify', ...sides, '--name', 'west'])).toMatchObject({
    code: 1,
  });
});

test.each([
  ['dropped', [0, 2], ['missing 1 b']],
  ['last-dropped', [0, 1], ['missing 1 c']],
  ['doubled', [0, 1, 1, 2], ['extra 1 b']],
  ['swapped', [0, 2, 1], ['out-of-order 1 b', 'missing 1 b']],
])('a copy that is %s is found', async (topic, offsets, expected) => {
  await copyFaultily(topic, (records) =>
    offsets.map((sourceOffset) => ({ record: records[sourceOffset]!, sourceOffset })),
  );
  expect(await findings(topic)).toEqual(expected);
});

const flip = (record: Buffer, at: number): Buffer =>
  Buffer.from(record).fill(record[at]! ^ 1, at, at + 1);

test.each<[string, (record: Buffer, other: Buffer) => Buffer]>([
  ['compression', (record) => flip(record, 39)],
  ['flag', (record) => flip(record, 19)],
  ['born time', (record) => flip(record, 47)],
  ['retry count', (record) => flip(record, storedBody(record).byteOffset - record.byteOffset - 13)],
  ['id', (record) => copyStoredMessage(record, { properties: { UNIQ_KEY: 'x' } })],
  ['property size', (record) => copyStoredMessage(record, { properties: { size: null } })],
  ['property added', (record) => copyStoredMessage(record, { properties: { added: '1' } })],
  ['body', (_, other) => copyStoredMessage(other, { properties: { UNIQ_KEY: 'b' } })],
  ['queue', (record) => record],
])('a copy that differs in its %s is found', async (field, change) => {
  const topic = field.replace(' ', '-');
  await copyFaultily(topic, (records) =>
    records.map((record, sourceOffset) =>
      sourceOffset === 1
        ? { record: change(record, records[0]!), sourceOffset, queueId: Number(field === 'queue') }
        : { record, sourceOffset },
    ),
  );
  const examples = [{ offset: 1, detail: expect.stringContaining(field) }];
  expect((await verify(topic)).findings).toMatchObject([{ kind: 'different', count: 1, examples }]);
});

test('lag, retention at the source and loss are told apart', async () => {
  await send('aging', ['a']);
  expect(await findings('aging')).toEqual(['missing-topic 1']);
  await mirror('aging');
  await active.admin.topics.purge('aging');
  expect(await verify('aging')).toMatchObject({ equal: true, compared: 0, deletedAtSource: 1 });
  await send('aging', ['b', 'c']);
  expect(await findings('aging')).toEqual(['behind 2 b']);
  await active.admin.topics.purge('aging');
  expect(await findings('aging')).toEqual(['never-copied 2']);
  await mirror('aging');
  expect(await findings('aging')).toEqual(['never-copied 2']);
});

test('messages sent to the standby, and copies of a deleted topic, are extra', async () => {
  await send('extra', ['a']);
  await mirror('extra');
  await send('extra', ['foreign'], standby);
  expect(await findings('extra')).toEqual(['extra 1 foreign']);
  await active.admin.topics.delete('extra');
  await send('extra', ['a']);
  expect(await findings('extra')).toEqual(['extra 2 a', 'behind 1 a']);
});

test('a missing consumer group, and an offset that skips a message, are found', async () => {
  const commit = (side: Side, commitOffset: number): Promise<unknown> =>
    side.client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('offsets'), commitOffset });
  await send('offsets', ['a', 'b']);
  await mirror('offsets');
  await commit(active, 1);
  expect(await findings('offsets')).toContain('missing-group 1');
  await mirror('offsets');
  expect(await findings('offsets')).toEqual([]);
  await commit(standby, 2);
  expect(await findings('offsets')).toEqual(['offset-ahead 1 b']);
});

test('retries are compared, and delayed messages and open transactions are named', async () => {
  await send('waiting', ['a']);
  const offset = (await active.client.pull('waiting'))[0]!.physicalOffset;
  await active.client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('waiting'), commitOffset: 1 });
  await mirror('waiting');
  for (const delayLevel of [18, -1])
    await active.client.ok('CONSUMER_SEND_MSG_BACK', { group: 'waiting', offset, delayLevel });
  expect((await verify('waiting')).equal).toBe(false);
  await mirror('waiting');
  expect(await verify('waiting')).toMatchObject({ equal: true, compared: 3 });
  await active.client.send('waiting', 'later', { UNIQ_KEY: 'later', DELAY: 18 });
  expect(await findings('waiting')).toEqual(['pending 1 later']);
  await active.client.send('waiting', 'half', { TRAN_MSG: true, PGROUP: 'senders' }, { f: 4 });
  expect(await findings('waiting')).toEqual(['pending 2']);
});

test('after a switchover, both directions are compared', async () => {
  await send('back', ['a']);
  await mirror('back');
  await send('back', ['b'], standby);
  await mirror('back', standby, active);
  const sides = [standby.admin, active.admin] as const;
  expect(await verify('back', ...sides)).toMatchObject({ equal: true, compared: 2 });
  await send('back', ['never mirrored']);
  expect(await findings('back', ...sides)).toEqual(['extra 1 never mirrored']);
});

test('a topic of many pages is compared completely', async () => {
  for (let i = 0; i < 9; i++) await active.client.send('large', Buffer.alloc(500_000, i));
  await mirror('large');
  expect(await verify('large')).toMatchObject({ equal: true, compared: 9 });
});

test('what cannot be read is never equal', async () => {
  const down = new AdminClient({ endpoints: '127.0.0.1:1' });
  expect(await findings('large', active.admin, down).finally(() => down.close())).toEqual([
    'unreadable 1',
  ]);
  expect(await findings('misspelled')).toEqual(['unreadable 1']);
  await expect(verify('large', active.admin, active.admin)).rejects.toThrow('both sides');
});
