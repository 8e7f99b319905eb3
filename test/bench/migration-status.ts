/*
 * Measures `raftmq migrate status` against Apache RocketMQ with many topics and consumer groups, while
 * a producer sends. The old brokers have their default settings, with which they refuse a send that has
 * waited for 200 ms.
 *
 *   npm run bench -- migration-status [--release 4.9|5.5] [--topics 500]
 *
 * Exits with code 1 if a send fails during a status.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { READ_WRITE } from '@raftmq/protocol';
import { workWithHosts } from '../conformance/live-migration/namespace.js';
import { NewCluster, ok, spawnCli } from '../conformance/live-migration/new-cluster.js';
import { OldCluster } from '../conformance/live-migration/old-cluster.js';
import { runInNamespaces } from '../conformance/remoting/with-rocketmq.js';
import { pullFields, sendFields } from '../harness/remoting-client.js';
import { say } from '../say.js';
import { install } from './peers/install.js';

const SEND_INTERVAL_MS = 5;
const RUNS = 3;

const { values } = parseArgs({
  options: {
    release: { type: 'string', default: '4.9' },
    topics: { type: 'string', default: '500' },
    isolated: { type: 'boolean', default: false },
  },
});
const release = values.release === '4.9' ? '4.9' : '5.5';

/** @returns the failed sends */
async function measure(): Promise<number> {
  const old = new OldCluster({
    release,
    isFull: true,
    settings: { brokerFastFailureEnable: true },
  });
  const fresh = new NewCluster(3);
  await old.start();
  await fresh.init('anonymous');
  await fresh.start();
  const brokers = [...old.masters.values()].map((address) => old.at(address));
  const send = (n: number, topic: string): Promise<unknown> =>
    brokers[n % 2]!.call(
      'SEND_MESSAGE_V2',
      { ...sendFields(topic), c: 'TBW102' },
      { body: Buffer.from('x') },
    );
  const topics = Array.from({ length: Number(values.topics) }, (_, i) => `topic-${i}`);
  const queues = { readQueueNums: 8, writeQueueNums: 8, perm: READ_WRITE, order: false };
  for (const topic of topics)
    for (const [n, broker] of brokers.entries()) {
      const kinds = { defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG', ...queues };
      await broker.call('UPDATE_AND_CREATE_TOPIC', { topic, ...kinds });
      await broker.call('UPDATE_AND_CREATE_TOPIC', {
        ...kinds,
        topic: `%RETRY%${topic}`,
        readQueueNums: 1,
        writeQueueNums: 1,
      });
      await broker.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { body: { groupName: topic } });
      await broker.call('UPDATE_CONSUMER_OFFSET', { ...pullFields(topic), commitOffset: 0 });
      await send(n, topic).catch(() => undefined);
    }
  const timed = async (...words: string[]): Promise<void> => {
    const startMs = performance.now();
    const command = spawnCli('migrate', ...words);
    if ((await command.ended) !== 0) throw new Error(command.lines.slice(-30).join('\n'));
    say(
      `${words[0]} with ${topics.length} topics: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`,
    );
  };
  await timed('join', '--from', old.namesrvAddr, '--yes');
  const [own, ...others] = topics;
  await timed(
    'switch',
    ...others.flatMap((topic) => ['--topic', topic]),
    '--route-interval',
    '1s',
    '--yes',
  );
  await ok('migrate', 'status');

  let sent = 0;
  let failed = 0;
  let isDone = false;
  const sending = (async () => {
    for (; !isDone; await pause(SEND_INTERVAL_MS)) await send(sent++, own!).catch(() => failed++);
  })();
  for (let run = 0; run < RUNS; run++) await timed('status');
  isDone = true;
  await sending;
  say(`${failed} of ${sent} sends have failed`);
  return failed;
}

if (values.isolated) workWithHosts(measure);
else {
  install(release === '4.9' ? 'Release4' : 'Remoting');
  void runInNamespaces<number>(
    'bench/migration-status.ts',
    ...process.argv.slice(2),
    '--isolated',
  ).then(({ lines, result }) => {
    say(lines.join('\n'));
    process.exitCode = result === 0 ? 0 : 1;
  });
}
