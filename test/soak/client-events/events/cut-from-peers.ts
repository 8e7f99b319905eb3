import { setTimeout as pause } from 'node:timers/promises';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const cutFromPeers: ClusterEvent = {
  name: 'cut-from-peers',
  title: 'Leader cut off from its peers',
  description: "For 15 seconds, the leader's host reaches the clients, but no other server.",
  kind: 'fault',
  async run({ site }) {
    const leader = await site.leader();
    const others = site.hosts.filter((host) => host !== leader).map(({ machine }) => machine);
    leader.machine.isolate(true, others);
    await pause(FAULT_MS);
    leader.machine.isolate(false, others);
  },
};
