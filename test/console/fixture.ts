/* The fixture of the browser tests: one cluster and one browser for a suite, and a tab per test. */
import { afterAll, afterEach, beforeAll, beforeEach, expect } from '@jest/globals';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { AdminClient } from '@raftmq/client';
import { DevCluster } from '@raftmq/simulator';
import { type Browser } from 'playwright-core';
import { CHECKOUT } from '../checkout.js';
import { ConsoleTab, launchChromium } from './browser.js';

export interface ConsoleFixture {
  cluster: DevCluster;
  /** Signs as the first admin if the cluster is secured. */
  admin: AdminClient;
  browser: Browser;
  /** The console's URL, without a final slash. */
  url: string;
  /** A new tab for each test. The test fails if the tab records a problem. */
  tab: ConsoleTab;
}

/** The last view of each test is saved here, to help with a failure. */
const SCREENSHOTS = join(CHECKOUT, '.build', 'console-tests');

/** Call it inside `describeWith('chromium')`. The fields are set once the tests run. */
export function useConsole(options: Parameters<typeof DevCluster.start>[0] = {}): ConsoleFixture {
  const fixture = {} as ConsoleFixture;
  beforeAll(async () => {
    const cluster = (fixture.cluster = await DevCluster.start({
      replicas: 1,
      console: true,
      ...options,
    }));
    const { endpoints, credentials } = cluster;
    fixture.url = cluster.ready().console.replace(/\/$/, '');
    fixture.admin = new AdminClient({ endpoints, ...(credentials && { credentials }) });
    fixture.browser = await launchChromium();
  });
  beforeEach(async () => {
    fixture.tab = await ConsoleTab.create(fixture.browser, fixture.url);
  });
  afterEach(async () => {
    const { page, problems } = fixture.tab;
    const name = expect.getState().currentTestName!.replace(/\W+/g, '-').slice(0, 100);
    mkdirSync(SCREENSHOTS, { recursive: true });
    await page.screenshot({ path: join(SCREENSHOTS, `${name}.png`), fullPage: true });
    await page.close();
    expect(problems).toEqual([]);
  });
  afterAll(async () => {
    await fixture.browser?.close();
    fixture.admin?.close();
    await fixture.cluster?.stop();
  });
  return fixture;
}
