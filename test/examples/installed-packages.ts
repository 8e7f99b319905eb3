/* The packages as users get them: installed in an empty folder, with nothing of the checkout near. */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { confirmed, obstacleOf, type Example } from '../architecture/examples.js';
import { CHECKOUT } from '../checkout.js';
import { startCluster, type Cluster } from '../harness/index.js';

const PRIVATE = ['console', 'simulator', 'start-scripts'];
export const PUBLISHED = readdirSync(join(CHECKOUT, 'packages')).filter(
  (name) => !PRIVATE.includes(name),
);
export const EXAMPLE_MS_MAX = 240_000;
const run = promisify(execFile);

/** The folder in which the packages are installed before the first test of the importing file. */
export const folder = mkdtempSync(join(tmpdir(), 'raftmq-installed-'));
const packed = join(folder, 'packed');
let cluster: Cluster | undefined;
let consoleUrl: string;

beforeAll(async () => {
  await run(process.execPath, [
    join(CHECKOUT, 'scripts', 'pack.mjs'),
    '--as-built',
    '--out',
    packed,
  ]);
  const packages = readdirSync(packed).map((name) => join(packed, name));
  expect(packages).toHaveLength(PUBLISHED.length);
  writeFileSync(join(folder, 'package.json'), '{"private": true}');
  const { devDependencies } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8')) as {
    devDependencies: Record<string, string>;
  };
  const others = ['rocketmq-client-nodejs', 'typescript', '@types/node'];
  const wanted = [...packages, ...others.map((name) => `${name}@${devDependencies[name]!}`)];
  const options = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];
  await run('npm', ['install', '--ignore-scripts', ...options, ...wanted], { cwd: folder });
  cluster = await startCluster({
    dev: true,
    launcher: join(folder, 'node_modules', '.bin', 'raftmq'),
  });
  consoleUrl = (await cluster.spawnConsole()).url;
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** Runs an example as written, except that the cluster has other ports. @returns what it printed */
export async function runExample(example: Example): Promise<string> {
  const { language, file = 'example.mjs', packages } = example;
  expect(obstacleOf(example)).toBeNull();
  expect(packages.filter((name) => !existsSync(join(folder, 'node_modules', name)))).toEqual([]);
  const namesrv = cluster!.nameserver.grpc;
  const code = (language === 'sql' ? receiverWith(example.code) : example.code)
    .replace(/127\.0\.0\.1:808([123])\b/g, (_, n) => cluster!.node(Number(n) - 1).grpc)
    .replaceAll('http://127.0.0.1:8080', consoleUrl)
    .replaceAll('127.0.0.1:9876', namesrv);
  const cwd = mkdtempSync(join(folder, 'page-'));
  for (const name of readdirSync(packed))
    if (code.includes(name)) cpSync(join(packed, name), join(cwd, name));
  if (language !== 'sh') writeFileSync(join(cwd, file), code);
  const prefix = join(cwd, '.global');
  const env = {
    ...process.env,
    PATH: [join(prefix, 'bin'), join(folder, 'node_modules', '.bin'), process.env['PATH']].join(
      delimiter,
    ),
    RAFTMQ_ENDPOINTS: cluster!.endpoints,
    RAFTMQ_NAMESRV: namesrv,
    npm_config_prefix: prefix,
    npm_config_prefer_offline: 'true',
  };
  const script = language === 'sh' ? confirmed(code) : `exec node ${file}`;
  return (await run('sh', ['-ec', script], { cwd, env, timeout: EXAMPLE_MS_MAX })).stdout;
}

/** A program that fails when the broker refuses the filter. */
function receiverWith(sql: string): string {
  return `import { SimpleConsumer } from '@raftmq/client';
    const subscriptions = { filtered: { sql: ${JSON.stringify(sql)} } };
    const consumer = new SimpleConsumer({ endpoints: '127.0.0.1:8081', group: 'sql', subscriptions, awaitMs: 100 });
    await consumer.start();
    await consumer.receive(1, 30_000);
    await consumer.close();`;
}
