import { setTimeout as pause } from 'node:timers/promises';
import { ROUTE_REFRESH_MS, type ClusterEvent } from '../event.js';

const SENDS_MS = 20_000;

export const drain: ClusterEvent = {
  name: 'drain',
  title: 'Drain and resume',
  description:
    '`raftmq cluster drain broker-b`. After 35 seconds, that broker group must get no unordered message, also in a topic that a new producer creates with its first send. Then `raftmq cluster resume`.',
  kind: 'operation',
  async run(stage) {
    await stage.site.run('cluster', 'drain', 'broker-b');
    await pause(ROUTE_REFRESH_MS);
    const fromMs = Date.now();
    const service = { name: 'drain', label: 'new ', kinds: ['normal'], modes: [] } as const;
    await Promise.all([stage.start(() => service, AbortSignal.timeout(SENDS_MS)), pause(SENDS_MS)]);
    const drained = { brokerGroup: 'broker-b', fromMs, toMs: Date.now() };
    // A send that is still in flight may go to the resumed broker group.
    await pause(3_000);
    await stage.site.run('cluster', 'resume', 'broker-b');
    await pause(ROUTE_REFRESH_MS);
    return { drained };
  },
};
