import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile, spawnSync } from 'node:child_process';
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
import {
  confirmed,
  examplesOf,
  firstExamples,
  obstacleOf,
  WHAT_A_PAGE_NEEDS,
  type Example,
} from '../architecture/first-examples.js';
import { archiveLog } from '../harness/archive.js';
import { startCluster, type Cluster } from '../harness/index.js';

/* The packages as users get them: installed in an empty folder, with nothing of the checkout near. */

const root = join(__dirname, '..', '..');
const packed = join(root, '.build', 'packages');
const PRIVATE = ['console', 'simulator', 'start-scripts'];
const PUBLISHED = readdirSync(join(root, 'packages')).filter((name) => !PRIVATE.includes(name));
const EXAMPLE_MS_MAX = 240_000;
const run = promisify(execFile);
let folder: string;
let cluster: Cluster | undefined;
let consoleUrl: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'raftmq-installed-'));
  await run(process.execPath, [join(root, 'scripts', 'pack.mjs'), '--as-built']);
  const packages = readdirSync(packed).map((name) => join(packed, name));
  expect(packages).toHaveLength(PUBLISHED.length);
  writeFileSync(join(folder, 'package.json'), '{"private": true}');
  const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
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

test('`npx raftmq` runs a cluster, sends and receives', () => {
  const { stdout, stderr, status } = spawnSync(
    'npx',
    ['raftmq', 'dev', '--quickstart', '--once', '--grpc-port', '0', '--namesrv-port', '0'],
    { cwd: folder, encoding: 'utf8' },
  );
  expect([status, stderr]).toEqual([0, expect.anything()]);
  expect(stdout).toContain('received  1000 messages');
  expect(stdout).toContain('  npx raftmq quickstart producer');
});

test('started without npm, `raftmq dev` suggests no command with npx', async () => {
  const { stdout } = await run(
    join(folder, 'node_modules', '.bin', 'raftmq'),
    'dev --replicas 1 --quickstart --once --grpc-port 0 --namesrv-port 0'.split(' '),
    { env: { ...process.env, npm_command: undefined } },
  );
  expect(stdout).toContain('  raftmq quickstart producer');
  expect(stdout).not.toContain('npx');
});

test("the CLI installs RocketMQ's start scripts, which also run with sh", async () => {
  const bin = (name: string): string => join(folder, 'node_modules', '.bin', name);
  const conf = join(folder, 'node_modules', '@raftmq', 'cli', 'conf', 'broker.conf');
  const outputs = await Promise.all([
    run(bin('mqnamesrv'), ['-m']),
    run('sh', [bin('mqbroker'), '-c', conf, '-m']),
    run(bin('mqshutdown'), ['-h']),
  ]);
  expect(outputs.map(({ stdout }) => stdout)).toEqual(
    ['listenPort=9876', 'listenPort=10911', 'usage: mqshutdown'].map((text) =>
      expect.stringContaining(text),
    ),
  );
});

test('without the jars, the installed mqadmin names the raftmq command', async () => {
  const env = { ...process.env, ROCKETMQ_HOME: '' };
  await expect(run('npx', ['mqadmin', 'topicList'], { cwd: folder, env })).rejects.toThrow(
    '"raftmq topic list"',
  );
});

test('the installed broker writes archive files on its worker thread', async () => {
  const launcher = join(folder, 'node_modules', '.bin', 'raftmq');
  const single = await startCluster({ processes: true, launcher });
  await archiveLog(single);
  expect(single.node(0).output).not.toContain('archive worker not found');
  await single.stop();
});

test.each(PUBLISHED)('@raftmq/%s has no install script', (name) => {
  const file = join(folder, 'node_modules', '@raftmq', name, 'package.json');
  expect(JSON.parse(readFileSync(file, 'utf8'))).not.toHaveProperty('scripts');
});

test.each(PUBLISHED)('@raftmq/%s has a README and the license files', (name) => {
  expect(readdirSync(join(folder, 'node_modules', '@raftmq', name))).toEqual(
    expect.arrayContaining(['README.md', 'LICENSE', 'NOTICE']),
  );
});

test('the CLI has the licenses of the libraries in its bundles', () => {
  const bundle = join(folder, 'node_modules', '@raftmq', 'cli', 'bundle');
  expect(readFileSync(join(bundle, 'THIRD-PARTY-NOTICES.txt'), 'utf8')).toMatch(
    /^pino \S+ \(MIT\)\n\nThe MIT License/m,
  );
});

test('the client has types', async () => {
  writeFileSync(
    join(folder, 'typed.ts'),
    `import { Producer, type SendReceipt } from '@raftmq/client';
     export const send = (producer: Producer): Promise<SendReceipt> => producer.send({ topic: 't', body: 'x' });`,
  );
  const options = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2022'];
  await run('npx', ['tsc', ...options, 'typed.ts'], { cwd: folder });
});

const testingExample = (name: string): Example =>
  examplesOf('develop/testing.md').find(({ file }) => file === name)!;

test('the example for the test runner of Node.js works, and prints no error', async () => {
  const { file, code } = testingExample('reminder.test.mjs');
  writeFileSync(join(folder, file!), code);
  const { stdout, stderr } = await run(process.execPath, ['--test', file!], {
    cwd: folder,
    // After a failure, the clients of the example keep its process alive.
    timeout: EXAMPLE_MS_MAX,
  });
  expect(stdout).toContain('pass 1');
  expect(stdout + stderr).not.toMatch(/Error|\bat .*:\d+/);
});

test('the example for Jest works', async () => {
  const { file, code } = testingExample('retries.test.js');
  writeFileSync(join(folder, file!), code);
  const jest = join(root, 'node_modules', 'jest', 'bin', 'jest.js');
  // Its default of 5 s is too little for a busy machine.
  const flags = ['--rootDir', folder, '--testTimeout=120000'];
  await run(process.execPath, [jest, ...flags, file!], { cwd: folder });
});

test.each(['README.md', 'README.zh-CN.md'])('the first message of %s arrives', async (page) => {
  const example = examplesOf(`../${page}`).find(({ code }) => code.includes('message send'))!;
  expect(await runExample(example)).toContain('hello');
});

test.each([
  ['client', 'hello'],
  ['testkit', '127.0.0.1:'],
])('the example in the README of @raftmq/%s works', async (name, output) => {
  expect(await runExample(examplesOf(`../packages/${name}/README.md`)[0]!)).toContain(output);
});

test.each(firstExamples().filter(({ testedBy }) => testedBy === undefined))(
  'the first example of $page works',
  async (example) => {
    try {
      await runExample(example);
    } catch (error) {
      const { message, stdout = '' } = error as Error & { stdout?: string };
      throw new Error(`${example.code}\n${message}\n${stdout}\n${WHAT_A_PAGE_NEEDS}`);
    }
  },
);

/** As written, but that the cluster has free ports in the place of the usual ones. @returns what it printed */
async function runExample(example: Example): Promise<string> {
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
