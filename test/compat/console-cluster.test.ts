/* The console in Chromium while replicas and whole broker groups fail. */
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type NodeInfo } from '@raftmq/client';
import { type Locator } from 'playwright-core';
import { useConsole } from '../console/fixture.js';
import { describeWith } from '../with-tools.js';

describeWith('chromium')('the console shows the cluster', () => {
  const app = useConsole({ groups: 2, replicas: 3, autoRestart: false });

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
    await election.getByText(/^Downtime [\d.]+ m?s$/).waitFor();
    const successor = await leaderOf('broker-a');
    expect(await election.innerText()).toContain(`replica ${successor.nodeId} became the leader`);
    await card(successor).getByText('Leader').waitFor();
    await card(old).getByText('Down').waitFor();
    expect(await card(old).getByRole('definition').allInnerTexts()).toEqual(
      Array(7).fill('unknown'),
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
    await page.getByText('Some requests to the cluster are failing').waitFor();
    expect(await page.getByRole('link', { name: /^Lag/ }).innerText()).toContain('unknown');
    await page.getByRole('button', { name: '中文' }).click();
    await page.getByText('Broker 组没有 Leader，无法接收消息；3 个副本中有 0 个响应。').waitFor();
    expect(await app.tab.accessibilityViolations()).toEqual([]);
  });
});
