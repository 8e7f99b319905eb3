/* The console in Chromium while replicas and whole broker groups fail. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries, type NodeInfo } from '@raftmq/client';
import { type Locator, type Page } from 'playwright-core';
import { ConsoleTab } from '../console/browser.js';
import { useConsole } from '../console/fixture.js';
import { credentialsOf, startCluster, type Cluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

describeWith('chromium')('the console shows the cluster', () => {
  const app = useConsole({ groups: 2, replicas: 3, autoRestart: false });

  /** A secured cluster whose consumer fails. It starts first, because a sample takes up to 30 s. */
  let secured: Cluster;
  let securedUrl: string;

  beforeAll(async () => {
    const acl = roleEntries('owner', { topics: ['orders'] });
    const users = [
      { name: 'owner', acl },
      { name: 'oncall', type: 'Super' as const },
      { name: 'former', enabled: false },
    ];
    secured = await startCluster({
      secure: true,
      dev: true,
      autoRestart: false,
      users,
      settings: { forwardHoldMs: 300 },
    });
    await secured.createTopic('orders');
    await secured.admin.consumerGroups.create({ name: 'billing', fifo: false, maxAttempts: 1 });
    await secured.pushConsumer({
      group: 'billing',
      subscriptions: { orders: '*' },
      listener: () => Promise.reject(new Error('no such customer')),
    });
    const producer = await secured.producer();
    for (let i = 0; i < 12; i++) await producer.send({ topic: 'orders', body: 'x' });
    securedUrl = (await secured.spawnConsole()).url;
  });

  /** Replaces the tab of the test. */
  async function openSecured(): Promise<Page> {
    await app.tab.page.close();
    app.tab = await ConsoleTab.create(app.browser, securedUrl);
    return app.tab.open('/');
  }

  const nodesOf = async (group: string): Promise<NodeInfo[]> =>
    (await app.admin.cluster.diagnose()).nodes.filter(({ brokerGroup }) => brokerGroup === group);
  const leaderOf = (group: string): Promise<NodeInfo> =>
    waitFor(
      async () => (await nodesOf(group)).find(({ role }) => role === 'leader'),
      `${group} has a leader`,
    );
  const kill = ({ brokerGroup, nodeId }: NodeInfo): Promise<void> =>
    app.cluster.node(nodeId, brokerGroup).kill();
  const card = ({ brokerGroup, nodeId }: NodeInfo): Locator =>
    app.tab.page
      .getByRole('list', { name: `Replicas of ${brokerGroup}` })
      .getByRole('listitem')
      .filter({ hasText: `Replica ${nodeId}` });

  test('a new cluster explains how to send the first message', async () => {
    const page = await app.tab.open('/');
    await page.getByRole('heading', { name: 'Send your first message' }).waitFor();
    expect(await app.tab.accessibilityViolations()).toEqual([]);
  });

  test('leadership is transferred after a preview, and the digests are compared', async () => {
    const from = await leaderOf('broker-b');
    const to = (await nodesOf('broker-b')).find(({ nodeId }) => nodeId !== from.nodeId)!;
    const page = await app.tab.open('/cluster');
    await page.getByRole('row', { name: /^127.0.0.1:\d+ 6 of 6 replicas registered/ }).waitFor();
    await page.setViewportSize({ width: 1_366, height: 768 });
    expect(await app.tab.linesOfFact('Version')).toBe(1);
    const dialog = page.getByRole('dialog');
    await page.getByRole('button', { name: 'Transfer leadership' }).last().click();
    await dialog.getByLabel('New leader').selectOption(String(to.nodeId));
    await dialog.getByText(`from replica ${from.nodeId} to replica ${to.nodeId}.`).waitFor();
    await dialog.getByText(`raftmq raft transfer broker-b --to ${to.nodeId}`).waitFor();
    await dialog.getByRole('button', { name: 'Transfer leadership' }).click();
    await card(to).getByText('Leader').waitFor();
    await page.getByText(`Replica ${from.nodeId} transferred the leadership`).waitFor();

    await page.getByRole('button', { name: 'Compare replicas' }).click();
    await dialog.getByRole('button', { name: 'Compare replicas' }).click();
    await dialog.getByText('All replicas have identical state').first().waitFor();
  });

  test('a killed leader: the open page shows its successor, the cause and the downtime', async () => {
    const old = await leaderOf('broker-a');
    const page = await app.tab.open('/cluster');
    await card(old).getByText('Leader').waitFor();
    await kill(old);

    const election = page
      .getByRole('listitem')
      .filter({ hasText: 'broker-a:' })
      .filter({ hasText: `Replica ${old.nodeId} lost its connections` });
    await election.getByText(/^No leader for [\d.]+ m?s$/).waitFor();
    const successor = await leaderOf('broker-a');
    expect(await election.innerText()).toContain(`replica ${successor.nodeId} became the leader`);
    await card(successor).getByText('Leader').waitFor();
    await card(old).getByText('Down').waitFor();
    expect(await card(old).getByRole('definition').allInnerTexts()).toEqual(
      Array(8).fill('unknown'),
    );
  });

  test('with one broker group down, the other is still displayed', async () => {
    await app.admin.topics.create({ name: 'orders', type: 'NORMAL', queues: 2, permission: 6 });
    for (const node of await nodesOf('broker-a')) if (node.up) await kill(node);

    const page = await app.tab.open('/cluster');
    await page.getByRole('heading', { name: 'broker-a Unavailable' }).waitFor();
    await page.getByRole('heading', { name: 'broker-b Available' }).waitFor();
    await card(await leaderOf('broker-b'))
      .getByText('Leader')
      .waitFor();

    await page.getByRole('link', { name: 'Topics' }).click();
    await page.getByRole('link', { name: 'orders' }).waitFor();
    await page.getByText('Broker group broker-a did not respond').waitFor();

    await page.getByRole('link', { name: 'Overview' }).click();
    await page.getByText('Broker group broker-a is down').waitFor();
    expect(await page.getByRole('link', { name: /^Lag/ }).innerText()).toContain('unknown');
    await page.getByRole('button', { name: '中文' }).click();
    await page.getByText('Broker 组没有 Leader，无法接收消息；3 个副本中有 0 个响应。').waitFor();
    expect(await app.tab.accessibilityViolations()).toEqual([]);
  });

  test('a group whose messages become dead letters needs attention', async () => {
    const page = await openSecured();
    await app.tab.logIn('admin', credentialsOf('admin').secretKey);
    await page.getByText('The cluster works, but needs attention').waitFor();
    await page
      .getByRole('row', { name: /Many dead letters/ })
      .getByRole('link')
      .click();
    await page.locator('.verdict').getByText('12 messages became dead letters').waitFor();
    await page.getByRole('link', { name: 'See the dead letters' }).click();
    await page.waitForURL(/dead-letters.*billing/);
  });

  test('without a leader, a first login shows the outage, and no traffic', async () => {
    const owner = secured.as('owner').cluster;
    const survivor = await secured.follower();
    await Promise.all(
      secured
        .brokers()
        .filter((node) => node !== survivor)
        .map((node) => node.kill()),
    );
    const page = await openSecured();
    await waitFor(
      () =>
        secured.admin.access.whoAmI().then(
          () => false,
          () => true,
        ),
      'the users of the survivor are outdated',
    );
    expect(await owner.history({ topic: 'orders' })).toMatchObject({
      samples: [],
      missing: [{ reason: expect.stringContaining('cannot check credentials') }],
    });
    const api = `${securedUrl}/api/v1`;
    for (const user of ['oncall', 'former']) {
      const data = { user, password: credentialsOf('former').secretKey };
      expect((await page.request.post(`${api}/session`, { data })).status()).toBe(401);
    }

    await app.tab.logIn('oncall', credentialsOf('oncall').secretKey);
    await page.getByText('1 of 3 replicas respond').waitFor();
    expect((await page.request.get(`${api}/access/users`)).status()).toBe(503);
  });
});
