/* The generated pages match their sources. `npm run docs:generate` rewrites them. */
import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { adminApiPage } from '../../../scripts/reference/admin-api-page.js';
import { cliPage } from '../../../scripts/reference/cli-page.js';
import { copiesPage } from '../../../scripts/reference/copies-page.js';
import { errorsPage } from '../../../scripts/reference/errors-page.js';
import { fieldsPage } from '../../../scripts/reference/fields-page.js';
import { httpApiPage, openApiDocument } from '../../../scripts/reference/http-api-page.js';
import {
  definedMetrics,
  METRIC_NAME,
  metricsPage,
} from '../../../scripts/reference/metrics-page.js';
import { rocketMqKeysPage } from '../../../scripts/reference/rocketmq-keys-page.js';
import { settingsPage } from '../../../scripts/reference/settings-page.js';
import { BENCHMARK_FILES } from '../../bench/peers/report.js';
import { startCluster } from '../../harness/index.js';
import { clientEventsPage } from '../../soak/client-events/page.js';

test.each<[string, () => string | Promise<string>]>([
  ['docs/reference/cli.md', cliPage],
  ['docs/reference/settings.md', settingsPage],
  ['docs/reference/rocketmq-keys.md', rocketMqKeysPage],
  ['docs/reference/fields.md', fieldsPage],
  ['docs/reference/metrics.md', metricsPage],
  ['docs/reference/errors.md', errorsPage],
  ['docs/reference/admin-api.md', adminApiPage],
  ['docs/reference/http-api.md', httpApiPage],
  ['packages/console/openapi.json', openApiDocument],
  ['docs/reference/client-events.md', clientEventsPage],
  ['docs/internals/formats/copies.md', copiesPage],
  ...BENCHMARK_FILES,
])('%s is up to date (to update it: npm run docs:generate)', async (path, generate) => {
  const expected = await generate();
  if (process.env['REWRITE'] === '1') writeFileSync(join(CHECKOUT, path), expected);
  expect(readFileSync(join(CHECKOUT, path), 'utf8')).toBe(expected);
});

test('the metrics page has exactly the metrics that brokers, a witness and a NameServer export', async () => {
  const cluster = await startCluster({ dev: true, witness: true, secure: true });
  const scrapes = await Promise.all(
    cluster.nodes.map(async (node) => (await node.get('/metrics')).body),
  );
  const exported = [...scrapes.join('\n').matchAll(/^# TYPE (\w+) (\w+)$/gm)]
    .filter(([, name]) => METRIC_NAME.test(name!))
    .map(([, name, kind]) => `${name} ${kind}`);
  const documented = definedMetrics()
    .filter(({ name }) => !/^raftmq_(mirror|console)_/.test(name))
    .map(({ name, kind }) => `${name} ${kind}`);
  expect(new Set(documented)).toEqual(new Set(exported));
});
