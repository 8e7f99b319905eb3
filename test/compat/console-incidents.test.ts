/* What the console shows during an incident. The last view of each test is saved as a screenshot. */
import { beforeAll, expect, test } from '@jest/globals';
import { type Page } from 'playwright-core';
import { useConsole } from '../console/fixture.js';
import { CONSUMER_KINDS } from '../integration/admin/incident-consumers.js';
import { Filler, MIB } from '../integration/storage/full-disk-fixture.js';
import { describeWith } from '../with-tools.js';

describeWith('chromium')('the console during an incident', () => {
  const settings = { diskCheckIntervalMs: '100' };
  const app = useConsole({ dev: false, nameserver: true, replicas: 3, settings });
  beforeAll(async () => {
    // A replica gets its simulated disk at its start.
    for (const node of app.cluster.brokers()) {
      node.disk = { totalBytes: 1024 * MIB };
      await node.restart();
    }
  });
  const shows = async (path: string, ...texts: (string | RegExp)[]): Promise<Page> => {
    const page = await app.tab.open(path);
    for (const text of texts) await page.getByText(text).first().waitFor();
    return page;
  };

  test('a remoting group that fails every message', async () => {
    const { cluster } = app;
    await cluster.createTopic('billing');
    const node = await cluster.leader();
    const sender = cluster.remoting(node);
    for (let i = 0; i < 8; i++) await sender.send('billing', 'body');
    const listener = (): Promise<boolean> => Promise.resolve(false);
    const member = { cluster, node, name: 'billing', clientId: 'a', filter: '*', listener };
    await CONSUMER_KINDS['remoting-push']!.start(member);
    await shows(
      '/groups/billing',
      /^8 of 8 deliveries failed .* 8 messages are waiting for a retry/,
    );
    await shows('/groups/billing?tab=open', 'The failed messages wait for their retry');
    await shows('/', 'The cluster works, but needs attention', 'Messages fail');
  });

  test('a backlog that fills the disk is shown on the pages of its topic and its group', async () => {
    const { cluster, admin } = app;
    await cluster.createTopic('orders');
    await admin.consumerGroups.create({ name: 'shipping', fifo: false, maxAttempts: 5 });
    const target = { kind: 'beginning' } as const;
    await admin.consumerGroups.resetOffsets({ consumerGroup: 'shipping', topic: 'orders', target });
    const filler = new Filler(cluster, await cluster.producer());
    while (filler.sent < 16) await filler.send();
    for (const node of cluster.brokers())
      node.disk = { totalBytes: 64 * MIB, otherBytes: 51 * MIB };
    await filler.finding('topic-refused');
    const finding = /Sends to topic orders are refused.* group shipping has not consumed/;
    for (const path of ['/', '/groups/shipping']) await shows(path, finding);
    await shows(
      '/topics/orders?tab=settings',
      finding,
      'Sends are refused',
      /^3 ?d.*default of the broker/,
    );
    for (const node of cluster.brokers()) node.disk = { totalBytes: 1024 * MIB };
  });

  test('an outage is one finding', async () => {
    const [survivor, ...others] = app.cluster.brokers();
    await app.tab.open('/');
    for (const node of others) await node.stop();
    await app.cluster.eventually(
      'the survivor has no leader',
      async () => (await app.cluster.adminAt(survivor!).cluster.diagnose()).isDown,
    );
    const page = await shows('/', 'The cluster is down', /^\d+ consequences$/);
    expect(await page.getByText('The replica does not respond').first().isVisible()).toBe(false);
    expect(await app.tab.accessibilityViolations()).toEqual([]);
  });
});
