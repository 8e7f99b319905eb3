import { expect, test } from '@jest/globals';
import { Lifecycle, loadConfig, silentLogger } from '@raftmq/base';
import { type GroupAddresses } from '../cluster/nameservers/addresses.js';
import { ConsumerTable } from '../leader/consumers/consumer-table.js';
import { SubscriptionWatch } from '../leader/subscriptions/subscription-watch.js';
import { openApis } from './apis.js';
import { type GroupDisks } from '../leader/retention/group-disks.js';
import { type MemoryWatermark } from '../maintenance/health/memory-watermark.js';
import { brokerSettings } from '../config/settings.js';
import { FakeMessaging } from '../testing/fake-messaging.js';
import { ManualClock } from '../testing/single-node.js';

test('a client that has moved to another replica keeps its in-flight messages', async () => {
  const clock = new ManualClock();
  const messaging = new FakeMessaging();
  const subscriptions = new SubscriptionWatch({
    clock,
    logger: silentLogger,
    consumerTable: new ConsumerTable({ clock, maxClients: 1, expiryMs: 1 }),
  });
  const lifecycle = new Lifecycle(silentLogger);
  const { registry } = openApis({
    settings: loadConfig(brokerSettings, { flags: {} }),
    secret: null,
    addresses: { forPeers: () => [] } as unknown as GroupAddresses,
    messaging: Object.assign(messaging, { subscriptions, overlaps: { recording: () => null } }),
    disk: {} as GroupDisks,
    memory: {} as MemoryWatermark,
    clock,
    logger: silentLogger,
    lifecycle,
    isConnected: () => true,
    draining: () => false,
  });
  registry.grpc.seen('client', { group: 'g' });
  await clock.advance(200_000);
  expect(registry.size).toBe(0);
  // The leader hears of every client, and knows better when one is silent.
  expect(messaging.gone).toEqual([]);
  await lifecycle.close(1_000);
});
