/* The console's lanes, skips, early retries and quotas of consumer groups, in Chromium. */
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type Locator } from 'playwright-core';
import { useConsole } from '../console/fixture.js';
import { heartbeatOf } from '../harness/remoting-client.js';
import { describeWith } from '../with-tools.js';

const HOUR_MS = 3_600_000;

describeWith('chromium')('the console: remedies for a consumer group', () => {
  const app = useConsole();

  /** A topic, and a consumer group of the same name at its beginning. */
  async function create(name: string, fifo = false): Promise<void> {
    await app.cluster.createTopic(name);
    const retryPolicy = { kind: 'list', waitsMs: [HOUR_MS] } as const;
    await app.admin.consumerGroups.create({ name, fifo, maxAttempts: 17, retryPolicy });
    const target = { kind: 'beginning' } as const;
    await app.admin.consumerGroups.resetOffsets({ consumerGroup: name, topic: name, target });
  }

  async function send(topic: string, count: number, properties = {}): Promise<string[]> {
    const producer = await app.cluster.producer();
    const ids: string[] = [];
    for (let i = 0; i < count; i++) {
      const message = { topic, body: `{"order":${i}}`, keys: [`order-${i}`], properties };
      ids.push((await producer.send(message)).messageId);
    }
    return ids;
  }

  async function open(label: string): Promise<Locator> {
    await app.tab.page.getByRole('button', { name: label, exact: true }).click();
    return app.tab.page.getByRole('dialog');
  }

  /** Confirms a dialog, and returns the command that it showed. */
  async function confirm(dialog: Locator): Promise<string> {
    await dialog.locator('[type=submit]:enabled').waitFor();
    const command = await dialog.locator('.command code').innerText();
    await dialog.locator('[type=submit]').click();
    await dialog.waitFor({ state: 'detached' });
    return command;
  }

  test('opens a lane, shows it beside its group, retries its messages, and closes it', async () => {
    await create('billing');
    const page = await app.tab.open('/groups/billing');
    // The group has no member yet, so the preview is refused until the box is checked.
    app.tab.expectStatus(409);
    const dialog = await open('Open lane');
    await dialog.getByLabel('Rule').selectOption('where');
    await dialog.getByLabel('SQL92 condition').fill('canary = 1');
    await dialog.getByText('confirm that the group is unordered').waitFor();
    await dialog.getByLabel('The group does not consume in order').check();
    expect(await confirm(dialog)).toBe(
      'raftmq lane open billing-canary --of billing --where "canary = 1" --unordered',
    );
    await send('billing', 5);
    await send('billing', 4, { canary: '1' });
    const subscriptions = { billing: '*' };
    await app.cluster.pushConsumer({ group: 'billing', subscriptions, listener: () => undefined });
    await app.cluster.pushConsumer({
      group: 'billing-canary',
      subscriptions,
      listener: ({ keys }) => {
        if (keys[0] !== 'order-0') throw new Error('the canary has a bug');
      },
    });

    const rows = page.getByRole('table', { name: 'Canary lane' }).locator('tbody tr');
    // Members, rate, succeeded, failed with its share, retrying, dead letters, and lag with its age.
    const figures = async (row: number): Promise<string> =>
      (await rows.nth(row).getByRole('cell').allInnerTexts()).slice(2).join('|');
    await waitFor(
      async () => /^1\|.+\|5\|0\|0\|0\|0$/.test(await figures(0)),
      'the group is shown',
    );
    await waitFor(
      async () => /^1\|.+\|1\|3\s+75%\|3\|0\|3\s/.test(await figures(1)),
      'the lane is shown',
    );
    expect(await app.tab.accessibilityViolations()).toEqual([]);

    await rows.getByRole('link', { name: 'billing-canary' }).click();
    expect(await confirm(await open('Retry now'))).toBe(
      'raftmq consumer retry billing-canary --rate 100',
    );
    await page.getByText('3 retries are due now.').waitFor();
    expect(await confirm(await open('Close lane'))).toBe('raftmq lane close billing-canary');
    await page
      .getByText('The canary is still running. Stop it, or change its group name to billing.')
      .waitFor();
    await page.getByText('Closed', { exact: true }).waitFor();
  });

  test('skips from the overview the message that it has shown', async () => {
    await create('shipments', true);
    const ids = await send('shipments', 3);
    const consumer = await app.cluster.simpleConsumer({
      group: 'shipments',
      subscriptions: { shipments: '*' },
    });
    await consumer.receive(1, 10_000);
    const page = await app.tab.open('/');
    const dialog = await open('Skip message');
    await dialog.getByText('"order": 0').waitFor();
    expect(await app.tab.accessibilityViolations()).toEqual([]);
    expect(await confirm(dialog)).toBe(`raftmq consumer skip shipments ${ids[0]!}`);
    await page.getByText('The message is now a dead letter of shipments.').waitFor();
    expect(await consumer.receive(1, HOUR_MS)).toMatchObject([{ messageId: ids[1] }]);
    await app.tab.open('/dead-letters?group=shipments');
    await page
      .getByRole('row', { name: /order-0.*Skipped by an operator|Skipped by an operator.*order-0/ })
      .waitFor();
  });

  test('shows no limit on the attempts of an orderly remoting consumer', async () => {
    await create('orderly');
    const client = app.cluster.remoting();
    await client.ok('HEART_BEAT', {}, heartbeatOf('old', 'orderly'));
    const mqSet = [{ topic: 'orderly', brokerName: 'broker-a', queueId: 0 }];
    await client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: 'orderly', clientId: 'old', mqSet });
    const page = await app.tab.open('/groups/orderly?tab=settings');
    await page.getByText('By the clients, by default without a limit').waitFor();
    expect(await page.getByText('Maximum attempts').count()).toBe(0);
  });

  test('offers only the consume rates for the quota of a consumer group', async () => {
    await app.tab.open('/access?tab=quotas');
    const dialog = await open('Set quota');
    await dialog.getByLabel('Applies to').selectOption('group');
    expect((await dialog.locator('label').allInnerTexts()).slice(2)).toEqual([
      'Messages consumed per second',
      'Bytes consumed per second',
    ]);
    await dialog.getByLabel('Name').fill('reports');
    await dialog.getByLabel('Messages consumed per second').fill('50');
    expect(await confirm(dialog)).toBe('raftmq quota set group reports --consume-messages 50');
    await app.tab.page
      .getByRole('row', { name: /reports Consumer group.*50/ })
      .first()
      .waitFor();
  });
});
