import { setTimeout as pause } from 'node:timers/promises';
import { FLOATING_ADDRESS } from '../../network/installation.js';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const cutLink: ClusterEvent = {
  name: 'cut-link',
  title: 'Link to a follower cut',
  description:
    "For 15 seconds, the hosts of the leader and of one follower do not reach each other. Halfway through, the clients' ARP entry for the floating address is pointed at that follower, as if it had held the address for a moment.",
  kind: 'fault',
  async run({ site, clients }) {
    const leader = await site.leader();
    const { machine } = site.hostsOf('broker-a').find((one) => one !== leader && !one.isWitness)!;
    machine.isolate(true, [leader.machine]);
    await pause(FAULT_MS / 2);
    clients.learnAddress(FLOATING_ADDRESS, machine);
    await pause(FAULT_MS / 2);
    machine.isolate(false, [leader.machine]);
  },
};
