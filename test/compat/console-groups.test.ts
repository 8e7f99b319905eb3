/* The console's pages for topics, consumer groups and clients, in Chromium. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { Producer, PushConsumer, SimpleConsumer } from '@raftmq/client';
import { type Locator } from 'playwright-core';
import { useConsole } from '../console/fixture.js';
import { heartbeatOf, pullFields, TestRemotingClient } from '../harness/remoting-client.js';
import { fillCluster, LAGGING_TOPICS } from '../large-cluster.js';
import { describeWith } from '../with-tools.js';

describeWith('chromium')('the console: topics and consumer groups', () => {
  const app = useConsole();
  const closers: (() => unknown)[] = [];
  /** The ID of the first message, by topic. */
  const firstIds = new Map<string, string>();
  let producer: Producer;

  /** A topic with messages, and a consumer group of the same name at its beginning. */
  async function fill(name: string, count: number, fifo = false): Promise<void> {
    await app.admin.topics.create({ name, type: 'MIXED', queues: 1, permission: 6 });
    await app.admin.consumerGroups.create({ name, fifo, maxAttempts: 5 });
    for (let i = 0; i < count; i++) {
      const message = { topic: name, body: 'x', tag: 'paid', keys: [`order-${i}`] };
      const { messageId } = await producer.send(message);
      if (i === 0) firstIds.set(name, messageId);
    }
    const target = { kind: 'beginning' } as const;
    await app.admin.consumerGroups.resetOffsets({ consumerGroup: name, topic: name, target });
  }

  async function remotingMember(name: string): Promise<void> {
    const client = new TestRemotingClient(app.cluster.brokers()[0]!.grpc);
    closers.push(() => client.socket.destroy());
    const beat = () => client.ok('HEART_BEAT', {}, heartbeatOf(`10.0.0.7@${name}`, name));
    const timer = setInterval(() => void beat().catch(() => undefined), 10_000);
    closers.push(() => clearInterval(timer));
    await beat();
    await client.call('PULL_MESSAGE', { ...pullFields(name), sysFlag: 0 });
  }

  // These start before the other tests, because the broker needs up to two minutes to report them.
  beforeAll(async () => {
    const { endpoints } = app.cluster;
    producer = new Producer({ endpoints });
    closers.push(() => producer.close());
    await producer.start();
    await fill('invoices', 7);
    await fill('emails', 6);
    await app.admin.consumerGroups.update('emails', { consumeEnabled: false });
    await fill('reports', 5);
    await remotingMember('reports');
    await fill('shipments', 4, true);
    let finish = (): void => undefined;
    const finished = new Promise<void>((resolve) => (finish = resolve));
    const blocked = new PushConsumer({
      endpoints,
      group: 'shipments',
      subscriptions: { shipments: '*' },
      listener: () => finished,
    });
    closers.push(finish, () => blocked.close());
    await blocked.start();
    await fill('refunds', 3);
    const subscriptions = { refunds: 'Paid' };
    const typo = new SimpleConsumer({ endpoints, group: 'refunds', subscriptions, awaitMs: 50 });
    closers.push(() => typo.close());
    await typo.start();
    await typo.receive(8, 30_000);
  });

  afterAll(async () => {
    for (const close of closers) await close();
  });

  /** Opens the dialog of an action. */
  async function open(label: string): Promise<Locator> {
    await app.tab.page.getByRole('button', { name: label, exact: true }).click();
    return app.tab.page.getByRole('dialog');
  }

  /** Confirms a dialog, and returns the command that it showed. */
  async function confirm(dialog: Locator): Promise<string> {
    const command = await dialog.locator('.command code').innerText();
    await dialog.locator('[type=submit]').click();
    await dialog.waitFor({ state: 'detached' });
    return command;
  }

  const run = (command: string): Promise<string> =>
    app.cluster.run(
      ...command
        .split(' ')
        .slice(1)
        .map((word) => word.replace(/^"(.*)"$/, '$1')),
      ...(/ (delete|purge|reset|retention) /.test(command) ? ['--yes'] : []),
    );

  test('resets a group to one hour ago, after a preview of the redelivered messages', async () => {
    await fill('audit', 12);
    const reset = { consumerGroup: 'audit', topic: 'audit', target: { kind: 'end' } } as const;
    await app.admin.consumerGroups.resetOffsets(reset);
    const lag = async () => (await app.admin.consumerGroups.inspect('audit')).summary.lag;
    const page = await app.tab.open('/groups/audit');
    const dialog = await open('Reset offsets');
    await dialog.getByLabel('How long ago').fill('1ms');
    await dialog.getByText('The offsets are already there.').waitFor();
    await dialog.getByLabel('How long ago').fill('1h');
    await dialog.getByText('12 messages will be delivered again.').waitFor();
    expect(await lag()).toBe(0);
    expect(await app.tab.accessibilityViolations()).toEqual([]);
    const command = await confirm(dialog);
    expect(command).toBe('raftmq consumer reset --group audit --topic audit --to 1h');
    await page.getByText('No consumer is connected, and 12 messages are waiting.').waitFor();
    expect(await lag()).toBe(12);
    // The open page may refresh once more.
    app.tab.expectStatus(404);
    await app.admin.consumerGroups.delete('audit');
  });

  test('every action does the same as the command beside it', async () => {
    const { topics, consumerGroups } = app.admin;
    const state = async () => {
      const { config, retention } = await topics.inspect('t');
      return { topic: config, retention, group: (await consumerGroups.inspect('g')).config };
    };
    const commands: string[] = [];
    async function act(label: string, fields: Record<string, string> = {}): Promise<void> {
      const dialog = await open(label);
      for (const [name, value] of Object.entries(fields)) {
        const field = dialog.getByLabel(name, { exact: true });
        if (/^(Type|Delivery order|Start in a new topic|Reset to)$/.test(name))
          await field.selectOption(value);
        else await field.fill(value);
      }
      commands.push(await confirm(dialog));
    }
    const page = await app.tab.open('/topics');
    await act('Create topic', { Name: 't', Type: 'FIFO' });
    await page.getByRole('tab', { name: 'Settings' }).click();
    await act('Edit', { 'Queues per broker group': '12' });
    await act('Change retention', {
      'Maximum age': '2h',
      'Maximum size per broker group': '1.5GiB',
    });
    await act('Purge', { 'Only messages older than': '1h', 'Type t to confirm': 't' });
    await page.getByRole('navigation').getByRole('link', { name: 'Consumer groups' }).click();
    await act('Create group', {
      Name: 'g',
      'Delivery order': 'true',
      'Delays between attempts': '1s, 2m',
    });
    await act('Edit', {
      'Delivery order': 'false',
      'Maximum attempts': '3',
      'Start in a new topic': 'last',
    });
    await act('Pause');
    const changed = await state();
    expect(changed).toMatchObject({
      topic: { type: 'FIFO', queues: 12 },
      retention: { retentionMs: 7_200_000, retentionBytes: 1.5 * 2 ** 30 },
      group: {
        fifo: false,
        maxAttempts: 3,
        retryPolicy: { waitsMs: [1_000, 120_000] },
        consumeEnabled: false,
      },
    });
    const changes = commands.splice(0);
    await act('Resume');
    await act('Reset offsets', { Topic: 't', 'Reset to': 'end' });
    // The page may ask once more for what it has just deleted.
    app.tab.expectStatus(404);
    await act('Delete', { 'Type g to confirm': 'g' });
    await app.tab.open('/topics/t');
    await act('Delete', { 'Type t to confirm': 't' });
    expect([await topics.describe('t'), await consumerGroups.describe('g')]).toEqual([[], []]);

    for (const command of changes) await run(command);
    expect(await state()).toEqual(changed);
    for (const command of commands) await run(command);
    expect([await topics.describe('t'), await consumerGroups.describe('g')]).toEqual([[], []]);
  });

  test.each([
    ['invoices', 'No consumer is connected, and 7 messages are waiting.'],
    ['emails', 'Delivery to this group is paused, and 6 messages are waiting.'],
    ['refunds', 'None of the last 3 messages in topic refunds matches the filter "TAG Paid".'],
    ['reports', 'Client 10.0.0.7@reports has held a message of topic reports for'],
    ['shipments', 'FIFO queue 0 of topic shipments has been blocked for'],
  ])('from the overview, finds out why group %s lags', async (name, sentence) => {
    const page = await app.tab.open('/');
    await page.getByRole('link', { name, exact: true }).first().click();
    await page.getByRole('heading', { name, level: 1 }).waitFor();
    const verdict = page.locator('.verdict');
    // A group that has never finished a message may hold one for two minutes.
    await verdict.getByText(sentence).waitFor({ timeout: 150_000 });
    if (name === 'refunds') await verdict.getByText('have these tags: paid.').waitFor();
    if (name !== 'reports' && name !== 'shipments') return;
    const { clientId } = (await app.admin.clients.list({ consumerGroup: name })).clients[0]!;
    await verdict.getByRole('link', { name: firstIds.get(name)! }).waitFor();
    await verdict.getByRole('link', { name: clientId }).waitFor();
  });

  test('shows the stack of the blocked consumer, and skips its message', async () => {
    const page = await app.tab.open('/groups/shipments?tab=open');
    await page.getByRole('cell', { name: 'In flight' }).first().waitFor();
    const stack = await open('Stack dump');
    const command = await stack.locator('.command code').innerText();
    await stack.locator('[type=submit]').click();
    await stack.getByText(firstIds.get('shipments')!).waitFor();
    expect(await run(command)).toContain(firstIds.get('shipments'));
    await page.keyboard.press('Escape');
    await stack.waitFor({ state: 'detached' });
    expect(await app.tab.accessibilityViolations()).toEqual([]);
    const skip = await open('Skip message');
    await skip.getByText('order-0').waitFor();
    expect(await confirm(skip)).toBe(
      `raftmq consumer skip shipments ${firstIds.get('shipments')!}`,
    );
    const { queues } = await app.admin.consumerGroups.inspect('shipments');
    expect(queues).toMatchObject([{ committedOffset: 1 }]);
    await app.tab.open('/clients');
    await page.getByRole('row', { name: /10\.0\.0\.7@reports.*Remoting/ }).waitFor();
    await page.getByRole('row', { name: /Push consumer.*gRPC.*shipments/ }).waitFor();
  });

  test('sorts 2,000 groups by lag among 10,000 topics with a fixed number of calls', async () => {
    await fillCluster(app.cluster, 10_000, 2_000);
    const calls = async (methods: string): Promise<number> => {
      const text = await (
        await fetch(`http://${app.cluster.brokers()[0]!.metrics}/metrics`)
      ).text();
      const lines = text.matchAll(
        new RegExp(`^raftmq_rpc_requests_total.*method="Admin\\.(?:${methods})".* (\\d+)$`, 'gm'),
      );
      return [...lines].reduce((total, [, count]) => total + Number(count), 0);
    };
    const perRow = 'ListGroups|InspectGroup|ListTopics|GetTopicStorage';
    const before = {
      lists: await calls('SummarizeGroups'),
      perRow: await calls(perRow),
      all: await calls('\\w+'),
    };
    const page = await app.tab.open('/groups');
    await page.getByRole('button', { name: 'Lag', exact: true }).click();
    await page.locator('th[aria-sort=descending]', { hasText: 'Lag' }).waitFor();
    await page.getByText(/^1–50 of 2,0\d\d$/).waitFor();
    const first = page.locator('tbody .row-name').first();
    await waitFor(
      async () => (await first.innerText()) === `g-${LAGGING_TOPICS - 1}`,
      'the group with the largest lag comes first',
    );
    expect(await calls('SummarizeGroups')).toBeGreaterThan(before.lists);
    // Polling and the sampler of the charts add a few calls per second, whatever the cluster's size.
    expect((await calls(perRow)) - before.perRow).toBeLessThan(100);
    expect((await calls('\\w+')) - before.all).toBeLessThan(500);
    expect(page.url()).toContain('sort=lag');
  });
});
