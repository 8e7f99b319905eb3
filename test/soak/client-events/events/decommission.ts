import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';

export const decommission: ClusterEvent = {
  name: 'decommission',
  title: 'Decommission',
  description:
    '`raftmq cluster decommission broker-b`. When it has ended, the hosts of that broker group are stopped.',
  kind: 'operation',
  changesQueues: true,
  async run({ site }) {
    await site.run('cluster', 'decommission', 'broker-b', '--yes', '--timeout=240');
    await site.removeBrokerGroup('broker-b');
    await pause(ROUTE_REFRESH_MS);
  },
};
