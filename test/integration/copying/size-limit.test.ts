/* A copy's size limit leaves room for all messages of its source, wherever they are placed. */
import { beforeAll, expect, test } from '@jest/globals';
import { startCluster, temporaryDirectory, type Cluster } from '../../harness/index.js';

const LIMIT_BYTES = 100_000;
const MESSAGES = 8;

let one: Cluster;
let two: Cluster;

beforeAll(async () => {
  [one, two] = [await startCluster(), await startCluster({ groups: 2 })];
});

const COPIES = {
  async 'restored topic'(from: Cluster, to: Cluster, topic: string) {
    const backup = temporaryDirectory();
    await from.run('backup', '--to', backup);
    await to.run('restore', 'topic', topic, '--from', backup);
  },
  async standby(from: Cluster, to: Cluster, topic: string) {
    const sides = ['--from', from.node().grpc, '--to', to.node().grpc];
    await from.run('mirror', ...sides, '--topic', topic, '--until-caught-up');
  },
};

test.each([
  ['restored topic', 'more', LIMIT_BYTES],
  ['restored topic', 'fewer', 2 * LIMIT_BYTES],
  ['standby', 'more', LIMIT_BYTES],
  ['standby', 'fewer', 2 * LIMIT_BYTES],
] as const)('a %s with %s broker groups fits into its limit', async (kind, count, limitBytes) => {
  const [from, to] = count === 'more' ? [one, two] : [two, one];
  const name = `${kind.split(' ')[0]}-${count}`;
  const config = { name, type: 'NORMAL', queues: 1, permission: 6 } as const;
  await from.admin.topics.create({ ...config, retentionBytes: LIMIT_BYTES });
  for (const node of from.brokers()) {
    const client = from.remoting(node);
    for (let i = 0; i < MESSAGES; i++) await client.send(name, 'x'.repeat(LIMIT_BYTES / 10));
  }
  await COPIES[kind](from, to, name);

  const { retentionBytes, sizeBytes } = await to.admin.topics.getStorage(name);
  const filled = (await to.admin.topics.describe(name)).filter(({ queues }) =>
    queues.some(({ maxOffset }) => maxOffset > 0),
  );
  expect(filled).toHaveLength(1);
  expect(retentionBytes).toBe(limitBytes);
  expect(sizeBytes).toBeLessThanOrEqual(retentionBytes);
});
