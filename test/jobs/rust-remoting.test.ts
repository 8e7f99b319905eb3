/* `rocketmq-client-rust`, a third-party remoting client, sends and consumes in each of its modes. */
import { join, resolve } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { Program } from '../conformance/harness/program.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { pullFields } from '../harness/remoting-client.js';
import { runTool } from '../tools.js';
import { describeWith } from '../with-tools.js';

const SOURCE = join(CHECKOUT, 'test', 'conformance', 'rust-remoting');
/** The first build of the 300 crates takes minutes of CPU time. Set the variable to share it. */
const WORK = resolve(CHECKOUT, process.env['CARGO_TARGET_DIR'] ?? join('.build', 'rust-remoting'));
const TIMEOUT_MS = 180_000;

describeWith('cargo')('rocketmq-client-rust', () => {
  let cluster: Cluster;

  beforeAll(async () => {
    const args = ['build', '--locked', '--quiet', '--target-dir', WORK];
    runTool('cargo', args, { cwd: SOURCE, timeoutMs: 3_000_000 });
    const settings = {
      messageDelayLevel: '1s',
      transactionCheckFirstMs: 1_000,
      transactionCheckIntervalMs: 1_000,
    };
    cluster = await startCluster({ replicas: 3, nameserver: true, settings });
  }, 3_600_000);

  /** @returns the body and `reconsumeTimes` of each delivery, in order */
  async function deliveries(scenario: string): Promise<string[]> {
    await cluster.createTopic(scenario, 'MIXED');
    if (scenario === 'pop') {
      const mode = { topic: scenario, consumerGroup: scenario, mode: 'POP', popShareQueueNum: 0 };
      await cluster.remoting().ok('SET_MESSAGE_REQUEST_MODE', {}, mode);
    }
    const { facts, failure } = await new Program({
      command: join(WORK, 'debug', 'rust-remoting'),
      args: [scenario, cluster.nameserver.remoting],
      timeoutMs: TIMEOUT_MS,
    }).ended;
    expect(failure).toBe('');
    if (scenario === 'pop') {
      // The client ignores a refused acknowledgment. That of the retry may not be sent before it ends.
      const { fields } = await cluster.remoting().ok('QUERY_CONSUMER_OFFSET', pullFields(scenario));
      expect(['1', '4']).toContain(fields['offset']);
    }
    const all = facts!['deliveries'] as { body: string; reconsumeTimes: number }[];
    return all.map(({ body, reconsumeTimes }) => `${body} ${reconsumeTimes}`);
  }

  test.concurrent.each([
    ['push', ['fails 0', 'fails 1', 'first 0', 'last 0', 'third 0']],
    // The client does not report its retry limit, so any higher count could make it discard the retry.
    ['pop', ['fails 0', 'fails 0', 'first 0', 'last 0', 'third 0']],
    ['transactions', ['check 0', 'commit 0']],
  ])(
    '%s: delivers %j',
    async (scenario, expected) => expect((await deliveries(scenario)).sort()).toEqual(expected),
    2 * TIMEOUT_MS,
  );

  test.concurrent.each([
    ['orderly', ['first 0', 'fails 0', 'fails 1', 'third 0', 'last 0']],
    ['lite-pull', ['first 0', 'fails 0', 'third 0', 'last 0']],
  ])(
    '%s: delivers %j in this order',
    async (scenario, expected) => expect(await deliveries(scenario)).toEqual(expected),
    2 * TIMEOUT_MS,
  );
});
