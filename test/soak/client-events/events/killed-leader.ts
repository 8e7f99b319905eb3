import { setTimeout as pause } from 'node:timers/promises';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const killedLeader: ClusterEvent = {
  name: 'killed-leader',
  title: 'Killed leader',
  description: 'The leader of `broker-a` gets SIGKILL, and is started again after 15 seconds.',
  kind: 'fault',
  async run({ site }) {
    await (await site.leader()).stop('broker');
    await pause(FAULT_MS);
  },
};
