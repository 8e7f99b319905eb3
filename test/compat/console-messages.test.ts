/* The console's pages for messages, in a browser, against a cluster with clients of both protocols. */
import { readFileSync } from 'node:fs';
import { deflateSync } from 'node:zlib';
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  Producer,
  PushConsumer,
  RejectedMessage,
  SimpleConsumer,
  type TopicInfo,
} from '@raftmq/client';
import { type Locator, type Page } from 'playwright-core';
import { useConsole } from '../console/fixture.js';
import { TestRemotingClient } from '../harness/remoting-client.js';
import { describeWith } from '../with-tools.js';

const button = (scope: Page | Locator, name: string): Locator =>
  scope.getByRole('button', { name, exact: true });
const row = (page: Page, text: string): Locator => page.getByRole('row').filter({ hasText: text });

describeWith('chromium')('the console: messages', () => {
  const app = useConsole({
    settings: {
      transactionCheckFirstMs: '100',
      transactionCheckIntervalMs: '100',
      transactionCheckMax: '1',
    },
  });
  const clients: { close(): unknown }[] = [];
  let endpoints: string;

  beforeAll(() => void ({ endpoints } = app.cluster));
  afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));

  async function started<T extends Producer | PushConsumer | SimpleConsumer>(
    client: T,
  ): Promise<T> {
    clients.push(client);
    await client.start();
    return client;
  }

  async function producerOf(name: string, type: TopicInfo['type'] = 'NORMAL'): Promise<Producer> {
    await app.admin.topics.create({ name, type, queues: 1, permission: 6 });
    return started(
      new Producer({ endpoints, topics: [name], checker: { check: () => 'unknown' } }),
    );
  }

  const consumerOf = (group: string, topic: string): Promise<SimpleConsumer> =>
    started(
      new SimpleConsumer({ endpoints, group, subscriptions: { [topic]: '*' }, awaitMs: 200 }),
    );

  function remotingClient(): TestRemotingClient {
    const client = new TestRemotingClient(endpoints);
    clients.push({ close: () => client.socket.destroy() });
    return client;
  }

  test('from an order number to the consumers of its message', async () => {
    const producer = await producerOf('orders');
    const body = '{"order":4711,"note":"<img src=x onerror=alert(1)>"}';
    await producer.send({
      topic: 'orders',
      body,
      tag: 'paid',
      keys: ['order-4711'],
      properties: { region: 'EU' },
    });
    const billing = await consumerOf('billing', 'orders');
    const receive = () => waitFor(async () => (await billing.receive(1, 30_000))[0]);
    await billing.changeInvisible(await receive(), 100);
    await billing.ack(await receive());
    await remotingClient().ok('UPDATE_CONSUMER_OFFSET', {
      consumerGroup: 'audit',
      topic: 'orders',
      queueId: 0,
      commitOffset: 1,
    });

    const page = await app.tab.open('/messages');
    await page.getByRole('main').getByLabel('Message ID or key').fill('order-4711');
    await page.keyboard.press('Enter');
    await row(page, 'order-4711').getByRole('link').first().click();
    await row(page, 'billing').getByText('Acknowledged').waitFor();
    expect(await row(page, 'billing').getByRole('cell').allTextContents()).toEqual([
      'billing',
      'Acknowledged',
      '2',
      expect.stringContaining(`@${process.pid}@`),
    ]);
    await page.getByText('Delivered to billing, attempt 2').waitFor();
    await row(page, 'audit').getByText('The committed offset is 1').waitFor();
    await page.getByText('Remoting pull consumers leave no delivery record').waitFor();
    expect(await page.locator('.body-view').textContent()).toContain('<img src=x');
    expect(await page.locator('.body-view img').count()).toBe(0);
    await page.setViewportSize({ width: 1_366, height: 768 });
    expect(await app.tab.linesOfFact('Offset message ID')).toBe(1);
    expect(await app.tab.accessibilityViolations()).toEqual([]);
  });

  test('a property filter leads to a search of the bodies, which is continued', async () => {
    const topic = 'carts';
    const producer = await producerOf(topic);
    await remotingClient().send(topic, deflateSync('{"orderId":7}'), {}, { f: 1 });
    await producer.send({ topic, body: '{"orderId":0}' });
    await producer.send({ topic, body: '{"orderId":8}'.padEnd(300_000) });
    await Promise.all(Array.from({ length: 1_000 }, () => producer.send({ topic, body: 'text' })));

    const page = await app.tab.open(`/messages?topic=${topic}&sql=orderId>0`);
    await page.getByText('This filter reads only properties').waitFor();
    await button(page, 'Search the bodies instead').click();
    await page.getByText('No match so far').waitFor();
    // A step ends after 1,000 skipped bodies, or earlier on a slow machine.
    const progress = page.getByText(/Scanned [\d,]+ of 1,003 messages/);
    for (let text; !(text = await progress.innerText()).startsWith('1 match. Scanned 1,003');) {
      await button(page, 'Scan more').click();
      await progress.filter({ hasNotText: text }).waitFor();
    }
    await page.getByText('Skipped 1,000 bodies that are not JSON.').waitFor();
    await page.getByText('Skipped 1 body above 256 KiB.').waitFor();
    await row(page, '{"orderId":7}').waitFor();
    await page.getByLabel('Body filter').fill("$ CONTAINS 'ex'");
    await page.keyboard.press('Enter');
    await row(page, 'text').first().waitFor();
  });

  test('20 of 1,000 dead letters are selected by reason, and resent to the failing group only', async () => {
    const producer = await producerOf('invoices');
    await Promise.all(
      Array.from({ length: 1_000 }, (_, i) =>
        producer.send({ topic: 'invoices', body: `${i}`, keys: [`invoice-${i}`] }),
      ),
    );
    const failing = await started(
      new PushConsumer({
        endpoints,
        group: 'mailer',
        subscriptions: { invoices: '*' },
        listener: ({ body }) =>
          Promise.reject(
            new RejectedMessage(
              Number(body.toString()) % 50 === 0 ? 'mail server down' : 'address unknown',
            ),
          ),
      }),
    );
    await waitFor(
      async () => (await app.admin.deadLetters.counts()).groups[0]?.total === 1_000,
      undefined,
      120_000,
    );
    await failing.close();

    const page = await app.tab.open('/dead-letters');
    await row(page, '1,000').getByRole('link', { name: 'mailer' }).click();
    await button(page, 'mail server down').click();
    await page.getByText('20 dead letters.').waitFor();
    await page.getByLabel('Select all rows on this page').check();
    await button(page, 'Export 20 selected').click();
    const dialog = page.getByRole('dialog');
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      button(dialog, 'Export 20 selected').click(),
    ]);
    expect(JSON.parse(readFileSync(await download.path(), 'utf8'))).toHaveLength(20);
    await button(page, 'Resend 20 selected').click();
    await dialog.getByText('20 messages will be delivered again to mailer only.').waitFor();
    expect(await app.tab.accessibilityViolations()).toEqual([]);
    await button(dialog, 'Resend').click();
    await dialog.getByText('20 dead letters were resent.').waitFor();

    const mailer = await consumerOf('mailer', 'invoices');
    const numbers: number[] = [];
    await waitFor(
      async () =>
        numbers.push(
          ...(await mailer.receive(32, 60_000)).map(({ body }) => Number(body.toString())),
        ) >= 20,
    );
    expect(numbers.sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, i) => 50 * i));
    expect(
      await remotingClient().pull('%RETRY%mailer', { consumerGroup: 'mailer', maxMsgNums: 32 }),
    ).toHaveLength(20);
    // The topic has no new message, so no other consumer group can get a duplicate.
    expect((await app.admin.topics.inspect('invoices')).queues).toMatchObject([
      { maxOffset: 1_000 },
    ]);
  });

  test('selected dead letters are discarded, and none that arrives after the preview', async () => {
    const producer = await producerOf('parcels');
    const listener = () => Promise.reject(new RejectedMessage('no such street'));
    await started(
      new PushConsumer({ endpoints, group: 'courier', subscriptions: { parcels: '*' }, listener }),
    );
    const waiting = async (): Promise<string[]> =>
      (
        await app.admin.deadLetters.page({ consumerGroup: 'courier', waitingOnly: true })
      ).letters.flatMap(({ keys }) => keys);
    const fail = async (key: string): Promise<void> => {
      await producer.send({ topic: 'parcels', body: 'x', keys: [key] });
      await waitFor(async () => (await waiting()).includes(key));
    };
    for (const key of ['parcel-1', 'parcel-2', 'parcel-3']) await fail(key);

    const page = await app.tab.open('/dead-letters?group=courier&resent=1');
    const dialog = page.getByRole('dialog');
    await row(page, 'parcel-2').getByRole('checkbox').check();
    await button(page, 'Discard 1 selected').click();
    await button(dialog, 'Discard').click();
    await dialog.getByText('1 dead letter was discarded.').waitFor();
    expect(await waiting()).toEqual(['parcel-1', 'parcel-3']);
    await page.keyboard.press('Escape');
    await row(page, 'parcel-2').getByText('Discarded').waitFor();

    await button(page, 'Discard all matching').click();
    await dialog.getByText('2 dead letters from parcels will be discarded.').waitFor();
    expect(await button(dialog, 'Discard').isDisabled()).toBe(true);
    await fail('parcel-4');
    await dialog.getByRole('textbox').fill('courier');
    await button(dialog, 'Discard').click();
    await dialog.getByText('2 dead letters were discarded.').waitFor();
    expect(await waiting()).toEqual(['parcel-4']);
  });

  test('a new topic shows a sent message in its tail, with all 19 digits of a number', async () => {
    const page = await app.tab.open('/topics');
    const dialog = page.getByRole('dialog');
    await page
      .getByRole('button', { name: /^Create/ })
      .first()
      .click();
    await dialog.getByLabel('Name').fill('payments');
    await dialog.getByRole('button', { name: /^Create/ }).click();
    await dialog.waitFor({ state: 'detached' });

    await app.tab.open('/messages');
    await page.getByRole('main').getByRole('combobox', { name: 'Topic' }).fill('pay');
    await page.getByRole('option', { name: 'payments' }).click();
    await button(page, 'Live tail').click();
    await page.getByText('Waiting for messages').waitFor();
    await button(page, 'Send a message').click();
    await dialog.getByLabel('Body').fill('{"account":9223372036854775807}');
    expect(await app.tab.accessibilityViolations()).toEqual([]);
    await button(dialog, 'Send').click();
    await dialog.getByText('The message is stored in payments.').waitFor();
    await page.keyboard.press('Escape');
    await row(page, '9223372036854775807').getByRole('link').click();
    const shown = '{\n  "account": 9223372036854775807\n}';
    expect(await page.locator('.body-view').textContent()).toBe(shown);

    await button(page, 'Send an edited copy').click();
    await dialog.getByLabel('Tag').fill('copy');
    await button(dialog, 'Send').click();
    await dialog.getByText('The message is stored in payments.').waitFor();
    const { messages } = await app.admin.messages.scan({ topic: 'payments', tag: 'copy' });
    expect(messages.map(({ body }) => body.toString())).toEqual([
      '{"account":9223372036854775807}',
    ]);
  });

  test('a large body is shown in part, and exported whole', async () => {
    const body = JSON.stringify(Array.from({ length: 400_000 }, (_, i) => i));
    const { messageId } = await (await producerOf('reports')).send({ topic: 'reports', body });
    const page = await app.tab.open(`/messages/${messageId}`);
    await page.getByText('Showing the first 64 KiB').waitFor();
    await button(page, 'Export').click();
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      button(page.getByRole('dialog'), 'Export').click(),
    ]);
    const exported = JSON.parse(readFileSync(await download.path(), 'utf8')) as { body: string };
    expect(exported.body === body).toBe(true);
  });

  test('a topic of type LITE lists its lite topics', async () => {
    const producer = await producerOf('sessions', 'LITE');
    await producer.send({ topic: 'sessions', body: 'hello', liteTopic: 'user-7' });
    await row(await app.tab.open('/topics/sessions?tab=lite'), 'user-7').waitFor();
  });

  test('a delayed message is found and recalled', async () => {
    const producer = await producerOf('reminders', 'DELAY');
    const remind = (key: string) =>
      producer.send({ topic: 'reminders', body: 'pay', keys: [key], delayMs: 3_600_000 });
    const { messageId } = await remind('cart-1');
    await remind('cart-2');

    const page = await app.tab.open('/delayed');
    await page.getByRole('main').getByLabel('Message ID or key').fill('cart-1');
    await page.getByText('1 message.').waitFor();
    await button(row(page, 'cart-1'), 'Recall').click();
    await page.getByText('This message will never be delivered.').waitFor();
    await button(page.getByRole('dialog'), 'Recall').click();
    await page.getByText('No delayed message matches').waitFor();
    expect((await app.admin.delayedMessages.list()).messages).toMatchObject([{ keys: ['cart-2'] }]);
    await app.tab.open(`/messages/${messageId}`);
    await page.getByText('Recalled before it was due').waitFor();
  });

  test('a parked transaction is committed', async () => {
    const producer = await producerOf('transfers', 'TRANSACTION');
    const { messageId } = await producer.send(
      { topic: 'transfers', body: '{"amount":250}', keys: ['transfer-9'] },
      producer.beginTransaction(),
    );

    const page = await app.tab.open('/transactions');
    await page.getByText('1 transaction needs your decision').waitFor();
    const messagePath = await row(page, 'Parked').getByRole('link').first().getAttribute('href');
    await button(row(page, 'transfer-9'), 'Commit').click();
    await page.getByRole('dialog').getByText('250').waitFor();
    await button(page.getByRole('dialog'), 'Commit').click();
    await page.getByText('No transaction is open').waitFor();
    const ledger = await consumerOf('ledger', 'transfers');
    expect(await waitFor(async () => (await ledger.receive(1, 30_000))[0])).toMatchObject({
      messageId,
    });
    await app.tab.open(messagePath!);
    await page.getByText('Transaction committed').waitFor();
    await page.getByText('Parked, because').waitFor();
  });
});
