// Takes pictures of the web console on a cluster with sample traffic. It needs Chromium.
//
//   npm run console:pictures            the pictures of the README and the guide, in docs/images
//   npm run console:pictures -- --all   every view in both themes and languages, in .build/pictures
import { mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { build, checkNode, ensureInstalled, root } from './run.mjs';

/** Long enough for the charts to have a shape, and for the slow consumer to fall behind. */
const WARM_UP_MS = 120_000;

checkNode();
ensureInstalled();
build();
const require = createRequire(import.meta.url);
const { startCluster } = require('../.build/test/harness/index.js');
const { ConsoleTab, launchChromium } = require('../.build/test/console/browser.js');
const { everyView } = require('../.build/test/console/views.js');

async function save(tab, folder, name, fullPage = false) {
  const path = join(root, folder, `${name}.png`);
  mkdirSync(join(root, folder), { recursive: true });
  // The sidebar is as high as the window, so the window grows to the page.
  const viewport = tab.page.viewportSize();
  const height = await tab.page.evaluate('document.documentElement.scrollHeight');
  if (fullPage) await tab.page.setViewportSize({ ...viewport, height });
  // A chart is drawn only after its width has been measured.
  await tab.page
    .locator('.chart [role=img]:not(:has(canvas))')
    .first()
    .waitFor({ state: 'detached' });
  await tab.page.screenshot({ path, animations: 'disabled' });
  await tab.page.setViewportSize(viewport);
  for (const problem of tab.problems.splice(0)) console.error(`${name}: ${problem}`);
  console.log(path);
}

async function takeAll(newTab) {
  for (const language of ['en', 'zh'])
    for (const theme of ['light', 'dark']) {
      const tab = await newTab({ language, theme });
      for await (const view of everyView(tab))
        await save(tab, '.build/pictures', `${view}-${theme}-${language}`, true);
      await tab.page.close();
    }
}

async function takeForDocs(newTab, cluster) {
  const tab = await newTab({ widthPx: 1280, heightPx: 830 });
  for await (const view of everyView(tab, /^(overview|group|message)$/))
    if (!/\d$/.test(view)) await save(tab, 'docs/images', `console-${view}`, view === 'message');

  await tab.open('/cluster');
  await (
    await cluster.leader()
  ).whileDown(async () => {
    await tab.page
      .getByText(/^Downtime/)
      .first()
      .waitFor();
    await tab.page.getByText('Down', { exact: true }).waitFor();
    await save(tab, 'docs/images', 'console-failover');
  });
}

const cluster = await startCluster({ dev: true });
let browser;
try {
  const { url } = await cluster.spawnConsole();
  cluster.spawn(['demo']);
  console.error(`Running the demo for ${WARM_UP_MS / 1000} s ...`);
  await pause(WARM_UP_MS);
  browser = await launchChromium();
  const newTab = (options) => ConsoleTab.create(browser, url, options);
  await (process.argv.includes('--all') ? takeAll : takeForDocs)(newTab, cluster);
} finally {
  await browser?.close();
  await cluster.stop();
}
