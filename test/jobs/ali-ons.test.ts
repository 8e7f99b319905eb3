/* `ali-ons`, a third-party remoting client for Node.js, sends and consumes through two broker groups. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { Program } from '../conformance/harness/program.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { runTool } from '../tools.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'ali-ons');
const WORK = join(CHECKOUT, '.build', 'ali-ons');
const TIMEOUT_MS = 180_000;

let cluster: Cluster;

beforeAll(async () => {
  cpSync(SOURCE, WORK, { recursive: true });
  runTool('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: WORK });
  cluster = await startCluster({ groups: 2, settings: { messageDelayLevel: '1s' } });
}, 900_000);

async function start(scenario: string): Promise<Program> {
  await cluster.createTopic(scenario);
  const args = [join(WORK, 'program.cjs'), scenario, cluster.nameserver.remoting];
  return new Program({ command: process.execPath, args, timeoutMs: TIMEOUT_MS });
}

/** Expects these deliveries in any order, because the topic has a queue at each broker group. */
async function expectDeliveries(program: Program, expected: [string, number][]): Promise<void> {
  const { facts, failure } = await program.ended;
  expect(failure).toBe('');
  const texts = (list: unknown) => (list as object[]).map((one) => JSON.stringify(one)).sort();
  const deliveries = expected.map(([body, reconsumeTimes]) => ({
    body,
    tags: 'paid',
    keys: `key-${body}`,
    reconsumeTimes,
  }));
  expect(texts(facts!['deliveries'])).toEqual(texts(deliveries));
}

test.concurrent.each(['tags', 'sql'])(
  'a consumer with a filter of type %s gets the matching messages, and a failed one again',
  async (scenario) =>
    expectDeliveries(await start(scenario), [
      ['first', 0],
      ['fails', 0],
      ['fails', 1],
    ]),
  2 * TIMEOUT_MS,
);

test.concurrent(
  'a reset succeeds and moves a running consumer, although that responds to no request',
  async () => {
    const program = await start('reset');
    await program.middle;
    const reset = { topic: 'reset', group: 'reset', timestamp: 0, isForce: true };
    const responses = await Promise.all(
      cluster
        .brokers()
        .map((node) => cluster.remoting(node).call('INVOKE_BROKER_TO_RESET_OFFSET', reset)),
    );
    await expectDeliveries(
      program,
      [...'abcdabcd'].map((body) => [body, 0]),
    );
    expect(responses).toMatchObject([{ code: 0 }, { code: 0 }]);
  },
  2 * TIMEOUT_MS,
);
