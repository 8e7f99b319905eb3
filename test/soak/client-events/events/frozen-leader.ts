import { setTimeout as pause } from 'node:timers/promises';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const frozenLeader: ClusterEvent = {
  name: 'frozen-leader',
  title: 'Frozen leader',
  description: 'The leader gets SIGSTOP, and continues after 15 seconds.',
  kind: 'fault',
  async run({ site }) {
    const { child } = (await site.leader()).running.broker!;
    child.kill('SIGSTOP');
    await pause(FAULT_MS);
    child.kill('SIGCONT');
  },
};
