/* The published packages, and the examples of the READMEs and of the guide to testing. */
import { execFile, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { examplesOf, type Example } from '../architecture/examples.js';
import { CHECKOUT } from '../checkout.js';
import { EXAMPLE_MS_MAX, folder, PUBLISHED, runExample } from '../examples/installed-packages.js';
import { archiveLog } from '../harness/archive.js';
import { startCluster } from '../harness/index.js';

const run = promisify(execFile);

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
  const jest = join(CHECKOUT, 'node_modules', 'jest', 'bin', 'jest.js');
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
