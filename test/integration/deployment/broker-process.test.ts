import { expect, test } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../../checkout.js';
import {
  autoClose,
  onCleanup,
  raftmqInProcess,
  reservePorts,
  temporaryDirectory,
} from '../../harness/index.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';

/* The broker as a process: its exit codes, its ready line and its error line. */

const program = join(CHECKOUT, 'packages', 'cli', 'bundle', 'broker.js');

const directory = temporaryDirectory();

interface Run {
  readonly child: ChildProcess;
  /** All of stderr so far. */
  readonly log: () => string;
  /** The first line on stdout. */
  readonly line: Promise<string>;
  readonly ended: Promise<{ code: number | null; stdout: string; errorLine: string }>;
}

function run(...flags: string[]): Run {
  const child = spawn(process.execPath, [program, ...flags], { stdio: ['ignore', 'pipe', 'pipe'] });
  onCleanup(() => child.kill('SIGKILL'));
  let stdout = '';
  let stderr = '';
  const line = new Promise<string>((resolve) => {
    child.stdout.on('data', (data: Buffer) => {
      stdout += data.toString();
      if (stdout.includes('\n')) resolve(stdout.slice(0, stdout.indexOf('\n')));
    });
  });
  child.stderr.on('data', (data: Buffer) => (stderr += data.toString()));
  const ended = new Promise<{ code: number | null; stdout: string; errorLine: string }>((resolve) =>
    child.on('close', (code) => {
      const errorLine = stderr.split('\n').filter((text) => text.startsWith('raftmq broker: '));
      resolve({ code, stdout, errorLine: errorLine.join('\n') });
    }),
  );
  return { child, line, ended, log: () => stderr };
}

const serving = (name: string): string[] => [
  ...['--data-dir', join(directory, name), '--host', '127.0.0.1'],
  ...['--grpc-port', '0', '--metrics-port', '0', '--peers', '', '--log-level', 'error'],
];

test('a broker prints a ready line, locks its data directory, and exits with code 0', async () => {
  const first = run(...serving('one'));
  const ready = JSON.parse(await first.line) as { ready: boolean; grpcPort: number; pid: number };
  expect(ready).toMatchObject({ ready: true, pid: first.child.pid });
  expect(ready.grpcPort).toBeGreaterThan(0);

  const second = await run(...serving('one')).ended;
  expect(second).toMatchObject({ code: 1, stdout: '' });
  expect(second.errorLine).toContain(String(first.child.pid));

  first.child.kill('SIGTERM');
  expect(await first.ended).toMatchObject({ code: 0, errorLine: '' });

  const unknownPeer = await run(...serving('one'), '--broker-group', 'broker-b').ended;
  expect(unknownPeer.code).toBe(1);
  expect(unknownPeer.errorLine).toMatch(/broker-a.*broker-b/);
});

test('the ready line waits for /readyz, and the log is text or JSON', async () => {
  const ports = [];
  for (let id = 0; id < 3; id++) ports.push(autoClose(await reservePorts()));
  const peers = ports.map(({ raft, grpc }, id) => `${id}@127.0.0.1:${raft}@127.0.0.1:${grpc}`);
  const group = ['--peers', peers.join(';'), '--raft-port', String(ports[0]!.raft)];
  const leaderless = run(...serving('leaderless'), ...group, '--log-level', 'info');
  const port = await waitFor(
    () => /^\S+Z INFO {2}listening .*metricsPort=(\d+) /m.exec(leaderless.log())?.[1],
    'it listens',
  );
  const single = run(...serving('single'), '--log-level', 'info', '--log-format', 'json');
  const { metricsPort } = JSON.parse(await single.line) as { metricsPort: number };
  expect((await fetch(`http://127.0.0.1:${metricsPort}/readyz`)).status).toBe(200);
  expect((await fetch(`http://127.0.0.1:${port}/readyz`)).status).toBe(503);
  for (const { child } of [leaderless, single]) child.kill('SIGTERM');
  expect(await leaderless.ended).toMatchObject({ code: 0, stdout: '' });
  await single.ended;
  const last: unknown = JSON.parse(single.log().trim().split('\n').at(-1)!);
  expect(last).toMatchObject({ level: 'info', msg: 'stopped' });
});

test('a data directory that cannot be used fails the start with a one-line error', async () => {
  for (const path of [program, ...(existsSync('/proc') ? ['/proc/x'] : [])]) {
    const { ended, log } = run(...serving('none'), '--data-dir', path);
    expect((await ended).code).toBe(1);
    expect(log()).toMatch(/^raftmq broker: cannot use the data directory .*--data-dir\n$/);
  }
});

// Linux has a device that is always full.
(existsSync('/dev/full') ? test : test.skip)(
  'a broker keeps serving when its log output cannot be written',
  async () => {
    const full = openSync('/dev/full', 'w');
    const child = spawn(process.execPath, [program, ...serving('mute'), '--log-level', 'info'], {
      stdio: ['ignore', 'pipe', full],
    });
    closeSync(full);
    onCleanup(() => child.kill('SIGKILL'));
    const ended = new Promise((resolve) => child.once('exit', resolve));
    const line = await new Promise<Buffer>((resolve) => child.stdout!.once('data', resolve));
    expect(JSON.parse(line.toString())).toMatchObject({ ready: true });
    child.kill('SIGTERM');
    expect(await ended).toBe(0);
  },
);

test('a taken port is one clear line and exit code 1', async () => {
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
  const { port } = taken.address() as AddressInfo;
  const result = await run(...serving('port'), '--grpc-port', String(port)).ended;
  await new Promise<void>((resolve) => taken.close(() => resolve()));
  expect(result.code).toBe(1);
  expect(result.errorLine).toContain(String(port));
  expect(result.errorLine.split('\n')).toHaveLength(1);
});

test.each([
  [['--grcp-port', '1'], 'did you mean --grpc-port?'],
  [['--grpc-port', 'many'], 'must be a number'],
  [['--broker-role', 'STANDBY'], 'SYNC_DOUBLE_WRITE'],
  [['--broker-role', 'SLAVE'], '"brokerId" must be above 0'],
  [['--peers', '0@a:1@a:2;1@b:1@b:2'], '1, 3 or 5'],
  [['--config', '/nowhere/at/all.json'], 'cannot read the config file'],
])('wrong settings are one clear line and exit code 2: %j', async (flags, reason) => {
  const result = await run(...flags).ended;
  expect(result).toMatchObject({ code: 2, stdout: '' });
  expect(result.errorLine).toContain(reason);
});

test('help and the effective settings go to stdout', async () => {
  const file = join(directory, 'config.json');
  await writeFile(file, JSON.stringify({ brokerGroup: 'broker-z', namesrvAddr: ['n:1', 'm:2'] }));
  const printed = await run('--config', file, '--print-config').ended;
  expect(printed.code).toBe(0);
  expect(JSON.parse(printed.stdout)).toMatchObject({
    brokerGroup: 'broker-z',
    namesrvAddr: ['n:1', 'm:2'],
  });
  const help = await run('--help').ended;
  expect([help.code, help.stdout.includes('--grpc-port')]).toEqual([0, true]);
});

test('after a disk failure, the next start assumes that log entries are missing', async () => {
  const flags = ['--flush-disk-type', 'ASYNC_FLUSH', '--segment-size-bytes', '1MiB'];
  const first = run(...serving('failing'), ...flags);
  const { grpcPort } = JSON.parse(await first.line) as { grpcPort: number };
  const endpoint = ['--endpoints', `127.0.0.1:${grpcPort}`];
  // Without its directory the log cannot begin its next segment.
  const log = join(directory, 'failing', 'commitlog');
  await rename(log, `${log}-away`);
  await raftmqInProcess(['topic', 'create', 'Failing', ...endpoint]);
  const client = autoClose(new TestRemotingClient(`127.0.0.1:${grpcPort}`));
  const sendFails = () =>
    client.send('Failing', Buffer.alloc(200_000)).then(
      () => false,
      () => true,
    );
  await waitFor(sendFails, 'the segment is full');
  expect((await first.ended).code).toBe(1);
  const marker = join(directory, 'failing', 'raft', 'disk-failed');
  expect(await readFile(marker, 'utf8')).toMatch(/commit log.*ENOENT/);

  await rename(`${log}-away`, log);
  const second = run(...serving('failing'), ...flags);
  const { metricsPort } = JSON.parse(await second.line) as { metricsPort: number };
  expect(existsSync(marker)).toBe(false);
  const metrics = async (): Promise<string> =>
    (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  const elected = /raftmq_raft_elections_by_all_total\{[^}]*\} 1/;
  // A group of one has no peer to ask.
  await waitFor(async () => elected.test(await metrics()), 'it leads again');
  second.child.kill('SIGTERM');
  expect((await second.ended).code).toBe(0);

  const third = run(...serving('failing'), ...flags);
  const ready = JSON.parse(await third.line) as { metricsPort: number };
  const response = await fetch(`http://127.0.0.1:${ready.metricsPort}/metrics`);
  expect(await response.text()).toMatch(/raftmq_raft_elections_by_all_total\{[^}]*\} 0/);
  third.child.kill('SIGTERM');
  expect((await third.ended).code).toBe(0);
});
