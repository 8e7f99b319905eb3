import { setTimeout as pause } from 'node:timers/promises';
import { type ClusterEvent, NEW_QUEUES_MS } from '../event.js';

export const join: ClusterEvent = {
  name: 'join',
  title: 'Join',
  description:
    'A third broker group with one replica starts, and `raftmq cluster join` gives it a part of the ordered topics.',
  kind: 'operation',
  changesQueues: true,
  async run(stage) {
    await stage.site.addBrokerGroup('broker-c', 1);
    await stage.boot();
    await stage.site.run('cluster', 'join', 'broker-c');
    await pause(NEW_QUEUES_MS);
  },
};
