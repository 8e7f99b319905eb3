/* The fixture of the browser tests: one cluster and one browser for a suite, and a tab per test. */
import { afterEach, beforeAll, beforeEach, expect } from '@jest/globals';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type AdminClient } from '@raftmq/client';
import { type Browser } from 'playwright-core';
import { CHECKOUT } from '../checkout.js';
import { autoClose, startCluster, type Cluster, type ClusterOptions } from '../harness/index.js';
import { ConsoleTab, launchChromium } from './browser.js';

export interface ConsoleFixture {
  cluster: Cluster;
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
export function useConsole(options: ClusterOptions = {}): ConsoleFixture {
  const fixture = {} as ConsoleFixture;
  beforeAll(async () => {
    fixture.cluster = await startCluster({ dev: true, replicas: 1, ...options });
    fixture.url = (await fixture.cluster.spawnConsole()).url;
    fixture.admin = fixture.cluster.admin;
    fixture.browser = autoClose(await launchChromium());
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
  return fixture;
}
