/*
 * Property-based round trip: any message that either protocol accepts comes out of each way of
 * copying equal for the consumers of both protocols, in the order of its queue.
 */
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import fc from 'fast-check';
import { waitFor } from '@raftmq/base/testing';
import { Migration } from '@raftmq/cli';
import { topicTypes, type TopicType } from '@raftmq/protocol';
import { raftmqInProcess } from '../../../harness/index.js';
import { TEST_SEED } from '../../../seed.js';
import { expectEqualResend } from './dead-letters.js';
import { topicPlans } from './messages.js';
import { Side } from './side.js';

const RUNS = 2;
const SHRINK_MS = 300_000;
const shrinks = process.env['RAFTMQ_TEST_SEED'] !== undefined;

let source: Side;
let target: Side;
let topicCount = 0;

beforeAll(async () => {
  [source, target] = await Promise.all([Side.start(), Side.start()]);
});

/** Runs `check` on fresh topics of the source. A seed that is given also shrinks a failing input. */
function forAnyTraffic(
  types: readonly TopicType[],
  check: (topics: readonly string[]) => Promise<void>,
): Promise<void> {
  const property = fc.asyncProperty(topicPlans(types), async (plans) => {
    try {
      await check(
        await Promise.all(plans.map((plan) => source.fill(`${plan.type}-${topicCount++}`, plan))),
      );
    } finally {
      await Promise.all([source.clear(), target.clear()]);
    }
  });
  return fc.assert(property, {
    seed: TEST_SEED,
    numRuns: RUNS,
    unbiased: true,
    endOnFailure: !shrinks,
    ...(shrinks && { interruptAfterTimeLimit: SHRINK_MS }),
    reporter({ failed, errorInstance, counterexample }) {
      if (!failed) return;
      const input = shrinks ? `\nInput: ${fc.stringify(counterexample)}` : '';
      throw new Error(
        `Repeat with RAFTMQ_TEST_SEED=${TEST_SEED}\n${String(errorInstance)}${input}`,
      );
    },
  });
}

function without(...types: readonly TopicType[]): readonly TopicType[] {
  return topicTypes.filter((type) => !types.includes(type));
}

async function expectEqualCopy(topic: string, copy = topic): Promise<void> {
  expect(await target.read(copy)).toEqual(await source.read(topic));
}

describe(`any message is equal for consumers of both protocols (seed ${TEST_SEED})`, () => {
  test('after a mirror', () =>
    forAnyTraffic(topicTypes, async (topics) => {
      const sides = ['--from', source.cluster.endpoints, '--to', target.cluster.endpoints];
      const { stdout } = await raftmqInProcess([
        'mirror',
        ...sides,
        '--interval=1s',
        '--until-caught-up',
      ]);
      await Promise.all(topics.map((topic) => expectEqualCopy(topic)));
      // The mirror names every LITE topic, because it does not copy subscriptions.
      expect(stdout.match(/(problem|not carried over): (?!.*of type LITE).*/g)).toBeNull();
      expect(await raftmqInProcess(['mirror', 'verify', ...sides])).toEqual({
        code: 0,
        stdout: expect.stringMatching(/^equal/),
        stderr: expect.any(String),
      });
    }));

  test('after restore topic', () =>
    forAnyTraffic(topicTypes, async (topics) => {
      const backup = join(source.cluster.directory, `backup-${topicCount}`);
      await source.cluster.run('backup', '--to', backup);
      for (const topic of topics) {
        const words = ['restore', 'topic', topic, '--from', backup, '--as', `${topic}-restored`];
        const result = await raftmqInProcess([...words, '--endpoints', target.cluster.endpoints]);
        // The consumers' view is checked first, so that the test does not depend on the command's own check.
        await expectEqualCopy(topic, `${topic}-restored`).catch((error: unknown) => {
          throw new Error(`${String(error)}\nThe command returned: ${JSON.stringify(result)}`);
        });
        expect(result).toMatchObject({ code: 0 });
      }
    }));

  test('after a migration', () =>
    forAnyTraffic(without('LITE', 'PRIORITY'), async (topics) => {
      const [from, to] = [source, target].map(({ cluster }) => [cluster.nameserver.grpc]);
      const migration = new Migration({ from: from!, to: to!, except: [] });
      try {
        const copied = await waitFor(async () => {
          const round = await migration.round();
          return round.copied + round.lag === 0 && round;
        }, 'the migration has copied everything');
        await Promise.all(topics.map((topic) => expectEqualCopy(topic)));
        const verified = await migration.verify(() => undefined);
        expect([...copied.obstacles, ...verified.obstacles]).toEqual([]);
      } finally {
        migration.close();
      }
    }));

  test.each(['remoting', 'grpc'] as const)('after the resend of a %s dead letter', (protocol) =>
    forAnyTraffic(without('LITE'), async (topics) => {
      await Promise.all(topics.map((topic) => expectEqualResend(source, topic, protocol)));
    }),
  );
});
