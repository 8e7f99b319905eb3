import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type Output } from '../output.js';
import { type ClusterPlan, planCluster } from './plan.js';
import { PortAllocator } from './ports.js';
import { ClusterStartError, Supervisor, type SupervisorOptions } from './supervisor.js';

/** A node that leaves a file when it is up and when it stops cleanly; node 1 may be told to fail. */
const FAKE_NODE = `
const { mkdirSync, readFileSync, writeFileSync, existsSync } = require('node:fs');
const { join } = require('node:path');
const [kind, ...args] = process.argv.slice(2);
const at = args.indexOf('--data-dir');
const directory = at < 0 ? process.env.FAKE_NAMESRV_DIR : args[at + 1];
mkdirSync(directory, { recursive: true });
console.log('fake ' + kind + ' starts');
const failure = join(directory, 'fail');
if (existsSync(failure)) {
  console.error('fake failure: no such thing');
  process.exit(Number(readFileSync(failure, 'utf8')));
}
process.stdin.resume().on('close', () => {
  if (existsSync(join(directory, 'stubborn'))) return;
  writeFileSync(join(directory, 'stopped'), '');
  process.exit(0);
});
const { MALLOC_ARENA_MAX: arenas, MALLOC_MMAP_THRESHOLD_: mapped, MALLOC_TRIM_THRESHOLD_: kept } = process.env;
writeFileSync(join(directory, 'malloc'), [arenas, mapped, kept].join(' '));
writeFileSync(join(directory, 'up'), String(process.pid));
setTimeout(() => process.exit(4), 60_000);
`;

let directory: string;
let notes: string[];
let supervisor: Supervisor | null;
const output: Output = { data: () => undefined, note: (line) => notes.push(line) };

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-supervisor-'));
  notes = [];
  supervisor = null;
  writeFileSync(join(directory, 'launcher.js'), FAKE_NODE);
});

afterEach(async () => {
  await supervisor?.stop();
  rmSync(directory, { recursive: true, force: true });
});

async function plan(replicas: number): Promise<ClusterPlan> {
  return planCluster(
    { groups: 1, replicas, dataDir: directory, grpcPort: 8081, namesrvPort: 9876, settings: [] },
    new PortAllocator(
      () => Promise.resolve(true),
      () => 0.5,
    ),
  );
}

async function makeSupervisor(
  changes: Partial<SupervisorOptions> & { replicas?: number } = {},
): Promise<Supervisor> {
  const cluster = await plan(changes.replicas ?? 1);
  supervisor = new Supervisor({
    launcher: join(directory, 'launcher.js'),
    variables: { FAKE_NAMESRV_DIR: join(directory, 'namesrv') },
    plan: cluster,
    readyFile: join(directory, 'ready.json'),
    restart: true,
    output,
    serves: async () =>
      [join(directory, 'namesrv'), ...cluster.brokers.map((broker) => broker.dataDir)].every(
        (nodeDirectory) => existsSync(join(nodeDirectory, 'up')),
      ),
    entriesToApply: () => Promise.resolve(0),
    ...changes,
    timing: { probeMs: 5, restartDelayMs: 5, stopDeadlineMs: 5_000, ...changes.timing },
  });
  return supervisor;
}

interface ReadyFile {
  namesrv: string[];
  endpoints: string;
  nodes: { kind: string; group: string; id: number; pid: number; dataDir: string }[];
}

const readyFile = (): ReadyFile =>
  JSON.parse(readFileSync(join(directory, 'ready.json'), 'utf8')) as ReadyFile;

const never = new AbortController().signal;

describe('Supervisor', () => {
  test('starts all nodes, writes the ready file, stops them cleanly', async () => {
    const cluster = await makeSupervisor({ replicas: 3 });
    await cluster.start(never);
    const file = readyFile();
    expect(Object.keys(file)).toEqual(['namesrv', 'endpoints', 'nodes']);
    expect(file.namesrv).toEqual(['127.0.0.1:9876']);
    expect(file.endpoints).toBe('127.0.0.1:8081;127.0.0.1:8082;127.0.0.1:8083');
    expect(file.nodes.map((node) => `${node.kind} ${node.group} ${node.id}`)).toEqual([
      'namesrv  0',
      'broker broker-a 0',
      'broker broker-a 1',
      'broker broker-a 2',
    ]);
    expect(Object.keys(file.nodes[1]!)).toEqual([
      'kind',
      'group',
      'id',
      'pid',
      'grpc',
      'remoting',
      'metrics',
      'dataDir',
    ]);
    for (const [i, node] of cluster.nodes.entries()) {
      expect(node.pid).toBe(file.nodes[i]!.pid);
      process.kill(node.pid, 0);
    }
    await cluster.stop();
    for (const node of file.nodes.slice(1)) {
      expect(existsSync(join(node.dataDir, 'stopped'))).toBe(true);
    }
    expect(() => process.kill(file.nodes[0]!.pid, 0)).toThrow('ESRCH');
  });

  test.each<[string, Record<string, string>, string]>([
    ['few malloc arenas without holes', {}, '2 131072 4194304'],
    ['what the environment asks for', { MALLOC_ARENA_MAX: '5' }, '5 131072 4194304'],
  ])('nodes get %s', async (_, given, settings) => {
    const variables = { FAKE_NAMESRV_DIR: join(directory, 'namesrv'), ...given };
    const cluster = await makeSupervisor({ variables });
    await cluster.start(never);
    const { dataDir } = cluster.nodes[1]!.plan;
    expect(readFileSync(join(dataDir, 'malloc'), 'utf8')).toBe(settings);
  });

  test('restarts a killed node and reports the new pid', async () => {
    const cluster = await makeSupervisor();
    await cluster.start(never);
    const before = readyFile().nodes[1]!.pid;
    process.kill(before, 'SIGKILL');
    await waitFor(() => readyFile().nodes[1]!.pid !== before);
    const after = readyFile().nodes[1]!.pid;
    await waitFor(
      () => readFileSync(join(directory, 'broker-a-0', 'up'), 'utf8') === String(after),
    );
    // Windows reports a kill as an exit code.
    expect(notes.join('\n')).toMatch(/ended: (SIGKILL|exit code 1);/);
  });

  test('leaves a killed node down if restarts are off', async () => {
    const cluster = await makeSupervisor({ restart: false });
    await cluster.start(never);
    const before = readFileSync(join(directory, 'ready.json'), 'utf8');
    process.kill(cluster.nodes[1]!.pid, 'SIGKILL');
    await waitFor(() => !cluster.nodes[1]!.running);
    expect(notes).toEqual([expect.stringContaining('it stays down')]);
    expect(readFileSync(join(directory, 'ready.json'), 'utf8')).toBe(before);
  });

  test.each([
    [3, false],
    [2, true],
  ])(
    'a node that fails to start fails the cluster, with its last output: exit code %i',
    async (exitCode, wrongUsage) => {
      const cluster = await makeSupervisor();
      mkdirSync(join(directory, 'broker-a-0'), { recursive: true });
      writeFileSync(join(directory, 'broker-a-0', 'fail'), String(exitCode));
      mkdirSync(join(directory, 'logs'));
      writeFileSync(join(directory, 'logs', 'broker-a-0.log'), 'words of the day before\n');
      const failure: unknown = await cluster.start(never).catch((error: unknown) => error);
      expect(failure).toBeInstanceOf(ClusterStartError);
      expect(failure).toMatchObject({ wrongUsage });
      const { message } = failure as ClusterStartError;
      expect(message).toContain(`broker-a-0 failed to start (exit code ${exitCode})`);
      expect(message).toContain('fake failure: no such thing');
      expect(message).not.toContain('the day before');
      expect(existsSync(join(directory, 'ready.json'))).toBe(false);
    },
  );

  test('goes on when a new pid cannot be written', async () => {
    const readyDirectory = join(directory, 'ready');
    mkdirSync(readyDirectory);
    const cluster = await makeSupervisor({ readyFile: join(readyDirectory, 'ready.json') });
    await cluster.start(never);
    rmSync(readyDirectory, { recursive: true });
    const before = cluster.nodes[1]!.pid;
    process.kill(before, 'SIGKILL');
    await waitFor(() => notes.some((note) => note.includes('started again')));
    expect(notes).toContainEqual(expect.stringMatching(/cannot write the ready file.*ENOENT/));
    expect(cluster.nodes[1]!.pid).not.toBe(before);
  });

  test('gives up when the cluster never serves', async () => {
    const cluster = await makeSupervisor({
      serves: () => Promise.resolve(false),
      timing: { startDeadlineMs: 50 },
    });
    await expect(cluster.start(never)).rejects.toThrow('was not ready within 50 ms');
  });

  test('waits only while brokers make progress on their logs', async () => {
    let entries = 30;
    const cluster = await makeSupervisor({
      serves: () => Promise.resolve(false),
      entriesToApply: () => Promise.resolve(Math.max(2, entries--)),
      timing: { startDeadlineMs: 50, progressMs: 0 },
    });
    await expect(cluster.start(never)).rejects.toThrow('was not ready');
    expect(notes.at(-1)).toBe('the brokers are replaying their logs: 2 entries are left');
  });

  test('kills a node that does not stop in time', async () => {
    const cluster = await makeSupervisor({ timing: { stopDeadlineMs: 100 } });
    await cluster.start(never);
    writeFileSync(join(directory, 'broker-a-0', 'stubborn'), '');
    const { pid } = cluster.nodes[1]!;
    await cluster.stop();
    // On a busy machine the NameServer may not make it either.
    expect(notes).toContainEqual(expect.stringContaining('broker-a-0 did not stop within 100 ms'));
    expect(() => process.kill(pid, 0)).toThrow('ESRCH');
  });

  test('a stop request during the start ends the wait', async () => {
    const controller = new AbortController();
    const cluster = await makeSupervisor({
      serves: () => {
        controller.abort();
        return Promise.resolve(false);
      },
    });
    await cluster.start(controller.signal);
    expect(existsSync(join(directory, 'ready.json'))).toBe(false);
  });
});

test('a console that fails to start does not stop the cluster', async () => {
  const logFile = join(directory, 'console.log');
  const args = ['console', '--data-dir', join(directory, 'launcher.js', 'no directory')];
  const console = { name: 'console', url: 'http://127.0.0.1:8080', logFile, args };
  const cluster = await makeSupervisor({
    plan: { ...(await plan(1)), console },
    consoleServes: () => Promise.resolve(false),
  });
  await cluster.start(new AbortController().signal);
  expect(cluster.consoleUrl).toBeNull();
  expect(notes.join('\n')).toContain('the cluster runs without a console');
  expect(readFileSync(join(directory, 'ready.json'), 'utf8')).not.toContain('"console"');
});
