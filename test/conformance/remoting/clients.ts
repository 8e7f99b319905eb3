/**
 * RocketMQ's classic Java client against three replicas. Needs Java 11 and Maven.
 *
 *   npm run build && node .build/test/conformance/remoting/clients.js [--version 5.5.0]... [--example-jar FILE] [ROUND]...
 *
 * Rounds: `quickstart`, its Producer and Consumer; `calm`, all scenarios, with TLS and compact headers; `restarted` and
 * `quickstart-restarted`, the leader is killed half way and comes back a second later; `lost`, it stays away.
 * Maven Central has the quickstart of 5.5.0, and none of 4.9. For that, name `lib/rocketmq-example-4.9.8.jar` of the release.
 * Ends with exit code 0 only when everything worked.
 */
import { parseArgs } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { DevCluster } from '@raftmq/simulator';
import { builtJava, javaWith, type Java, type Running } from './java.js';
import { say } from '../../say.js';

const QUICKSTART = 'org.apache.rocketmq.example.quickstart';
const QUICKSTART_MESSAGES = 1_000;
const ROUNDS = ['quickstart', 'quickstart-restarted', 'calm', 'restarted', 'lost'];
const SETTINGS = [
  'transactionCheckFirstMs=3s',
  'transactionCheckIntervalMs=3s',
  'defaultMessageRequestMode=POP',
];

/** @param halfWay is done when the producer has sent so far; after it, sends may fail, which the program does not repeat */
async function quickstart(
  java: Java,
  namesrv: string,
  halfWay?: () => Promise<void>,
): Promise<boolean> {
  const idsIn = ({ lines }: Running, pattern: RegExp): Set<string> =>
    new Set(lines.flatMap((line) => pattern.exec(line)?.[1] ?? []));
  const producer = java(namesrv, `${QUICKSTART}.Producer`);
  const sentIds = (): string[] => [...idsIn(producer, /SEND_OK, msgId=(\w+)/)];
  let sentBefore = 0;
  if (halfWay !== undefined) {
    await waitFor(() => sentIds().length >= QUICKSTART_MESSAGES / 2, 'a half is sent');
    await halfWay();
    sentBefore = sentIds().length;
    say(`  killed after ${sentBefore}`);
  }
  await producer.ended;
  const sent = sentIds();
  const consumer = java(namesrv, `${QUICKSTART}.Consumer`);
  let received = 0;
  try {
    await waitFor(() => {
      const ids = idsIn(consumer, /UNIQ_KEY=(\w+)/);
      received = sent.filter((id) => ids.has(id)).length;
      return received === sent.length;
    }, 'the consumer has all messages');
  } finally {
    consumer.kill();
    say(`  ${sent.length} sent, ${received} received`);
    if (received === 0) say(consumer.lines.join('\n'));
  }
  return halfWay === undefined ? received === QUICKSTART_MESSAGES : received > sentBefore;
}

async function scenarios(program: Running, cluster: DevCluster, round: string): Promise<boolean> {
  const { lines } = program;
  const secondHalf = (word: string): Promise<unknown> => {
    program.say(word);
    return program.ended;
  };
  try {
    await waitFor(() => lines.includes('HALF'), 'all scenarios are half way');
    const leader = await cluster.leader();
    if (round === 'calm') await secondHalf('calm');
    else if (round === 'lost') await cluster.whileDown(leader, () => secondHalf('killed'));
    else await cluster.kill(leader).then(() => secondHalf('killed'));
  } catch (error) {
    program.kill();
    say(String(error));
  }
  const passed = lines.filter((line) => line.startsWith('OK ')).map((line) => line.slice(3));
  const done = lines.find((line) => line.startsWith('DONE '));
  const ok = done !== undefined && !lines.some((line) => line.startsWith('FAILED '));
  say(
    ok
      ? `  ${passed.length} passed: ${passed.sort().join(', ')}\n  ${done.slice(5)}`
      : lines.join('\n'),
  );
  return ok;
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      version: { type: 'string', multiple: true, default: ['4.9.8', '5.5.0'] },
      'example-jar': { type: 'string' },
    },
  });
  if (positionals.some((round) => !ROUNDS.includes(round)))
    throw new Error(`the rounds are ${ROUNDS.join(', ')}`);
  for (const version of values.version) {
    const java = javaWith(version);
    const examples = version.startsWith('4.')
      ? builtJava(version, 'java-remoting', values['example-jar'])
      : java;
    for (const round of positionals.length > 0 ? positionals : ROUNDS) {
      say(`Java ${version}, ${round}`);
      const isQuickstart = round.startsWith('quickstart');
      const cluster = await DevCluster.start({ set: isQuickstart ? [] : SETTINGS });
      const namesrv = cluster.ready().namesrv.join(';');
      const options =
        round === 'calm' ? ['-Dtls.enable=true', '-Drocketmq.serialize.type=ROCKETMQ'] : [];
      try {
        const leader = await cluster.leader();
        const kill = round === 'quickstart' ? undefined : () => cluster.kill(leader);
        const ok = isQuickstart
          ? await quickstart(examples, namesrv, kill)
          : await scenarios(java(namesrv, ...options, `Version${version[0]}`), cluster, round);
        if (!ok) process.exitCode = 1;
      } finally {
        await cluster.stop();
      }
    }
  }
}

void main();
