import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

test('a lane with a retry topic closes while a delayed message of another topic waits', async () => {
  const cluster = await startCluster();
  const { consumerGroups, lanes } = cluster.admin;
  const client = cluster.remoting();
  await cluster.createTopic('reminders', 'DELAY');
  await client.send('reminders', 'later', { TIMER_DELAY_SEC: 3_600 });
  await consumerGroups.create({ name: 'billing', fifo: false, maxAttempts: 17 });
  await lanes.open({ name: 'canary', group: 'billing', percent: 10, unordered: true });
  await client.call('PULL_MESSAGE', { ...pullFields('%RETRY%canary'), consumerGroup: 'canary' });
  const lane = await lanes.close('canary', { signal: AbortSignal.timeout(60_000) });
  expect(lane.state).toBe('closed');
});
