/* Observes one release of Apache RocketMQ, which is the argument. `record.ts` starts it in namespaces. */
import { workWithHosts } from '../live-migration/namespace.js';
import { OldCluster } from '../live-migration/old-cluster.js';
import { observe, type Release } from './outcomes.js';
import { REQUESTS, SINCE_5 } from './requests.js';
import { DELAY_LEVELS } from './trial.js';

const release = process.argv[2] as Release;
const settings = { messageDelayLevel: DELAY_LEVELS, enablePropertyFilter: true };

workWithHosts(async () => {
  const cluster = new OldCluster({ release, isFull: false, settings });
  await cluster.start();
  const address = cluster.masters.get('broker-a')!;
  const requests = Object.keys(REQUESTS).filter(
    (name) => release === '5.5' || !SINCE_5.includes(name),
  );
  return observe({ address, timeoutMs: 40_000, knowsAcknowledged: false }, requests);
});
