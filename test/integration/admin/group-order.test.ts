import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('a gRPC member without a Telemetry stream shows that its group is unordered', async () => {
  const cluster = await startCluster();
  await cluster.admin.consumerGroups.create({ name: 'billing', fifo: false, maxAttempts: 17 });
  const open = () => cluster.admin.lanes.open({ name: 'canary', group: 'billing', percent: 10 });
  await expect(open()).rejects.toThrow('the order of consumption is unknown');
  const heartbeat = { group: { name: 'billing' }, clientType: 'PUSH_CONSUMER' };
  await cluster.grpc().open('Heartbeat', heartbeat).first;
  await expect(open()).resolves.toEqual({ warnings: [] });
});
