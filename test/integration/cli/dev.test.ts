import { beforeEach, expect, test } from '@jest/globals';
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { call } from '../../harness/console-client.js';
import { CHECKOUT } from '../../checkout.js';
import { isAlive, onCleanup, raftmq, temporaryDirectory } from '../../harness/index.js';

/* However `raftmq dev` exits, it leaves no node running and no temporary directory. */

const anyPorts = ['--replicas', '1', '--grpc-port', '0', '--namesrv-port', '0'];
let directory: string;
let readyFile: string;
let child: ChildProcess | null = null;

beforeEach(() => {
  directory = temporaryDirectory();
  mkdirSync(join(directory, 'tmp'));
  readyFile = join(directory, 'run', 'ready.json');
});

/** Starts a cluster; resolves with the process ids of its nodes when it serves. */
async function start(
  command: string,
  words: readonly string[],
  flags: readonly string[] = [],
): Promise<readonly number[]> {
  child = spawn(command, [...words, 'dev', ...anyPorts, ...flags, '--ready-file', readyFile], {
    cwd: CHECKOUT,
    stdio: 'ignore',
    // On Node.js 22 and newer, npx would leave its compile cache in the temporary directory.
    env: { ...process.env, TMPDIR: join(directory, 'tmp'), NODE_DISABLE_COMPILE_CACHE: '1' },
  });
  onCleanup(() => child?.kill('SIGKILL'));
  await waitFor(() => existsSync(readyFile), 'the cluster serves');
  const { nodes, consolePid } = ready();
  return [...nodes.map(({ pid }) => pid), consolePid];
}

const ready = () =>
  JSON.parse(readFileSync(readyFile, 'utf8')) as {
    nodes: { pid: number }[];
    console: string;
    consolePid: number;
  };

const nothingIsLeft = (pids: readonly number[]): Promise<boolean> =>
  waitFor(
    () => !pids.some(isAlive) && readdirSync(join(directory, 'tmp')).length === 0,
    'all nodes and the temporary directory are gone',
  );

test.each(['SIGTERM', 'SIGKILL'] as const)(
  'a cluster ends with the npx that started it: %s',
  async (signal) => {
    const pids = await start('npx', ['--no-install', 'raftmq']);
    child!.kill(signal);
    await nothingIsLeft(pids);
  },
);

test('Ctrl-C that arrives twice, as below npm, stops a cluster cleanly', async () => {
  const pids = await start(process.execPath, ['packages/cli/bin/raftmq.js']);
  const ended = new Promise((resolve) => child!.once('exit', resolve));
  child!.kill('SIGINT');
  child!.kill('SIGTERM');
  expect(await ended).toBe(0);
  await nothingIsLeft(pids);
});

test('the console avoids a busy port, and shows the demo', async () => {
  const busy = createServer().listen(0, '127.0.0.1').unref();
  await once(busy, 'listening');
  const { port } = busy.address() as AddressInfo;
  const flags = ['--demo', '--console-port', `${port}`];
  const pids = await start(process.execPath, ['packages/cli/bin/raftmq.js'], flags);
  const url = ready().console;
  expect(Number(new URL(url).port)).toBeGreaterThan(port);
  expect((await call(url, 'GET /')).text).toContain('<title>RaftMQ</title>');
  await waitFor(async () => {
    const { stats } = (await call(url, 'GET /api/v1/overview')).json;
    return stats.deadLetters > 0 && stats.lag > 0;
  }, 'the demo has lag and dead letters');
  expect(getPriority(ready().consolePid)).toBe(Math.max(10, getPriority()));
  child!.kill('SIGTERM');
  await nothingIsLeft(pids);
  busy.close();
});

test('an invalid setting is a usage error, and a stale ready file is removed', async () => {
  mkdirSync(join(directory, 'run'));
  writeFileSync(readyFile, '{}');
  writeFileSync(join(directory, 'file'), '');
  const dev = ['dev', ...anyPorts, '--ready-file', readyFile, '--no-console'];
  const result = await raftmq([...dev, '--set', 'flushDiskTyp=ASYNC_FLUSH']);
  expect(result).toMatchObject({ code: 2 });
  expect(result.stderr).toContain('did you mean --flush-disk-type?');
  expect(existsSync(readyFile)).toBe(false);
  const unusable = await raftmq([...dev, '--data', join(directory, 'file')]);
  expect(unusable).toMatchObject({ code: 1 });
  expect(unusable.stderr).toContain('choose another directory with --data');
});

test('a data directory keeps its number of replicas', async () => {
  const dev = [
    'dev',
    '--grpc-port',
    '0',
    '--namesrv-port',
    '0',
    '--once',
    '--data',
    directory,
    '--no-console',
  ];
  expect(await raftmq([...dev, '--replicas', '1'])).toMatchObject({ code: 0 });
  const more = await raftmq([...dev, '--replicas', '3']);
  expect(more.code).toBe(1);
  expect(more.stderr).toContain('To change the membership, use "raftmq raft add"');
  expect(await raftmq([...dev, '--replicas', '1'])).toMatchObject({ code: 0 });
});

test('two replicas get a witness, which their data directory keeps', async () => {
  const dev = ['dev', ...anyPorts.slice(2), '--once', '--no-console', '--data', directory];
  const { code, stdout } = await raftmq([...dev, '--replicas', '2']);
  expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringContaining('1 witness') });
  expect((await raftmq([...dev, '--replicas', '3'])).stderr).toContain('with --replicas 2');
});

test('--secure shows a generated password once, and does not log it', async () => {
  const data = join(directory, 'data');
  const run = () =>
    raftmq(['dev', ...anyPorts, '--secure', '--data', data, '--quickstart', '--once']);
  const first = await run();
  expect(first.code).toBe(0);
  const [, password] = /export RAFTMQ_USER=admin RAFTMQ_PASSWORD=(\w{32})\n/.exec(first.stdout)!;
  for (const file of readdirSync(data, { recursive: true, withFileTypes: true }))
    if (file.isFile() && file.parentPath.endsWith('logs'))
      expect(readFileSync(join(file.parentPath, file.name), 'utf8')).not.toContain(password);

  // The quickstart of the second run has no password, and is refused.
  const second = await run();
  expect(second.stdout).toContain('The users of the previous run still exist');
  expect(second.stderr).toContain('Set RAFTMQ_USER and RAFTMQ_PASSWORD');
  expect(second.code).toBe(1);
});
