import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent, NEW_QUEUES_MS } from '../event.js';
import { newcomers } from '../stage.js';

export const brokerGroupDown: ClusterEvent = {
  name: 'broker-group-down',
  title: 'Broker group down',
  description:
    'All replicas of `broker-b` get SIGKILL. New clients start, and the replicas return after about 50 seconds. Until then, the wait of its messages and of the ordered sends to it does not count.',
  kind: 'fault',
  async run(stage) {
    const service = newcomers('group-down');
    const sends = new AbortController();
    await stage.create(service);
    const fromMs = Date.now();
    await Promise.all(stage.site.hostsOf('broker-b').map((host) => host.stop('broker')));
    await pause(5_000);
    await stage.start(service, sends.signal);
    await pause(fromMs + ROUTE_REFRESH_MS + 10_000 - Date.now());
    sends.abort();
    await stage.boot();
    const down = { brokerGroup: 'broker-b', fromMs, toMs: Date.now() };
    await pause(NEW_QUEUES_MS);
    return { down };
  },
};
