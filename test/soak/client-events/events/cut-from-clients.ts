import { setTimeout as pause } from 'node:timers/promises';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const cutFromClients: ClusterEvent = {
  name: 'cut-from-clients',
  title: 'Leader cut off from the clients',
  description:
    "For 15 seconds, the leader's host reaches the other servers, but not the clients. No server can observe that, so the pauses have no limit.",
  kind: 'network fault',
  async run({ site, clients }) {
    const { machine } = await site.leader();
    machine.isolate(true, [clients]);
    await pause(FAULT_MS);
    machine.isolate(false, [clients]);
  },
};
