/* A change by `mqadmin updateBrokerConfig` that a restart undoes is reported until it is configured. */
import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('doctor reports a change of one broker before and after a restart, until it is configured', async () => {
  const cluster = await startCluster();
  const node = cluster.node();
  const { host } = node;
  const update = (value: string): Promise<unknown> =>
    cluster.remoting(node).ok('UPDATE_BROKER_CONFIG', {}, Buffer.from(`brokerIP1=${value}\n`));
  const reported = async (): Promise<string> => {
    const { findings } = await cluster.admin.cluster.diagnose();
    return JSON.stringify(findings.filter(({ code }) => code === 'setting-unsaved'));
  };
  await update('localhost');
  expect(await reported()).toContain('the next restart undoes');
  await update(host);
  expect(await reported()).toBe('[]');

  await update('localhost');
  for (let n = 0; n < 2; n++) {
    await (await node.restart()).ready();
    await cluster.eventually('it is reported', async () =>
      (await reported()).includes('a restart has undone'),
    );
  }
  await (await node.restart({ advertisedHost: 'localhost' })).ready();
  expect(await reported()).toBe('[]');
});
