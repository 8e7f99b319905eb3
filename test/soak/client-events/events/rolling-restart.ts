import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';

export const rollingRestart: ClusterEvent = {
  name: 'rolling-restart',
  title: 'Rolling restart',
  description:
    'Each NameServer and each broker gets SIGTERM, and is started again: one replica of each broker group at a time.',
  kind: 'operation',
  async run(stage) {
    for (const id of [0, 1, 2]) {
      const hosts = ['broker-a', 'broker-b'].map((name) => stage.site.hostsOf(name)[id]!);
      await Promise.all(hosts.map((host) => host.stop('broker', 'SIGTERM')));
      await hosts[0]!.stop('namesrv', 'SIGTERM');
      await stage.boot();
    }
    // The routes name the floating addresses again, and the clients return to them.
    await pause(ROUTE_REFRESH_MS);
  },
};
