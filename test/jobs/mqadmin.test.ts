/*
 * Runs the same mqadmin 5.5.0 commands (`Tools.java`) against RaftMQ and against Apache RocketMQ.
 * The outputs must be equal except for the differences in `mqadmin-differences.ts`.
 * `UserTools.java` and `OwnTools.java` run the remaining commands against RaftMQ only.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { CHECKOUT } from '../checkout.js';
import { expectLine, remotingJava, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import {
  DIFFERENCES,
  unequalLines,
  type Step,
} from '../conformance/remoting/mqadmin-differences.js';
import { runWithRocketMq } from '../conformance/remoting/with-rocketmq.js';
import { startCluster } from '../harness/index.js';
import { describeWith, testWith } from '../with-tools.js';

const sourceOf = (name: string): string =>
  readFileSync(join(CHECKOUT, 'test', 'conformance', 'java-remoting', `${name}.java`), 'utf8');
/** The fixed start of the title of each step, in the order in which the steps run. */
const TITLES = [...sourceOf('Tools').matchAll(/^ +(expect|check)\("([^"]+)"/gm)].map(
  ([, kind, text]) => (kind === 'check' ? `then ${text!}` : text!.trim()),
);

interface CheckedStep extends Step {
  /** Whether the output matched the pattern that `Tools.java` expects. */
  readonly matched: boolean;
  readonly lines: string[];
}

function stepsOf(output: readonly string[]): CheckedStep[] {
  expectLine(output, 'DONE');
  const steps: CheckedStep[] = [];
  for (const line of output) {
    const [, verdict, title] = /^(OK|FAILED) (.*)/.exec(line) ?? [];
    if (title !== undefined) steps.push({ title, matched: verdict === 'OK', lines: [] });
    else if (line.trim() !== '') steps.at(-1)?.lines.push(line.trim().replace(/\s+/g, ' '));
  }
  return steps;
}

describeWith(
  'jdk',
  'maven',
  'namespaces',
)('mqadmin on RaftMQ and on Apache RocketMQ', () => {
  let raftMq: CheckedStep[] = [];
  let rocketMq: CheckedStep[] = [];
  beforeAll(async () => {
    const { lines, result } = await runWithRocketMq<[string[], string[]]>(
      'conformance/remoting/mqadmin.ts',
    );
    if (result === undefined) throw new Error(`the program failed:\n${lines.join('\n')}`);
    [raftMq, rocketMq] = [stepsOf(result[0]), stepsOf(result[1])];
  }, SUITE_TIMEOUT_MS);

  test.each(TITLES.map((title, i) => [title, i] as const))('%s', (title, i) => {
    const steps = { RaftMQ: raftMq[i]!, RocketMQ: rocketMq[i]! };
    expect(steps.RaftMQ.title).toContain(title);
    expect(Object.entries(steps).filter(([, { matched }]) => !matched)).toEqual([]);
    expect(unequalLines(steps.RaftMQ, steps.RocketMQ, DIFFERENCES)).toEqual([]);
  });

  test('every step has a test', () => {
    expect([raftMq.length, rocketMq.length]).toEqual([TITLES.length, TITLES.length]);
  });

  test('every listed difference occurs', () => {
    const all = (allowed: typeof DIFFERENCES): string =>
      raftMq.flatMap((step, i) => unequalLines(step, rocketMq[i]!, allowed)).join();
    const unused = DIFFERENCES.filter(
      (one) => all(DIFFERENCES.filter((other) => other !== one)) === all(DIFFERENCES),
    );
    expect(unused.map(({ reason }) => reason)).toEqual([]);
  });
});

testWith('jdk', 'maven')(
  'mqadmin manages users and ACLs in a secured cluster of two broker groups',
  async () => {
    const java = remotingJava('5.5.0');
    const [cluster, other] = await Promise.all([
      startCluster({ dev: true, secure: true, groups: 2 }),
      startCluster({ dev: true, secure: true, replicas: 1, settings: { revealPasswords: 'true' } }),
    ]);
    try {
      const { remoting } = other.nodes.find(({ kind }) => kind === 'broker')!;
      const { accessKey, secretKey } = cluster.credentials!;
      const program = java(cluster.nameserver.grpc, 'UserTools', accessKey, secretKey, remoting);
      await program.ended;
      expect(stepsOf(program.lines).filter(({ matched }) => !matched)).toEqual([]);
    } finally {
      await Promise.all([cluster.stop(), other.stop()]);
    }
  },
  SUITE_TIMEOUT_MS,
);

describeWith('jdk', 'maven')('the commands that only RaftMQ runs', () => {
  let lines: readonly string[] = [];
  beforeAll(async () => {
    const java = remotingJava('5.5.0');
    const cluster = await startCluster({ dev: true, replicas: 1 });
    const { endpoints, nameserver } = cluster;
    const admin = new AdminClient({ endpoints });
    const producer = new Producer({ endpoints });
    const subscriptions = { sessions: '*' };
    const consumer = new SimpleConsumer({
      endpoints,
      group: 'chat',
      subscriptions,
      liteTopics: true,
    });
    try {
      await admin.topics.create({ name: 'sessions', type: 'LITE', queues: 1, permission: 6 });
      await producer.start();
      for (const liteTopic of ['alice', 'carol', 'alice', 'bob', 'alice'])
        await producer.send({ topic: 'sessions', liteTopic, body: 'hello' });
      await consumer.start();
      await consumer.lite.subscribe(['alice']);
      await consumer.ack((await consumer.receive(1, 60_000))[0]!);
      await consumer.lite.subscribe(['bob']);
      const { clients } = await admin.clients.list({ consumerGroup: 'chat' });
      const program = java(nameserver.grpc, 'OwnTools', clients[0]!.clientId);
      await program.ended;
      lines = program.lines;
    } finally {
      admin.close();
      await Promise.all([producer.close(), consumer.close()]);
      await cluster.stop();
    }
  }, SUITE_TIMEOUT_MS);

  test('each works, or says why it does not apply and what to use', () => {
    expect(stepsOf(lines).filter(({ matched }) => !matched)).toEqual([]);
  });

  test('every command of the tool is tested, and the reference has its result', () => {
    const commands = lines
      .find((line) => line.startsWith('COMMANDS '))!
      .split(' ')
      .slice(1);
    expect(commands).toHaveLength(96);
    const results = { expect: 'Works', refused: 'Refused', failsInTool: 'Fails in the tool' };
    const steps = ['Tools', 'UserTools', 'OwnTools'].map(sourceOf).join('');
    const tested = new Map(
      [...steps.matchAll(/^ +(expect|refused|failsInTool)\("(\w+)/gm)].map(([, kind, name]) => [
        name,
        results[kind as keyof typeof results],
      ]),
    );
    expect(commands.filter((name) => !tested.has(name))).toEqual([]);
    const page = readFileSync(join(CHECKOUT, 'docs', 'reference', 'mqadmin.md'), 'utf8');
    const rows = [...page.matchAll(/^\| `(\w+)` \| (Works|Refused|Fails in the tool) \|/gm)];
    expect(rows.map(([, name, result]) => `${name} ${result}`).sort()).toEqual(
      commands.map((name) => `${name} ${tested.get(name)}`).sort(),
    );
  });
});
