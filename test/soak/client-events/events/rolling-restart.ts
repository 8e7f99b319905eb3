import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';

export const rollingRestart: ClusterEvent = {
  name: 'rolling-restart',
  title: 'Rolling restart',
  description: 'Each broker and each NameServer gets SIGTERM, and is started again, one at a time.',
  kind: 'operation',
  async run(stage) {
    for (const host of stage.site.hosts)
      for (const service of ['broker', 'namesrv', 'witness'] as const) {
        if (host.running[service] === undefined) continue;
        await host.stop(service, 'SIGTERM');
        await stage.boot();
      }
    // The routes name the floating addresses again, and the clients return to them.
    await pause(ROUTE_REFRESH_MS);
  },
};
