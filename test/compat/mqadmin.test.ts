/*
 * Runs the same mqadmin 5.5.0 commands (`Tools.java`) against RaftMQ and against Apache RocketMQ.
 * The outputs must be equal except for the differences in `mqadmin-differences.ts`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { DevCluster } from '@raftmq/simulator';
import { CHECKOUT } from '../checkout.js';
import { expectLine, remotingJava, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import {
  DIFFERENCES,
  unequalLines,
  type Step,
} from '../conformance/remoting/mqadmin-differences.js';
import { runWithRocketMq } from '../conformance/remoting/with-rocketmq.js';
import { describeWith, testWith } from '../with-tools.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'java-remoting', 'Tools.java');
/** The fixed start of the title of each step, in the order in which the steps run. */
const TITLES = [...readFileSync(SOURCE, 'utf8').matchAll(/^ +(expect|check)\("([^"]+)"/gm)].map(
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
    const cluster = await DevCluster.start({ secure: true, groups: 2 });
    try {
      const { accessKey, secretKey } = cluster.credentials!;
      const program = java(cluster.ready().namesrv.join(';'), 'UserTools', accessKey, secretKey);
      await program.ended;
      expect(stepsOf(program.lines).filter(({ matched }) => !matched)).toEqual([]);
    } finally {
      await cluster.stop();
    }
  },
  SUITE_TIMEOUT_MS,
);
