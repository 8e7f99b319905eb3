import { setTimeout as pause } from 'node:timers/promises';
import { FLOATING_ADDRESS } from '../../network/installation.js';
import { FAULT_MS, type ClusterEvent } from '../event.js';

export const lostHost: ClusterEvent = {
  name: 'lost-host',
  title: 'Lost host',
  description:
    "The leader's host, which also runs a NameServer, disappears for 15 seconds without closing its connections, and then boots.",
  kind: 'fault',
  async run({ site, clients }) {
    const host = await site.leader();
    host.machine.disappear(clients);
    await host.powerOff();
    await pause(FAULT_MS);
    host.machine.reappear(FLOATING_ADDRESS);
  },
};
