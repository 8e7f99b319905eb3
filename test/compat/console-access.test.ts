/* The console in Chromium on a secured cluster with sample traffic: permissions and logins. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { roleEntries } from '@raftmq/client';
import { startConsole } from '@raftmq/console';
import { type Page } from 'playwright-core';
import { CHECKOUT } from '../checkout.js';
import { ConsoleTab } from '../console/browser.js';
import { useConsole } from '../console/fixture.js';
import { ACTIONS, everyView } from '../console/views.js';
import { describeWith } from '../with-tools.js';

const PASSWORD = 'dummy-viewer-secret';

describeWith('chromium')('the console on a secured cluster', () => {
  const app = useConsole({ secure: true });

  beforeAll(async () => {
    app.cluster.spawn(['demo']);
    await app.admin.access.createUser({
      name: 'viewer',
      password: PASSWORD,
      acl: roleEntries('read-only'),
    });
    await waitFor(
      async () => (await app.admin.cluster.stats()).deadLetters > 0,
      'the demo has a dead letter',
    );
  });

  async function logIn(user: string, path = '/', tab = app.tab): Promise<Page> {
    const page = await tab.open(path);
    await tab.logIn(user, user === 'admin' ? app.cluster.credentials!.secretKey : PASSWORD);
    await page.getByRole('button', { name: user }).waitFor();
    await tab.loaded();
    return page;
  }

  test('a read-only user sees every page, is offered no change, and the API refuses one', async () => {
    const page = await logIn('viewer');
    await page.getByText('Read-only', { exact: true }).waitFor();
    // The tab records a 403 as a problem, so every view is readable too.
    for await (const view of everyView(app.tab))
      expect([view, await page.locator(ACTIONS).allInnerTexts()]).toEqual([view, []]);

    const changes = [
      ['DELETE', 'topics/shop-orders'],
      ['POST', 'topics/shop-orders/messages', { body: 'hello' }],
      ['POST', 'groups/shop-billing/receive', { topic: 'shop-orders' }],
      ['PUT', 'settings/retentionMs', { value: '1h' }],
      ['PATCH', 'access/users/viewer', { type: 'Super' }],
    ] as const;
    for (const [method, path, data] of changes) {
      // With the cookie of the page's session.
      const headers = { Origin: app.url };
      const response = await page.request.fetch(`${app.url}/api/v1/${path}`, {
        method,
        data,
        headers,
      });
      expect([path, response.status(), (await response.json()).error.code]).toEqual([
        path,
        403,
        'FORBIDDEN',
      ]);
    }
  });

  test('a user with one topic and one group sees them, and no page that is refused', async () => {
    const acl = ['Topic:shop-orders', 'Group:shop-analytics'].map((resource) => ({
      resource,
      actions: ['All' as const],
    }));
    await app.admin.access.createUser({ name: 'tenant', password: PASSWORD, acl });
    const page = await logIn('tenant');
    await page.getByText('that your permissions cover').waitFor();
    expect(await page.locator('main a[href*="/groups/"]').allInnerTexts()).toEqual([
      'shop-analytics',
    ]);
    expect(await page.locator('nav').getByRole('link', { name: 'Cluster' }).count()).toBe(0);
  });

  test('a consumer is told about the role owner, which shows only its own application', async () => {
    const scope = { topics: ['shop-orders'], groups: ['shop-billing'] };
    const acl = roleEntries('consumer', scope);
    await app.admin.access.createUser({ name: 'alice', password: PASSWORD, acl });
    const page = await logIn('alice');
    const command = await page.getByText('--role owner').innerText();
    const filled = command.replace('TOPIC', 'shop-orders').replace('GROUP', 'shop-billing');
    await app.cluster.run(...filled.split(' ').slice(1));
    await app.tab.open('/groups');
    expect(await page.locator('main a[href*="/groups/"]').allInnerTexts()).toEqual([
      'shop-billing',
    ]);
    await app.tab.open('/groups/shop-billing');
    await page.locator('main a[href*="/dead-letters"]').first().click();
    await page.getByRole('cell', { name: 'the card has expired' }).first().waitFor();
  });

  test('an administrator creates a user, grants a role, and finds both in the audit log', async () => {
    const page = await logIn('admin', '/access');
    const dialog = page.getByRole('dialog');
    const confirm = async (name: string): Promise<void> => {
      expect(await app.tab.accessibilityViolations()).toEqual([]);
      await dialog.getByRole('button', { name }).click();
      await dialog.waitFor({ state: 'detached' });
    };
    await page.getByRole('button', { name: 'Create user' }).click();
    await dialog.getByLabel('Name').fill('shop');
    await confirm('Create user');
    await page.getByRole('row', { name: /^shop/ }).getByRole('button', { name: 'Grant' }).click();
    await dialog.getByRole('textbox', { name: 'Topics' }).fill('shop-*');
    await dialog.getByText(`raftmq acl grant shop --role producer --topic "shop-*"`).waitFor();
    await confirm('Grant');

    await page.getByRole('tab', { name: 'Check' }).click();
    await page.getByLabel('User', { exact: true }).and(page.locator('input')).fill('shop');
    for (const [topic, verdict] of [
      ['shop-orders', 'Allowed'],
      ['other', 'Refused'],
    ]) {
      await page.getByLabel('Resource').fill(`Topic:${topic}`);
      await page.keyboard.press('Enter');
      await page.getByText(verdict!, { exact: true }).waitFor();
    }

    await page.getByRole('tab', { name: 'Quotas' }).click();
    await page.getByRole('button', { name: 'Set quota' }).click();
    await dialog.getByLabel('Name').fill('shop');
    await dialog.getByLabel('Connections').fill('7');
    await confirm('Save');
    expect((await app.admin.quotas.list()).quotas).toEqual([
      { kind: 'user', name: 'shop', limits: { connections: 7 } },
    ]);

    await page.getByRole('tab', { name: 'Audit log' }).click();
    for (const action of ['CreateUser', 'ChangeAcl'])
      await page
        .getByRole('row', { name: new RegExp(`admin.*${action}.*User:shop\\b.*Succeeded`) })
        .waitFor();
  });

  test('a setting is changed and reverted', async () => {
    const page = await logIn('admin', '/settings?q=diskWarnPercent');
    const dialog = page.getByRole('dialog');
    await page.getByRole('button', { name: 'Edit' }).click();
    await dialog.getByText('above which the broker warns').waitFor();
    await dialog.getByLabel('New value').fill('79');
    await dialog.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('row', { name: /79 Set at run time/ }).waitFor();
    await page.getByRole('button', { name: 'Revert' }).click();
    await dialog.getByRole('button', { name: 'Revert' }).click();
    await page.getByRole('row', { name: /diskWarnPercent.*Default/ }).waitFor();
    await page.getByRole('button', { name: '中文' }).click();
    await page.getByRole('row', { name: /发出警告/ }).waitFor();
  });

  test('clients are found by their user, and a phone shows the lag and the leader', async () => {
    const page = await logIn('admin', '/clients?q=admin');
    await page
      .getByRole('row', { name: /User admin.*gRPC/ })
      .first()
      .waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    await app.tab.open('/groups');
    const lag = (await page.getByRole('columnheader', { name: 'Lag', exact: true }).boundingBox())!;
    expect(lag.x + lag.width).toBeLessThan(390);
    await app.tab.open('/');
    const roles = page.getByRole('table', { name: 'Broker groups' }).getByText(/^#\d/);
    await roles.first().waitFor();
    for (const role of await roles.all()) {
      const { x, width } = (await role.boundingBox())!;
      expect(x + width).toBeLessThan(390);
    }
  });

  test('a wrong password and a disabled user lead to the login page', async () => {
    app.tab.expectStatus(401);
    await app.admin.access.createUser({
      name: 'leaver',
      password: PASSWORD,
      acl: roleEntries('read-only'),
    });
    const page = await app.tab.open('/');
    await app.tab.logIn('leaver', 'dummy-wrong-secret');
    await page.getByText('The user name or password is wrong').waitFor();
    await logIn('leaver');
    app.tab.expectStatus(403);
    await app.admin.access.updateUser('leaver', { enabled: false });
    await page.getByRole('heading', { name: 'Log in to RaftMQ' }).waitFor();
  });

  test('failed logins lock out one user, and no other user at the same address', async () => {
    app.tab.expectStatus(401, 429);
    const page = await app.tab.open('/');
    // The counters are reset once a minute, which may be at any point of this test.
    await waitFor(async () => {
      const responded = page.waitForResponse((one) => one.request().method() === 'POST');
      await app.tab.logIn('guesser', 'dummy-wrong-secret');
      const status = (await responded).status();
      await page.getByText(/password is wrong|Too many login/).waitFor();
      return status === 429;
    }, 'the guesser is locked out');
    await page.getByText('Too many login attempts').waitFor();
    await app.tab.logIn('viewer', PASSWORD);
    await page.getByRole('button', { name: 'viewer' }).waitFor();
  });

  test('below a path prefix, the search leads by keyboard to URLs that survive a reload', async () => {
    const name = '%DLQ%shop-billing';
    const running = await startConsole({
      cluster: { endpoints: app.cluster.endpoints },
      port: 0,
      pathPrefix: '/mq',
      pagesDirectory: join(CHECKOUT, 'packages', 'cli', 'bundle', 'console-web'),
    });
    const tab = await ConsoleTab.create(app.browser, running.url, { widthPx: 390 });
    try {
      const page = await logIn('viewer', `/topics/${encodeURIComponent(name)}`, tab);
      await page.getByRole('heading', { name }).waitFor();
      const search = async (text: string, option: RegExp): Promise<void> => {
        await page.keyboard.press('/');
        await page.keyboard.type(text);
        await page.locator('[data-combobox-selected]', { hasText: option }).waitFor();
        await page.keyboard.press('Enter');
        await page.getByRole('option').first().waitFor({ state: 'detached' });
      };
      await search('analy', /^shop-analytics/);
      await page.waitForURL('**/mq/groups/shop-analytics');
      await page.reload();
      await page.getByRole('heading', { name: 'shop-analytics' }).waitFor();
      await tab.loaded();
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
      await search('9007199254740993123', /^Find messages/);
      await page.waitForURL('**/mq/messages?q=9007199254740993123');
      await tab.loaded();
      expect(tab.problems).toEqual([]);
    } finally {
      await tab.page.close();
      await running.stop();
    }
  });
});
