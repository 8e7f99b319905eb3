/* Checks the width and the accessibility of every view of the console, with sample traffic. */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { ConsoleTab } from '../console/browser.js';
import { useConsole } from '../console/fixture.js';
import { ACTIONS, everyView } from '../console/views.js';
import { describeWith } from '../with-tools.js';

const EXCESS_WIDTH_PX = `Math.max(...[...document.querySelectorAll('html, .table-scroll')]
  .map((one) => one.scrollWidth - one.clientWidth))`;

/** Checks both themes in English. Colors do not depend on the language. */
async function violations(tab: ConsoleTab, language: 'en' | 'zh'): Promise<string[]> {
  if (language === 'zh') return tab.accessibilityViolations('without colors');
  const found: string[] = [];
  for (const colorScheme of ['dark', 'light'] as const) {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.locator(`html[data-mantine-color-scheme=${colorScheme}]`).waitFor();
    const rules = colorScheme === 'dark' ? 'colors' : 'all';
    found.push(...(await tab.accessibilityViolations(rules)).map((one) => `${colorScheme} ${one}`));
  }
  return found;
}

describeWith('chromium')('the console on a secured cluster', () => {
  const app = useConsole({ secure: true });

  beforeAll(async () => {
    app.cluster.spawn(['demo']);
    await waitFor(async () => (await app.admin.cluster.stats()).deadLetters > 0, 'a dead letter');
  });

  test.each(['en', 'zh'] as const)(
    'every view fits into 1280 px, and passes axe-core: %s',
    async (language) => {
      const tab = await ConsoleTab.create(app.browser, app.url, { language, widthPx: 1280 });
      await tab.open('/');
      const found = await violations(tab, language);
      const { page } = tab;
      await tab.logIn('admin', app.cluster.credentials!.secretKey);
      await page.getByRole('button', { name: 'admin' }).waitFor();
      await tab.loaded();
      let actions = 0;
      for await (const view of everyView(tab)) {
        found.push(...(await violations(tab, language)).map((one) => `${view} ${one}`));
        const excessPx = await page.evaluate<number>(EXCESS_WIDTH_PX);
        if (excessPx > 0) found.push(`${view} scrolls sideways by ${excessPx} px`);
        actions += await page.locator(ACTIONS).count();
      }
      expect(await page.getAttribute('html', 'lang')).toContain(language);
      await page.close();
      expect([...found, ...tab.problems]).toEqual([]);
      expect(actions).toBeGreaterThan(0);
    },
  );
});
