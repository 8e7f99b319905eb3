/* Drives the official Dashboard 2.1.0 in Chromium, against three replicas. Needs port 8082. */
import { join } from 'node:path';
import { type Page } from 'playwright-core';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../checkout.js';
import { launch, remotingJava, type Running } from '../conformance/remoting/java.js';
import { launchChromium } from '../console/browser.js';
import { startCluster } from '../harness/index.js';
import { say } from '../say.js';
import { checkAclRequests } from './dashboard-acl.js';

/** The Dashboard's pages send their requests to this fixed address. */
const BASE_URL = 'http://localhost:8082/#/';
const TIMEOUT_MS = 60_000;

function waitForLine({ lines }: Running, text: string): Promise<unknown> {
  return waitFor(() => lines.some((line) => line.includes(text)), text, 5 * TIMEOUT_MS);
}

async function visit(page: Page, application: Running): Promise<void> {
  const open = async (name: string): Promise<void> => {
    await page.goto('about:blank');
    await page.goto(BASE_URL + name);
  };
  const sees = async (what: string, hasText: RegExp): Promise<void> => {
    await page.locator('tr', { hasText }).first().waitFor();
    say(`OK ${what}`);
  };
  const press = (name: RegExp): Promise<void> => page.getByRole('button', { name }).first().click();
  const search = async (name: string): Promise<void> => {
    await open(name);
    await page.getByRole('combobox').first().click();
    await page.getByTitle('shop', { exact: true }).click();
    await press(/search/i);
  };
  await open('cluster');
  await sees('cluster', /^broker-a0.*RaftMQ/);
  await open('topic');
  await page.getByLabel('UNSPECIFIED').check();
  await sees('topics', /^shop/);
  await press(/status/i);
  await sees('queues of a topic', /shop.*queueId/);
  await open('consumer');
  await sees('consumers', /^shop1V5.*CLUSTERING/);
  await page
    .locator('tr', { hasText: /^shop1/ })
    .getByRole('button', { name: /detail/i })
    .click();
  await sees('progress of a group', /^broker-a\d.*@/);
  // A search covers the last hours, with both ends rounded down to midnight. Just after the next
  // midnight, that range is today.
  await page.clock.setSystemTime(new Date().setHours(24, 30));
  await search('message');
  await sees('messages', /key0/);
  await search('dlqMessage');
  await sees('dead letters', /key1/);
  // The button of the row sends a request that the Dashboard's own server refuses.
  await page.getByRole('checkbox').last().check();
  await press(/batchResend/i);
  await waitForLine(application, 'AGAIN');
  say('OK a dead letter is sent again');
  // The topic chart shows the messages delivered today, which the Dashboard collects once a minute.
  const charted = async (): Promise<boolean> => {
    await page.waitForTimeout(1_000);
    const response = await page.request.get(
      new URL('/dashboard/topicCurrent.query', BASE_URL).href,
    );
    return /"shop,[1-9]/.test(await response.text());
  };
  await waitFor(charted, 'figures for the chart of topics', 2 * TIMEOUT_MS);
  say('OK figures for the chart of topics');
}

/** @param classPath the Dashboard's classes and jars, built from source, with its pages in `public/` */
export async function checkDashboard(classPath: string): Promise<void> {
  const java = remotingJava('5.5.0');
  const browser = await launchChromium();
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const cluster = await startCluster({ dev: true });
  const namesrv = cluster.nameserver.grpc;
  const work = join(CHECKOUT, '.build', 'dashboard');
  const application = java(namesrv, 'Watched');
  const dashboard = launch(
    'java',
    [
      ...[
        '-XX:TieredStopAtLevel=1',
        `-Duser.home=${work}`,
        '-cp',
        classPath,
        'org.apache.rocketmq.dashboard.App',
      ],
      ...[
        '--server.address=127.0.0.1',
        `--rocketmq.config.namesrvAddrs=${namesrv}`,
        `--rocketmq.config.dataPath=${work}`,
      ],
    ],
    namesrv,
  );
  try {
    await waitForLine(application, 'READY');
    await waitForLine(dashboard, 'Started App');
    await visit(page, application);
    await checkAclRequests(new URL('/acl/', BASE_URL));
    say('OK users and ACLs');
  } catch (error) {
    say(
      [...application.lines, ...dashboard.lines]
        .filter((line) => /ERROR|Exception/.test(line))
        .join('\n'),
    );
    say(await page.innerText('body'));
    throw error;
  } finally {
    application.kill();
    dashboard.kill();
    await Promise.all([browser.close(), cluster.stop()]);
  }
}
