/**
 * RocketMQ's benchmark programs against three replicas, for what they do and not for how fast. Needs Java 11 and Maven.
 *
 *   npm run build && node .build/test/conformance/remoting/benchmarks.js [--example-jar FILE] [ROW]...
 *
 * Those of release 5.5.0; with `--example-jar`, `lib/rocketmq-example-4.9.8.jar` of release 4.9.8, with its client. In each row a
 * producer and the consumer run until both report a rate. Then the leader is killed and comes back: the topic has to grow on, and
 * the group to come to its end. Ends with exit code 0 only when every row did.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { DevCluster } from '@raftmq/simulator';
import { say } from '../../say.js';
import { builtJava, javaWith, type Java, type Running } from './java.js';

const PACKAGE = 'org.apache.rocketmq.example.benchmark';
const [TOPIC, GROUP] = ['BenchmarkTest', 'benchmark_consumer'];
const MESSAGES_AFTER_MIN = 200;

interface Row {
  /** Class and options. */
  readonly producer: string;
  readonly consumer?: string;
  /** What the consumer reads from the file of its option `-e`. */
  readonly expression?: string;
  /** Further topics that have to get messages. */
  readonly fills?: readonly string[];
  /** The programs of 4.9.8 do not have these options. */
  readonly needs5?: true;
  /** Why the programs of 5.5.0 run it only when it is named. */
  readonly notWith5?: string;
}

const packed = (type: string): Row => ({
  producer: `Producer -w 2 -s 8192 -c true -ct ${type}`,
  needs5: true,
});
const ROWS: Readonly<Record<string, Row>> = {
  sync: {
    producer: 'Producer -w 64 -k true -l 4 -m true',
    consumer: '-f TAG -r 0.01 -m true',
    expression: 'tag0 || tag1',
    fills: ['RMQ_SYS_TRACE_TOPIC', `%RETRY%${GROUP}`],
  },
  async: {
    producer: 'Producer -w 1 -y true',
    notWith5: 'on two cores its client never gets to read an answer, whatever the broker',
  },
  delayed: { producer: 'Producer -w 2 -d true -e 1' },
  batch: {
    producer: 'BatchProducer -w 2 -b 16 -k true -l 4',
    consumer: '-f SQL92',
    expression: "TAGS = 'tag1'",
  },
  transaction: { producer: 'TransactionProducer -w 2 -sr 0.1 -su 0.1 -cr 0.5' },
  zlib: packed('ZLIB'),
  lz4: packed('LZ4'),
  zstd: packed('ZSTD'),
};

/** @returns what happened, in words. @throws when that is not what should */
async function play(
  java: Java,
  cluster: DevCluster,
  admin: AdminClient,
  row: Row,
  programs: Running[],
): Promise<string> {
  const namesrv = cluster.ready().namesrv.join(';');
  const start = (words: string): Running => {
    programs.push(java(namesrv, ...`${PACKAGE}.${words} -n ${namesrv}`.split(/ +/)));
    return programs.at(-1)!;
  };
  /** Asks seldom, and again when a leader is missing. */
  const until = <T>(read: () => Promise<T | false>, what: string): Promise<T> =>
    waitFor(
      () =>
        sleep(500)
          .then(read)
          .catch(() => false as const),
      what,
    );
  const stored = async (topic = TOPIC): Promise<number> =>
    (await admin.topics())
      .filter((one) => one.topic.name === topic)
      .flatMap(({ queues }) => queues)
      .reduce((sum, one) => sum + one.maxOffset, 0);

  const producer = start(row.producer);
  // Only classic clients may name this topic.
  await until(async () => (await stored()) > 0, 'the first message makes the topic');
  const file = join(cluster.directory, 'expression');
  writeFileSync(file, row.expression ?? '');
  const consumer = start(
    `Consumer ${row.consumer ?? ''} ${row.expression === undefined ? '' : `-e ${file}`}`,
  );
  for (const { lines } of [producer, consumer])
    await waitFor(() => lines.some((line) => /TPS: *[1-9]/.test(line)), 'a rate is reported');
  const before = await stored();
  await cluster.kill(await cluster.leader());
  await cluster.allUp();
  const atReturn = await until(stored, 'the topic is there');
  assert(atReturn >= before, 'the topic has lost messages');
  await until(async () => (await stored()) > atReturn + MESSAGES_AFTER_MIN, 'sends go on');
  for (const topic of row.fills ?? [])
    await until(async () => (await stored(topic)) > 0, `${topic} gets messages`);
  producer.kill();
  const all = await until(async () => {
    const progress = (await admin.consumerGroups(GROUP))[0]!.progress.filter(
      ({ topic }) => topic === TOPIC,
    );
    const consumed = progress.reduce((sum, { committedOffset }) => sum + committedOffset, 0);
    return consumed === (await stored()) && consumed;
  }, 'the group has come to the end');
  return `${before} messages before the kill, ${all} in the end, all consumed`;
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { 'example-jar': { type: 'string' } },
  });
  if (positionals.some((name) => !(name in ROWS)))
    throw new Error(`the rows are ${Object.keys(ROWS).join(', ')}`);
  const jar = values['example-jar'];
  const version = jar === undefined ? '5.5.0' : '4.9.8';
  javaWith(version, ['Run.java']);
  const java = builtJava(version, 'java-remoting', jar);
  for (const name of positionals.length > 0 ? positionals : Object.keys(ROWS)) {
    const row = ROWS[name]!;
    if (row.needs5 === true && jar !== undefined) continue;
    if (row.notWith5 !== undefined && jar === undefined && positionals.length === 0) {
      say(`Java ${version}, ${name}: NOT RUN, ${row.notWith5}`);
      continue;
    }
    const cluster = await DevCluster.start({ set: ['transactionCheckFirstMs=3s'] });
    const admin = new AdminClient({ endpoints: cluster.endpoints });
    const programs: Running[] = [];
    try {
      say(`Java ${version}, ${name}: ${await play(java, cluster, admin, row, programs)}`);
    } catch (error) {
      process.exitCode = 1;
      const output = programs.flatMap(({ lines }) => [...lines.slice(0, 10), ...lines.slice(-5)]);
      say([`FAILED ${name}: ${String(error)}`, ...output].join('\n'));
    } finally {
      for (const program of programs) program.kill();
      admin.close();
      await cluster.stop();
    }
  }
}

void main();
