import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../../checkout.js';
import { verdict } from '../programs.js';

const FOLDER = join(CHECKOUT, 'deploy', 'dashboard');
const PERSES = 'http://127.0.0.1:3000';

interface GrafanaDashboard {
  readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
  readonly templating: { readonly list: readonly { readonly type: string }[] };
}

async function ask<T>(url: string, body?: object): Promise<T> {
  const post = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const response = await fetch(url, body === undefined ? {} : post);
  if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
  return (await response.json()) as T;
}

/** Checks that Perses imports the Grafana dashboard, serves it, and gets data for each query. */
export async function checkDashboard(): Promise<void> {
  const source = JSON.parse(readFileSync(join(FOLDER, 'raftmq.json'), 'utf8')) as GrafanaDashboard;
  // Compose has one Prometheus: there is nothing to choose.
  const list = source.templating.list.filter(({ type }) => type !== 'datasource');
  const request = {
    grafanaDashboard: { ...source, templating: { list } },
    useDefaultDatasource: true,
  };
  const { spec } = await ask<{ spec: object }>(`${PERSES}/api/migrate`, request);
  if (process.env['REWRITE'] === '1') {
    const made = { kind: 'Dashboard', metadata: { name: 'raftmq', project: 'raftmq' }, spec };
    writeFileSync(join(FOLDER, 'perses', 'raftmq.json'), JSON.stringify(made));
  } else {
    const served = await ask<{ spec: object }>(
      `${PERSES}/api/v1/projects/raftmq/dashboards/raftmq`,
    );
    verdict(
      isDeepStrictEqual(served.spec, spec),
      `Perses serves the ${source.panels.length} panels of raftmq.json`,
    );
  }
  const queries = source.panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
  for (const expr of queries) {
    const query = expr.replaceAll('$job', 'raftmq-broker').replaceAll('$__rate_interval', '5m');
    const url = `${PERSES}/proxy/globaldatasources/prometheus/api/v1/query?query=${encodeURIComponent(query)}`;
    await waitFor(
      async () => (await ask<{ data: { result: unknown[] } }>(url)).data.result.length > 0,
      `there is data for ${query}`,
    );
  }
  verdict(queries.length > 0, `all ${queries.length} queries of the dashboard have data`);
}
