/* Runs the shell commands of the tutorials and guides as they are written, but on free ports. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { confirmed, examplesOf } from '../architecture/examples.js';
import { CHECKOUT } from '../checkout.js';
import { startCluster } from '../harness/index.js';

const SCRIPT_TIMEOUT_MS = 480_000;
/** The ports of three-node-cluster.md. Moving all by one distance keeps its arithmetic right. */
const PORTS = [5557, 5558, 5559, 5560, 8081, 8082, 8083, 9876, 10912, 10922, 10932];
const GUIDES = [
  ...['normal', 'ordered', 'delayed', 'transactional'].map((type) => `${type}-messages`),
  ...['consumers', 'retries', 'filters'],
];
let directory: string;

beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'raftmq-pages-'))));
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const commandsOf = (page: string): string[] =>
  examplesOf(page).flatMap(({ language, code }) => (language === 'sh' ? [code] : []));

/** Runs a script until a command fails, then kills what it left running. @returns its output */
async function runScript(script: string, variables: NodeJS.ProcessEnv = {}): Promise<string> {
  const PATH = [join(CHECKOUT, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
  const shell = spawn('sh', ['-ec', script], {
    cwd: directory,
    env: { ...process.env, PATH, TMPDIR: directory, ...variables },
    detached: true,
    timeout: SCRIPT_TIMEOUT_MS,
  });
  let output = '';
  for (const stream of [shell.stdout, shell.stderr])
    stream.on('data', (data: Buffer) => (output += data.toString()));
  const closed = once(shell, 'close');
  const [code] = (await once(shell, 'exit')) as [number | null];
  try {
    process.kill(-shell.pid!, 'SIGKILL');
  } catch {
    // The script left no process behind.
  }
  await closed;
  if (code !== 0) throw new Error(`exit code ${code}:\n${output}`);
  return output;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** Stays below the range from which the operating system assigns ports to other tests. */
async function distanceToFreePorts(): Promise<number> {
  for (;;) {
    const distance = 10_000 + Math.floor(Math.random() * 10_000);
    const free = await Promise.all(PORTS.map((port) => isFree(port + distance)));
    if (!free.includes(false)) return distance;
  }
}

test('the three-node cluster loses its leader and no message', async () => {
  const distance = await distanceToFreePorts();
  const script = commandsOf('start/three-node-cluster.md')
    .join('')
    .replace(new RegExp(`\\b(${PORTS.join('|')})\\b`, 'g'), (port) => `${Number(port) + distance}`);
  const output = await runScript(script);
  expect(output).toContain('sent 100000 messages');
  expect(output).toMatch(/^orders .* 100000 /m);
  expect(output).toContain('received and acknowledged 100000 messages');
  const tables = output.split(/^BROKER GROUP +TERM.*/m).slice(1);
  const count = (role: string): unknown[] => tables.map((text) => text.split(role).length - 1);
  expect([count(' leader '), count(' follower ')]).toEqual([
    [1, 1, 1],
    [2, 1, 2],
  ]);
});

test('the raftmq commands of the quickstart and of the guides succeed', async () => {
  expect(commandsOf('zh/start/quickstart.md')).toEqual(commandsOf('start/quickstart.md'));
  const pages = ['start/quickstart.md', ...GUIDES.map((name) => `develop/${name}.md`)];
  const commands = pages
    .flatMap(commandsOf)
    .filter((code) => code.startsWith('raftmq '))
    .map(confirmed);
  const setup = readFileSync(join(CHECKOUT, 'examples', 'create-topics.sh'), 'utf8');
  const cluster = await startCluster({ dev: true });
  try {
    const variables = { RAFTMQ_ENDPOINTS: cluster.endpoints };
    const output = await runScript([setup, ...commands].join(''), variables);
    expect(output).toMatch(/ first +hello\nreceived and acknowledged 1 message in/);
  } finally {
    await cluster.stop();
  }
});
