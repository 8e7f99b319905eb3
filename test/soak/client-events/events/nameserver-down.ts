import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';
import { newcomers } from '../stage.js';

export const nameServerDown: ClusterEvent = {
  name: 'nameserver-down',
  title: 'NameServer down',
  description:
    'The first of the three NameServers gets SIGKILL, and returns after 35 seconds. Meanwhile, new clients start.',
  kind: 'fault',
  async run(stage) {
    const service = newcomers('namesrv-down');
    const sends = new AbortController();
    await stage.create(service);
    await stage.site.hosts[0]!.stop('namesrv');
    await Promise.all([stage.start(service, sends.signal), pause(ROUTE_REFRESH_MS)]);
    sends.abort();
  },
};
