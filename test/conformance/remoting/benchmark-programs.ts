/*
 * RocketMQ's benchmark programs against three replicas, as a functional test.
 *
 * In each row, a producer and the consumer run until both report a rate. Then the leader is killed
 * and restarts: the topic must keep growing, and the consumer group must reach its end.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { messagesIn, TOOLS_GROUP } from '@raftmq/protocol';
import {
  remotingJava,
  SUITE_TIMEOUT_MS,
  type ClientVersion,
  type Java,
  type Running,
} from './java.js';
import { startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, TestRemotingClient } from '../../harness/remoting-client.js';
import { testWith } from '../../with-tools.js';

const PACKAGE = 'org.apache.rocketmq.example.benchmark';
const TOPIC = 'BenchmarkTest';
const GROUP = 'benchmark_consumer';
const MESSAGES_AFTER_MIN = 200;

interface Row {
  /** Class and options. */
  readonly producer: string;
  readonly consumer?: string;
  /** What the consumer reads from the file of its option `-e`. */
  readonly expression?: string;
  /** Further topics that have to get messages. */
  readonly fills?: readonly string[];
  /** Checks the bodies that one queue holds at the end. */
  readonly check?: (bodies: readonly Buffer[]) => void;
  /** The programs of 4.9.8 do not have these options. */
  readonly needs5?: true;
  /** Why the row does not run with the programs of 5.5.0. */
  readonly notWith5?: string;
}

/**
 * `TransactionProducer` writes its decisions into the body: the one after the send, then the one for
 * the first check. Without `TRANSACTION_CHECK_TIMES`, it rolls back at every check instead.
 */
function checkOutcomes(bodies: readonly Buffer[]): void {
  const states = ['commit', 'rollback', 'unknown'];
  const outcomes = bodies.map((body) =>
    states[body[16]!] === 'unknown' ? `${states[body[17]!]} at the check` : states[body[16]!],
  );
  assert.deepEqual(new Set(outcomes), new Set(['commit', 'commit at the check']));
}

/** The bodies in queue 0 of the topic. */
async function storedBodies(address: string): Promise<Buffer[]> {
  const client = new TestRemotingClient(address);
  const bodies: Buffer[] = [];
  try {
    for (;;) {
      const fields = {
        ...pullFields(TOPIC),
        consumerGroup: TOOLS_GROUP,
        queueOffset: bodies.length,
      };
      const messages = messagesIn(await client.call('PULL_MESSAGE', fields));
      if (messages.length === 0) return bodies;
      bodies.push(...messages.map(({ body }) => body));
    }
  } finally {
    client.socket.destroy();
  }
}

const compressed = (type: string): Row => ({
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
    notWith5: 'on two cores its client never reads a response, with any broker',
  },
  delayed: { producer: 'Producer -w 2 -d true -e 1' },
  batch: {
    producer: 'BatchProducer -w 2 -b 16 -k true -l 4',
    consumer: '-f SQL92',
    expression: "TAGS = 'tag1'",
  },
  transaction: {
    producer: 'TransactionProducer -w 2 -sr 0.1 -su 0.1 -cr 0.5',
    check: checkOutcomes,
  },
  zlib: compressed('ZLIB'),
  lz4: compressed('LZ4'),
  zstd: compressed('ZSTD'),
};

/** Runs one row, and adds the programs that it starts to `programs`. */
async function play(
  java: Java,
  cluster: Cluster,
  admin: AdminClient,
  row: Row,
  programs: Running[],
): Promise<void> {
  const namesrv = cluster.nameserver.grpc;
  const start = (words: string): Running => {
    programs.push(java(namesrv, ...`${PACKAGE}.${words} -n ${namesrv}`.split(/ +/)));
    return programs.at(-1)!;
  };
  /** Polls twice a second, and retries while there is no leader. */
  const until = <T>(read: () => Promise<T | false>, what: string): Promise<T> =>
    waitFor(
      () =>
        sleep(500)
          .then(read)
          .catch(() => false as const),
      what,
    );
  const stored = async (topic = TOPIC): Promise<number> =>
    (await admin.topics.list())
      .filter((one) => one.topic.name === topic)
      .flatMap(({ queues }) => queues)
      .reduce((sum, one) => sum + one.maxOffset, 0);

  const producer = start(row.producer);
  // Only remoting clients may use this topic name.
  await until(async () => (await stored()) > 0, 'the first message creates the topic');
  const file = join(cluster.directory, 'expression');
  writeFileSync(file, row.expression ?? '');
  const consumer = start(
    `Consumer ${row.consumer ?? ''} ${row.expression === undefined ? '' : `-e ${file}`}`,
  );
  for (const { lines } of [producer, consumer])
    await waitFor(() => lines.some((line) => /TPS: *[1-9]/.test(line)), 'a rate is reported');
  const before = await stored();
  await (await cluster.leader()).kill();
  await cluster.ready();
  const atReturn = await until(stored, 'the topic is there');
  assert(atReturn >= before, 'the topic has lost messages');
  await until(async () => (await stored()) > atReturn + MESSAGES_AFTER_MIN, 'sends go on');
  for (const topic of row.fills ?? [])
    await until(async () => (await stored(topic)) > 0, `${topic} gets messages`);
  producer.kill();
  await until(async () => {
    const progress = (await admin.consumerGroups.describe(GROUP))[0]!.progress.filter(
      ({ topic }) => topic === TOPIC,
    );
    const consumed = progress.reduce((sum, { committedOffset }) => sum + committedOffset, 0);
    return consumed === (await stored()) && consumed;
  }, 'the group has come to the end');
  row.check?.(await storedBodies(cluster.endpoints.split(';')[0]!));
}

/** @param exampleJar returns the jar with the programs; by default, they are those of 5.5.0 */
export function benchmarkSuite(version: ClientVersion, exampleJar?: () => string): void {
  const is5 = version === '5.5.0';
  const rows = Object.entries(ROWS).filter(
    ([, row]) => (is5 ? row.notWith5 : row.needs5) === undefined,
  );
  testWith('jdk', 'maven').each(rows)(
    `benchmark programs of RocketMQ ${version}: %s`,
    async (_, row) => {
      const java = remotingJava(version, exampleJar?.());
      const cluster = await startCluster({
        dev: true,
        settings: { transactionCheckFirstMs: '3s' },
      });
      const admin = new AdminClient({ endpoints: cluster.endpoints });
      const programs: Running[] = [];
      try {
        await play(java, cluster, admin, row, programs);
      } catch (cause) {
        const output = programs.flatMap(({ lines }) => [...lines.slice(0, 10), ...lines.slice(-5)]);
        throw new Error([String(cause), ...output].join('\n'), { cause });
      } finally {
        for (const program of programs) program.kill();
        admin.close();
        await cluster.stop();
      }
    },
    SUITE_TIMEOUT_MS,
  );
}
