/* Every view of the console, for the accessibility test and the screenshots. */
import { type ConsoleTab } from './browser.js';

/** Pages by name. A detail page is reached by following the first link below the given path. */
const PAGES: Readonly<Record<string, readonly [path: string, follow?: string]>> = {
  overview: ['/'],
  cluster: ['/cluster'],
  topics: ['/topics'],
  topic: ['/topics?q=shop-orders', '/topics/'],
  groups: ['/groups'],
  group: ['/groups?q=shop-analytics', '/groups/'],
  clients: ['/clients'],
  search: ['/messages'],
  found: ['/messages?q=order-1006'],
  messages: ['/messages?topic=shop-orders'],
  message: ['/messages?q=order-1006&topic=shop-orders', '/messages/'],
  'dead-letters': ['/dead-letters'],
  'dead-letters-of-group': ['/dead-letters?group=shop-billing'],
  delayed: ['/delayed'],
  transactions: ['/transactions'],
  settings: ['/settings'],
  access: ['/access'],
};

/**
 * Shows each page of a cluster that runs `raftmq demo`, and each of its tabs.
 *
 * @param only selects pages by name
 * @returns the name of the view that is shown, such as `access-2` for a second tab
 */
export async function* everyView(tab: ConsoleTab, only = /./): AsyncGenerator<string> {
  const { page } = tab;
  for (const [name, [path, follow]] of Object.entries(PAGES)) {
    if (!only.test(name)) continue;
    await tab.open(path);
    if (follow !== undefined) {
      await page.locator(`main a[href*="${follow}"]`).first().click();
      await page.locator('.breadcrumb').waitFor();
      await tab.loaded();
    }
    yield name;
    const tabs = page.getByRole('tab');
    for (let i = 1; i < (await tabs.count()); i++) {
      await tabs.nth(i).click();
      await tabs.nth(i).and(page.locator('[aria-selected=true]')).waitFor();
      await tab.loaded();
      yield `${name}-${i + 1}`;
    }
  }
}

/** The buttons that open the dialog of a change. */
export const ACTIONS = '[data-changes]';
