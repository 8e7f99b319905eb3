/**
 * The official Dashboard 2.1.0 in a browser, against three replicas. Needs Java 17, Maven, Chromium and the port 8082.
 *
 *   npm run build && node .build/test/conformance/remoting/dashboard.js CLASSPATH [--browser /usr/bin/chromium]
 *
 * Maven Central has no Dashboard: CLASSPATH names its classes and jars, built from its sources, with its pages in `public/`.
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { chromium, type Page } from 'playwright-core';
import { waitFor } from '@raftmq/base/testing';
import { DevCluster } from '@raftmq/simulator';
import { say } from '../../say.js';
import { CHECKOUT, javaWith, launch, type Running } from './java.js';

/** Its pages ask this address, wherever they came from. */
const HOME = 'http://localhost:8082/#/';
const TIMEOUT_MS = 60_000;

function hear({ lines }: Running, text: string): Promise<unknown> {
  return waitFor(() => lines.some((line) => line.includes(text)), text, 5 * TIMEOUT_MS);
}

async function visit(page: Page, application: Running): Promise<void> {
  const open = async (name: string): Promise<void> => {
    await page.goto('about:blank');
    await page.goto(HOME + name);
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
  // Its searches go back some hours, and cut both ends down to their midnight. Just after the next one, that is today.
  await page.clock.setSystemTime(new Date().setHours(24, 30));
  await search('message');
  await sees('messages', /key0/);
  await search('dlqMessage');
  await sees('dead letters', /key1/);
  // The button of the row sends a request that the Dashboard's own server refuses.
  await page.getByRole('checkbox').last().check();
  await press(/batchResend/i);
  await hear(application, 'AGAIN');
  say('OK a dead letter is sent again');
  // What its chart of topics is drawn from: messages handed out today, which it collects once a minute.
  const charted = async (): Promise<boolean> => {
    await page.waitForTimeout(1_000);
    const response = await page.request.get(new URL('/dashboard/topicCurrent.query', HOME).href);
    return /"shop,[1-9]/.test(await response.text());
  };
  await waitFor(charted, 'figures for the chart of topics', 2 * TIMEOUT_MS);
  say('OK figures for the chart of topics');
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { browser: { type: 'string', default: '/usr/bin/chromium' } },
  });
  if (positionals.length !== 1) throw new Error('name the class path of the Dashboard');
  const java = javaWith('5.5.0', ['Watched.java']);
  const browser = await chromium.launch({ executablePath: values.browser });
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const cluster = await DevCluster.start();
  const namesrv = cluster.ready().namesrv.join(';');
  const home = join(CHECKOUT, '.build', 'dashboard');
  const application = java(namesrv, 'Watched');
  const dashboard = launch(
    'java',
    [
      ...[
        '-XX:TieredStopAtLevel=1',
        `-Duser.home=${home}`,
        '-cp',
        positionals[0]!,
        'org.apache.rocketmq.dashboard.App',
      ],
      ...[
        '--server.address=127.0.0.1',
        `--rocketmq.config.namesrvAddrs=${namesrv}`,
        `--rocketmq.config.dataPath=${home}`,
      ],
    ],
    namesrv,
  );
  try {
    await hear(application, 'READY');
    await hear(dashboard, 'Started App');
    await visit(page, application);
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

void main();
