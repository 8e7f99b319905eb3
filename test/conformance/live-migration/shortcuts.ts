/*
 * The ways in which a migration by hand loses or reorders messages, and why `raftmq migrate` does
 * not. This program plays the clients itself, so that it decides when each one acts. The argument is
 * the release of Apache RocketMQ. It prints `OK NAME` after each check. Tests start it in namespaces.
 */
import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { messagesIn, READ_WRITE, READABLE, responseCode, WRITABLE } from '@raftmq/protocol';
import { createCluster, followAdvice, startCluster } from '../../harness/index.js';
import { heartbeatOf, pullFields, sendFields } from '../../harness/remoting-client.js';
import { say } from '../../say.js';
import { workWithHosts } from './namespace.js';
import { cli, NEW_GROUP, NewCluster, ok, spawnCli } from './new-cluster.js';
import { CLUSTER, OldCluster, type OldOptions } from './old-cluster.js';

const release = process.argv[2] as OldOptions['release'];
/** One more than the topic of the delay levels has queues. */
const LEVELS = '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h 1d';
const old = new OldCluster({ release, isFull: false, settings: { messageDelayLevel: LEVELS } });
const fresh = new NewCluster(3);
const INTERVAL_MS = 1_200;
const FLAGS = ['--route-interval', `${INTERVAL_MS}ms`, '--yes'];
const OLD = 'broker-a';
const { SUCCESS, NO_PERMISSION, QUERY_NOT_FOUND } = responseCode;

type Client = ReturnType<OldCluster['at']>;

const masterOf = async (name: string): Promise<string | undefined> =>
  (await old.brokers()).find(({ brokerName }) => brokerName === name)?.brokerAddrs[0];
const at = async (name: string): Promise<Client> => old.at(await waitFor(() => masterOf(name)));
const step = (name: string, topic: string, ...more: string[]): Promise<string> =>
  ok('migrate', name, '--topic', topic, ...FLAGS, ...more);

/** Without `--yes`, a step is a usage error and leaves the route of the topic as it is. */
async function assertAsks(topic: string, ...args: string[]): Promise<void> {
  const before = await old.permissions(topic);
  const { code, stderr } = await cli('migrate', ...args);
  assert.deepEqual([code, await old.permissions(topic)], [2, before]);
  assert.match(stderr, /confirm with --yes/);
}

async function send(
  name: string,
  topic: string,
  body: string | Buffer,
  properties = {},
): Promise<void> {
  await (
    await at(name)
  ).call(
    'SEND_MESSAGE_V2',
    { ...sendFields(topic, properties), c: 'TBW102' },
    { body: Buffer.from(body) },
  );
}

/** Pulls queue 0 from its start, as the group with the topic's name. */
async function pull(name: string, topic: string): Promise<string[] | 'refused'> {
  const response = await (await at(name)).invoke('PULL_MESSAGE', pullFields(topic));
  if (response.code === NO_PERMISSION) return 'refused';
  return response.code === SUCCESS ? messagesIn(response).map(({ body }) => String(body)) : [];
}

async function commit(name: string, topic: string, commitOffset: number): Promise<void> {
  await (await at(name)).call('UPDATE_CONSUMER_OFFSET', { ...pullFields(topic), commitOffset });
}

/** Creates a topic with a stopped consumer group of the same name. */
async function create(topic: string): Promise<void> {
  await old.updateTopic(topic);
  await old.createGroup(topic);
  await commit(OLD, topic, 0);
}

function waitForRoute(topic: string, wanted: Record<string, number>): Promise<unknown> {
  const matches = async (): Promise<boolean> => {
    const permissions = await old.permissions(topic);
    return Object.entries(wanted).every(([name, permission]) => permissions[name] === permission);
  };
  return waitFor(matches, `${topic} has the route ${JSON.stringify(wanted)}`);
}

/** The routes that a topic has during some work, as `OLD/NEW` permissions, and when each was first seen. */
async function routesDuring(topic: string, work: Promise<unknown>): Promise<Map<string, number>> {
  const seen = new Map<string, number>();
  let isDone = false;
  const done = work.finally(() => (isDone = true));
  for (; !isDone; await pause(10)) {
    const permissions = await old.permissions(topic);
    const route = `${permissions[OLD]}/${permissions[NEW_GROUP] ?? '-'}`;
    if (!seen.has(route)) seen.set(route, performance.now());
  }
  await done;
  return seen;
}

/** Starts a step, and waits until it has printed such a line. */
async function stepUntil(line: RegExp, ...words: string[]): Promise<ReturnType<typeof spawnCli>> {
  const running = spawnCli('migrate', ...words, ...FLAGS);
  await waitFor(() => running.lines.some((one) => line.test(one)), String(line)).catch(() =>
    assert.fail(running.lines.join('\n')),
  );
  return running;
}

/** Does what `mqadmin updateBrokerConfig` does at the old broker. */
async function configure(key: string, value: string | number): Promise<void> {
  await (
    await at(OLD)
  ).call('UPDATE_BROKER_CONFIG', {}, { body: Buffer.from(`${key}=${value}\n`) });
}

const CHECKS: Record<string, () => Promise<void>> = {
  async 'a cluster that would replace a broker or refuse the clients cannot join'() {
    const other = await startCluster({ secure: true, settings: { cluster: CLUSTER } });
    const join = async (): Promise<string> =>
      (await other.cli(['migrate', 'join', '--from', old.namesrvAddr, '--yes'])).stderr;
    assert.match(await join(), /both clusters have a broker group named broker-a/);
    await other.stop();
    const secured = await createCluster({
      groups: 0,
      secure: true,
      settings: { cluster: CLUSTER },
    });
    await secured.createGroup('raftmq-b', { settings: { messageDelayLevel: '1s 2s' } });
    await secured.start();
    const { code, stdout } = await secured.cli(['migrate', 'plan', '--from', old.namesrvAddr]);
    assert.equal(code, 1);
    assert.match(stdout, /RaftMQ would refuse the applications of the old cluster/);
    assert.match(
      stdout,
      /the old brokers have messageDelayLevel=1s 5s .* --accept setting:messageDelayLevel/,
    );
    await secured.stop();
    assert.equal((await old.brokers()).length, 1);
  },

  async 'plan names a shorter retention first, and its command removes the difference'() {
    const plan = (): ReturnType<typeof cli> => cli('migrate', 'plan', '--from', old.namesrvAddr);
    await configure('fileReservedTime', 720);
    await configure('transactionCheckMax', 500);
    const { code, stdout } = await plan();
    say(stdout);
    assert.equal(code, 1);
    assert.match(stdout, /Settings that differ:\n  - the old brokers have fileReservedTime=720,/);
    assert.match(
      stdout,
      /transactionCheckMax=500, .* run "raftmq config set transactionCheckMax 500"/,
    );
    assert.doesNotMatch(stdout, /unknown to RaftMQ/);
    await ok(.../run "raftmq (config set retentionMs \d+)"/.exec(stdout)![1]!.split(' '));
    assert.equal((await plan()).code, 0);
  },

  async 'a NameServer of the old broker cannot be left out'() {
    const plan = (...more: string[]): ReturnType<typeof cli> =>
      cli('migrate', 'plan', '--from', old.namesrvAddr, ...more);
    const alias = old.namesrvAddr.replace('.1:', '.2:');
    const gone = '10.0.1.2:1';
    await configure('namesrvAddr', `${old.namesrvAddr};${gone}`);
    assert.match(
      (await plan()).stdout,
      /also registers at the NameServer 10.0.1.2:1, which does not respond/,
    );
    assert.equal((await plan('--accept', `nameserver:${gone}`)).code, 0);
    await configure('namesrvAddr', `${old.namesrvAddr};${alias}`);
    const { code, stdout } = await plan('--accept', `nameserver:${alias}`);
    assert.deepEqual([code, stdout.includes(`--from "${old.namesrvAddr};${alias}"`)], [1, true]);
    await configure('namesrvAddr', old.namesrvAddr);
  },

  async 'the join asks first, and changes no route'() {
    await create('first');
    assert.equal((await cli('migrate', 'join', '--from', old.namesrvAddr)).code, 2);
    assert.equal((await old.brokers()).length, 1);
    await ok('migrate', 'join', '--from', old.namesrvAddr, '--yes');
    assert.equal(await masterOf(NEW_GROUP), `${await fresh.ready()}:10911`);
    for (const topic of ['first', 'TBW102', CLUSTER, `${CLUSTER}_REPLY_TOPIC`])
      assert.deepEqual(Object.keys(await old.permissions(topic)), [OLD]);
  },

  async 'new queues are readable before they are writable'() {
    const routes = await routesDuring('first', step('switch', 'first'));
    assert.deepEqual(
      [...routes.keys()].filter((one) => one !== '6/6'),
      ['6/-', '6/4', '4/6'],
    );
    const writableAtMs = routes.get('6/6') ?? routes.get('4/6')!;
    assert(writableAtMs - routes.get('6/4')! > INTERVAL_MS, 'consumers have time to find them');
  },

  async 'the proxy finds the group for transaction checks, in a route that attracts no sends'() {
    await waitForRoute(CLUSTER, { [NEW_GROUP]: 0 });
  },

  async 'a retry topic gets a route'() {
    await (await at(NEW_GROUP)).call('HEART_BEAT', {}, { body: heartbeatOf('client', 'retrying') });
    await waitForRoute('%RETRY%retrying', { [NEW_GROUP]: READ_WRITE });
  },

  async 'release 5: a change of one topic does not register the others again'() {
    // This is how the command changes the route of an ordered topic, before it tells the brokers.
    const setRoute = (perm: number): Promise<unknown> => {
      const queueDatas = [{ brokerName: NEW_GROUP, readQueueNums: 4, writeQueueNums: 4, perm }];
      const nameserver = old.at(old.namesrvAddr);
      return nameserver.call(
        'REGISTER_TOPIC_IN_NAMESRV',
        { topic: 'first' },
        { body: { queueDatas } },
      );
    };
    await setRoute(READABLE);
    await (await at(NEW_GROUP)).call('HEART_BEAT', {}, { body: heartbeatOf('client', 'second') });
    await waitForRoute('%RETRY%second', { [NEW_GROUP]: READ_WRITE });
    assert.equal((await old.permissions('first'))[NEW_GROUP], READABLE);
    await setRoute(READ_WRITE);
  },

  async 'a send with a stale route is accepted in both directions'() {
    await send(OLD, 'first', 'after the switch');
    await step('rollback', 'first');
    await waitForRoute('first', { [OLD]: READ_WRITE, [NEW_GROUP]: READABLE });
    await send(NEW_GROUP, 'first', 'after the rollback');
    assert.deepEqual(await pull(OLD, 'first'), ['after the switch']);
    assert.deepEqual(await pull(NEW_GROUP, 'first'), ['after the rollback']);
  },

  async 'a stopped group starts at the first message of a large log'() {
    await create('large');
    await step('switch', 'large');
    await send(NEW_GROUP, 'large', 'first');
    await ok('topic', 'create', 'filler');
    const body = Buffer.alloc(4_000_000, 'x');
    for (let sizeBytes = 0; sizeBytes <= 2 ** 30; sizeBytes += body.length)
      await send(NEW_GROUP, 'filler', body);
    const start = async (consumerGroup: string): Promise<unknown> => {
      const fields = { ...pullFields('large'), consumerGroup };
      const response = await (await at(NEW_GROUP)).invoke('QUERY_CONSUMER_OFFSET', fields);
      return response.fields['offset'] ?? response.code;
    };
    assert.deepEqual([await start('large'), await start('unknown')], ['0', QUERY_NOT_FOUND]);
    await ok('topic', 'delete', 'filler', '--yes');
  },

  async 'an ordered topic is not delivered before the previous queues are drained'() {
    await create('ordered');
    await send(OLD, 'ordered', '1');
    const switching = await stepUntil(
      /ordered has a backlog of 1 at broker-a/,
      'switch',
      '--topic',
      'ordered',
      '--order',
      'keep',
    );
    await send(NEW_GROUP, 'ordered', '2');
    assert.deepEqual(await pull(NEW_GROUP, 'ordered'), []);
    await commit(OLD, 'ordered', 1);
    assert.equal(await switching.ended, 0);
    assert.deepEqual(await pull(NEW_GROUP, 'ordered'), ['2']);

    const back = await stepUntil(
      /ordered has a backlog of 1 at raftmq-a/,
      'rollback',
      '--topic',
      'ordered',
    );
    await waitForRoute('ordered', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
    await send(NEW_GROUP, 'ordered', '3');
    await commit(NEW_GROUP, 'ordered', 1);
    await waitForRoute('ordered', { [OLD]: WRITABLE, [NEW_GROUP]: READABLE });
    await send(OLD, 'ordered', '4');
    await pause(3 * INTERVAL_MS);
    assert.equal(await pull(OLD, 'ordered'), 'refused');
    await commit(NEW_GROUP, 'ordered', 2);
    assert.equal(await back.ended, 0);
    assert.deepEqual(await pull(OLD, 'ordered'), ['1', '4']);
  },

  async 'with the strict order, no queue is writable while producers may have the previous route'() {
    await create('strict');
    const forth = await routesDuring('strict', step('switch', 'strict', '--order', 'strict'));
    assert.deepEqual([...forth.keys()], ['6/-', '6/4', '4/4', '4/6']);
    assert(forth.get('4/6')! - forth.get('4/4')! > INTERVAL_MS);
    const back = await routesDuring('strict', step('rollback', 'strict'));
    assert.deepEqual(
      [...back.keys()].filter((one) => one !== '0/4'),
      ['4/6', '4/4', '2/4', '6/4'],
    );
    assert(back.get('2/4')! - back.get('4/4')! > INTERVAL_MS);
  },

  async 'a step whose command has died is run again, as doctor advises'() {
    await create('resumed');
    const words = ['switch', '--topic', 'resumed', '--order', 'strict'];
    (await stepUntil(/sends are paused/, ...words)).kill();
    const terminal = { cli: (args: readonly string[]) => cli(...args) };
    await followAdvice(terminal, 'migration-unfinished', {
      says: 'run the step again',
      // The status names the step, and exits with code 1.
      action: async () => {
        const { stdout } = await cli('migrate', 'status');
        const [, command] = /would release resumed: run "raftmq (.+?)"/.exec(stdout)!;
        await ok(...command!.split(' '), ...FLAGS);
      },
      request: () => send(NEW_GROUP, 'resumed', 'after the step'),
    });
    await step('rollback', 'resumed', '--order', 'none');
    await ok('topic', 'delete', 'resumed', '--yes');
    await (await at(OLD)).call('DELETE_TOPIC_IN_BROKER', { topic: 'resumed' });
  },

  async 'a second command is refused, and a pause ends although its command has died'() {
    await create('abandoned');
    const words = ['switch', '--topic', 'abandoned', '--order', 'strict'];
    const first = await stepUntil(/sends are paused/, ...words);
    first.kill();
    await waitForRoute('abandoned', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
    const isReported = async (): Promise<boolean> =>
      /no command is running that would release abandoned/.test(
        (await cli('migrate', 'status')).stdout,
      );
    await waitFor(isReported, 'status reports the held consumers');
    assert.match((await cli('doctor')).stdout, /a migration step is unfinished/);

    await send(OLD, 'abandoned', 'unread');
    const second = await stepUntil(/abandoned has a backlog/, ...words);
    assert.match(
      (await cli('migrate', ...words, ...FLAGS)).stderr,
      /another command is running: "raftmq migrate switch"/,
    );
    await step('rollback', 'abandoned', '--order', 'none');
    assert.equal(await second.ended, 1);
    assert.match(second.lines.at(-1)!, /another one has taken over: "raftmq migrate rollback"/);
    await commit(OLD, 'abandoned', 1);
    await ok('topic', 'delete', 'abandoned', '--yes');
    await (await at(OLD)).call('DELETE_TOPIC_IN_BROKER', { topic: 'abandoned' });
  },

  async 'a group whose member does not say whether it is orderly keeps its order'() {
    await create('silent');
    const broker = await at(OLD);
    await broker.call('HEART_BEAT', {}, { body: heartbeatOf('mute', 'silent') });
    const { stderr } = await cli('migrate', 'switch', '--topic', 'silent');
    assert.match(stderr, /Order is kept for silent\./);
    assert.match(stderr, /No member of silent says whether it consumes in order/);
    await broker.call('UNREGISTER_CLIENT', { clientID: 'mute', consumerGroup: 'silent' });
    await broker.call('DELETE_TOPIC_IN_BROKER', { topic: 'silent' });
  },

  async 'a change of an ordered topic that was interrupted is completed, not undone'() {
    await create('torn');
    await step('switch', 'torn', '--order', 'keep');
    await send(NEW_GROUP, 'torn', 'waits');
    // A rollback has opened the old broker, and was killed before it stored that.
    const fields = {
      topic: 'torn',
      defaultTopic: 'TBW102',
      topicFilterType: 'SINGLE_TAG',
    };
    const queues = { readQueueNums: 4, writeQueueNums: 4, perm: WRITABLE };
    await (await at(OLD)).call('UPDATE_AND_CREATE_TOPIC', { ...fields, ...queues });
    const back = await stepUntil(/torn has a backlog/, 'rollback', '--topic', 'torn');
    assert.equal(await pull(OLD, 'torn'), 'refused');
    await commit(NEW_GROUP, 'torn', 1);
    assert.equal(await back.ended, 0);
  },

  async 'release 5: a switch continues when a new leader has undone half of its change of the route'() {
    await create('halved');
    const killed = await stepUntil(
      /finding the new queues/,
      'switch',
      '--topic',
      'halved',
      '--order',
      'keep',
    );
    killed.kill();
    await killed.ended;
    const queueDatas = [{ brokerName: OLD, readQueueNums: 4, writeQueueNums: 4, perm: READABLE }];
    await old
      .at(old.namesrvAddr)
      .call('REGISTER_TOPIC_IN_NAMESRV', { topic: 'halved' }, { body: { queueDatas } });
    await step('switch', 'halved');
    await waitForRoute('halved', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
  },

  async 'updateTopic for the whole cluster is handled or reported'() {
    await old.updateTopic('later');
    assert.deepEqual(await old.permissions('later'), { [OLD]: READ_WRITE });
    assert.match(await ok('migrate', 'status'), /^later +- +broker-a /m);
    await step('switch', 'later');
    await old.updateTopic('later', { readQueueNums: 6, writeQueueNums: 6 });
    await waitForRoute('later', { [OLD]: READ_WRITE });
    const { code, stdout } = await cli('migrate', 'status');
    assert.equal(code, 1);
    assert.match(stdout, /topic later: .* has broker-a as readable and writable, not as read-only/);
    await step('switch', 'later');
    await waitForRoute('later', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
    await ok('migrate', 'status');
  },

  async 'status says when the last delayed message is due'() {
    const delays = [[{ DELAY: 18 }, 2 * 3_600_000] as const];
    const timer = [{ TIMER_DELAY_SEC: 36_000 }, 10 * 3_600_000] as const;
    for (const [properties, delayMs] of release === '4.9' ? delays : [...delays, timer]) {
      const dueAtMs = Date.now() + delayMs;
      await send(OLD, 'later', 'x', properties);
      await waitFor(async () => {
        const { topics } = JSON.parse(await ok('migrate', 'status', '--json')) as {
          topics: { name: string; lastDueAtMs: number }[];
        };
        return (
          Math.abs(topics.find(({ name }) => name === 'later')!.lastDueAtMs - dueAtMs) < 60_000
        );
      }, 'the due time');
    }
  },

  async 'status counts the messages of a delay level that the broker does not serve'() {
    await send(OLD, 'later', 'x', { DELAY: 19 });
    await waitFor(
      async () => /^\(unknown topic\) +- +- +0 +1 /m.test(await ok('migrate', 'status')),
      'it is counted',
    );
  },

  async 'a switch takes the permission that the topic has now'() {
    await old.updateTopic('reopened', { perm: READABLE });
    await ok('migrate', 'join', '--yes');
    await old.updateTopic('reopened');
    await step('switch', 'reopened');
    await waitForRoute('reopened', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
  },

  async 'an exception must name one thing, and hides no running broker'() {
    const status = (name: string): ReturnType<typeof cli> =>
      cli('migrate', 'status', '--except', name);
    assert.match((await status('first')).stderr, /ambiguous; give topic:first or group:first/);
    assert.match((await status('misspelled')).stderr, /names no topic/);
    assert.match((await status('group:first')).stdout, /^first +rolled-back +broker-a +0 /m);
    assert.match((await status(OLD)).stdout, /^first +rolled-back +broker-a +1 /m);
  },

  async 'a deposed leader does not keep broker ID 0 or its permissions'() {
    const deposed = await fresh.ready();
    await fresh.signal(deposed, 'SIGSTOP');
    const isReplaced = async (): Promise<boolean> =>
      !((await masterOf(NEW_GROUP)) ?? deposed).startsWith(deposed);
    await waitFor(isReplaced, 'another replica has broker ID 0');
    await fresh.signal(deposed, 'SIGCONT');
    const leader = await fresh.ready();
    await step('rollback', 'later');
    // A registration that the deposed leader sent before its pause arrives only now.
    const topicConfigTable = Object.fromEntries(
      ['later', NEW_GROUP].map((topicName) => [topicName, { topicName, perm: READ_WRITE }]),
    );
    const dataVersion = { timestamp: 1, counter: 1, stateVersion: 1 };
    const names = { clusterName: CLUSTER, brokerName: NEW_GROUP, brokerAddr: `${deposed}:10911` };
    await old.at(old.namesrvAddr).call(
      'REGISTER_BROKER',
      { ...names, brokerId: 0, haServerAddr: '', compressed: false, bodyCrc32: 0 },
      {
        body: {
          filterServerList: [],
          topicConfigSerializeWrapper: { dataVersion, topicConfigTable },
        },
      },
    );
    await waitFor(
      async () => (await masterOf(NEW_GROUP)) === `${leader}:10911`,
      'the leader is back',
    );
    await waitForRoute('later', { [NEW_GROUP]: READABLE });
  },

  async 'a deleted topic leaves no usable route'() {
    await ok('topic', 'delete', 'strict', '--yes');
    await waitForRoute('strict', { [OLD]: READ_WRITE, [NEW_GROUP]: 0 });
  },

  async 'finish refuses while a topic is not switched'() {
    const { code, stdout } = await cli('migrate', 'finish', ...FLAGS);
    assert.equal(code, 1);
    assert.match(stdout, /not switched: first, later/);
  },

  async 'the history can be copied into another cluster'() {
    const archive = await startCluster({ nameserver: true });
    const sides = ['--from', old.namesrvAddr, '--to', archive.nameserver.grpc];
    const copy = spawnCli('migrate', 'copy', ...sides, '--except', `broker:${NEW_GROUP}`);
    await waitFor(
      () => copy.lines.some((line) => line.startsWith('copied 3, lag 0')),
      'the copy',
    ).catch(() => assert.fail(copy.lines.join('\n')));
    copy.kill();
    await archive.stop();
  },

  async 'RaftMQ leaves only when it has delivered everything'() {
    const leaving = await stepUntil(
      /first has a backlog of 1 at raftmq-a/,
      'rollback',
      '--all',
      '--leave',
    );
    await send(NEW_GROUP, 'large', 'delayed', { DELAY: 2 });
    for (const topic of ['first', 'large']) await commit(NEW_GROUP, topic, 1);
    const from = leaving.lines.length;
    const isDue = (): boolean =>
      leaving.lines.some((line, i) => i >= from && /large has a backlog/.test(line));
    await waitFor(
      async () => isDue() && (await pull(NEW_GROUP, 'large')).length === 2,
      'it is due',
    );
    await pause(3 * INTERVAL_MS);
    assert.equal((await old.brokers()).length, 2);
    await commit(NEW_GROUP, 'large', 2);
    assert.equal(await leaving.ended, 0);
    await waitFor(async () => (await old.brokers()).length === 1, 'RaftMQ has left');
    assert.deepEqual(await old.permissions('large'), { [OLD]: READ_WRITE });
  },

  async 'a topic that only an old broker has needs a switch also after finish, which a rollback undoes'() {
    await old.stop(OLD);
    await old.startEmpty();
    await ok('config', 'set', 'autoCreateTopic', 'true');
    await create('kept');
    await ok('migrate', 'join', '--from', old.namesrvAddr, '--yes');
    await assertAsks('kept', 'switch', '--topic', 'kept');
    await step('switch', 'kept');
    const refused = await cli('topic', 'delete', 'kept', '--yes');
    assert.match(refused.stderr, /not deleted, because it would stay read-only at the old brokers/);
    await assertAsks('kept', 'rollback', '--topic', 'kept');
    await assertAsks('TBW102', 'finish');
    const killed = await stepUntil(/checking that nothing is written/, 'finish');
    killed.kill();
    await waitFor(
      async () =>
        /broker-a is read-only, but not known/.test((await cli('migrate', 'status')).stdout),
      'status reports the interrupted finish',
    );
    // The rollback below must ignore this stored exception.
    const finished = await ok('migrate', 'finish', ...FLAGS, '--except', 'topic:kept');
    assert.match(finished, /You can stop broker-a/);
    await waitForRoute('TBW102', { [OLD]: READABLE, [NEW_GROUP]: READ_WRITE });
    await old.updateTopic('late', {}, OLD);
    assert.match((await cli('migrate', 'finish', ...FLAGS)).stdout, /not switched: late/);
    const routes = await routesDuring('late', step('switch', 'late'));
    assert.deepEqual(
      [...routes.keys()]
        .map((one) => one.split('/')[1])
        .filter((one, i, all) => all.indexOf(one) === i),
      ['-', '4', '6'],
    );
    await step('rollback', 'kept');
    await waitForRoute('kept', { [OLD]: READ_WRITE, [NEW_GROUP]: READABLE });
    await waitForRoute('TBW102', { [NEW_GROUP]: 0 });
    await ok('migrate', 'join', '--from', old.namesrvAddr, '--yes');
  },

  async 'finish names a client that still sends to an old broker, and leaves that writable'() {
    await step('switch', 'kept');
    let count = 0;
    let isSending = true;
    const sending = (async () => {
      for (; isSending; await pause(INTERVAL_MS))
        await send(OLD, 'kept', 'x').then(() => commit(OLD, 'kept', ++count));
    })();
    const isNamed = async (): Promise<boolean> => {
      const { stdout } = await cli('migrate', 'finish', ...FLAGS);
      assert.doesNotMatch(stdout, /You can stop/);
      return /topic kept: a client at 10\.0\.1\.1:\d+ still sends to broker-a/.test(stdout);
    };
    await waitFor(isNamed, 'the client is named').finally(() => (isSending = false));
    await sending;
    assert.notEqual((await old.permissions('TBW102'))[OLD]! & WRITABLE, 0);
  },

  async 'restore gives the sends back after finish, while RaftMQ is down'() {
    assert.match(
      await ok('migrate', 'finish', ...FLAGS),
      /You can stop broker-a.* nothing was written for 4.8s/,
    );
    for (const host of fresh.hosts) await fresh.signal(host, 'SIGKILL');
    const words = ['restore', '--from', old.namesrvAddr];
    assert.equal((await cli('migrate', ...words)).code, 2);
    say(await ok('migrate', ...words, '--yes'));
    for (const topic of ['kept', 'late'])
      assert.equal((await old.permissions(topic))[OLD], READ_WRITE);
    await Promise.all(fresh.hosts.map((host) => fresh.startBroker(host)));
    await fresh.ready();
    // The old broker was replaced, so RaftMQ has topics that cannot go back.
    const back = await cli('migrate', 'rollback', '--all', ...FLAGS);
    assert.equal(back.code, 1);
    assert.match(back.stdout, /topic first stays at RaftMQ, because no running old broker has/);
    await waitForRoute('kept', { [OLD]: READ_WRITE, [NEW_GROUP]: READABLE });
    await ok('migrate', 'status');
  },
};

workWithHosts(async () => {
  await old.start();
  await fresh.init('anonymous');
  for (const host of fresh.hosts)
    appendFileSync(fresh.settingsFile(host, 'broker'), `messageDelayLevel: ${LEVELS}\n`);
  await fresh.start();
  const names = Object.keys(CHECKS).filter(
    (name) => release === '5.5' || !name.startsWith('release 5'),
  );
  for (const name of names) {
    await CHECKS[name]!();
    say(`OK ${name}`);
  }
  return names;
});
