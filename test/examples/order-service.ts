/*
 * Builds and runs an order service of `examples/` as its tutorial says, against three replicas.
 * The test kills the leader while the service runs, and the leader stays down.
 */
import { expect } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../checkout.js';
import { QUICK_JVM, withInstallLock } from '../conformance/harness/maven.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { runTool, toolEnv } from '../tools.js';

const WORK = join(CHECKOUT, '.build', 'examples');
/** Installed libraries, which a later run reuses. */
const INSTALLED = ['node_modules', '.venv'];
/** The SDKs write their logs below the user's directory. */
const SERVICE_VARIABLES = {
  JDK_JAVA_OPTIONS: [...QUICK_JVM, `-Duser.home=${WORK}`].join(' '),
  HOME: WORK,
};
const STATUSES = ['created', 'confirmed', 'closed'];

export interface Example {
  /** Path in the checkout. */
  readonly directory: string;
  /** The tutorials in `docs/`. Each has the commands below, and shows output of the service. */
  readonly pages: readonly string[];
  readonly build: readonly string[];
  /** A command that exits by itself and runs before the service, and its output. */
  readonly first?: { readonly command: string; readonly output: string };
  readonly run: string;
  /** The SDK takes minutes to reopen the stream on which it receives transaction checks. */
  readonly checksResumeLate?: true;
}

/** Builds a copy of the example, as a user would who copied it. @returns its directory */
export function buildExample(example: Pick<Example, 'directory' | 'build'>): string {
  const cwd = join(WORK, basename(example.directory));
  mkdirSync(cwd, { recursive: true });
  for (const name of readdirSync(cwd))
    if (!INSTALLED.includes(name)) rmSync(join(cwd, name), { recursive: true });
  const filter = (path: string): boolean => ![...INSTALLED, 'target'].includes(basename(path));
  cpSync(join(CHECKOUT, example.directory), cwd, { recursive: true, filter });
  const env = { MAVEN_OPTS: QUICK_JVM.join(' '), npm_config_prefer_offline: 'true' };
  for (const command of example.build) {
    const run = (): void => void runTool('sh', ['-c', command], { cwd, env });
    if (command.startsWith('mvn ')) withInstallLock(run);
    else run();
  }
  return cwd;
}

/** The lines that the service must print for one order. Its last digit selects what goes wrong. */
function linesOf(number: number): string[] {
  const id = `order-${number}`;
  const digit = number % 10;
  const warehouse =
    digit === 3
      ? [1, 2, 3].map((attempt) => `failed, attempt ${attempt}`)
      : digit === 2
        ? ['failed, attempt 1', 'reserved, attempt 2']
        : ['reserved, attempt 1'];
  return [
    `[shop] ${id} placed`,
    ...warehouse.map((text) => `[warehouse] ${id} ${text}`),
    ...STATUSES.map((status) => `[tracking] ${id} ${status}`),
    `[reminders] ${id} is due`,
    ...(digit === 3 ? [`[support] ${id} is a dead letter`] : []),
    ...(digit === 5 ? [`[shop] ${id} checked by the broker`] : []),
    ...(digit === 4 ? [] : [`[accounting] ${id} is paid`]),
  ];
}

const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index);

/** Waits until each expected text starts a line. */
export async function waitForLines(
  lines: readonly string[],
  expected: readonly string[],
): Promise<void> {
  const missing = (): string[] =>
    expected.filter((text) => !lines.some((line) => line.startsWith(text)));
  await waitFor(() => missing().length === 0 || lines.includes('exited')).catch(() => undefined);
  if (missing().length > 0)
    throw new Error(`missing:\n${missing().join('\n')}\n\noutput:\n${lines.join('\n')}`);
}

/** The first five orders cover every kind of message, a retry and a dead letter. */
export const checkFirstOrders = (lines: readonly string[]): Promise<void> =>
  waitForLines(lines, range(1, 5).flatMap(linesOf));

/** @param variables how `raftmq` reaches the cluster */
export function createTopics(variables: NodeJS.ProcessEnv): void {
  const PATH = [join(CHECKOUT, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
  runTool('sh', ['examples/create-topics.sh'], { env: { ...variables, PATH } });
}

/** Runs a service until `check` has finished with its growing output. @returns that output */
export async function runService(
  command: string,
  cwd: string,
  variables: NodeJS.ProcessEnv,
  check: (lines: readonly string[]) => Promise<void>,
): Promise<readonly string[]> {
  const env = toolEnv({ ...variables, ...SERVICE_VARIABLES });
  const service = spawn('sh', ['-c', `exec ${command}`], { cwd, env });
  const lines: string[] = [];
  for (const input of [service.stdout, service.stderr])
    createInterface({ input }).on('line', (line) => lines.push(line));
  const exited = once(service, 'close').then(() => lines.push('exited'));
  try {
    await check(lines);
  } finally {
    service.kill('SIGKILL');
    await exited;
  }
  return lines;
}

async function checkFailover(
  example: Example,
  cluster: Cluster,
  lines: readonly string[],
): Promise<void> {
  await checkFirstOrders(lines);
  await (await cluster.leader()).kill();
  // Orders 12 to 15 repeat the failures of orders 2 to 5, and at least one order is new.
  const last = Math.max(15, lines.filter((line) => line.endsWith(' placed')).length + 2);
  // A delivery that is in flight during the kill may use up an attempt unseen.
  const outcomes = range(1, last)
    .flatMap(linesOf)
    .filter((line) => !line.includes('failed, attempt'))
    .filter((line) => !(example.checksResumeLate && /5 (checked|is paid)/.test(line)))
    .map((line) => line.replace(/attempt \d$/, ''));
  await waitForLines(lines, outcomes);

  for (const number of range(1, last)) {
    const prefix = `[tracking] order-${number} `;
    const seen = new Set(lines.filter((line) => line.startsWith(prefix)));
    expect([...seen]).toEqual(STATUSES.map((status) => prefix + status));
  }
  const impossible = /\d*4 is paid|[^3] is a dead letter|3 reserved|attempt 4/;
  expect(lines.filter((line) => impossible.test(line))).toEqual([]);
}

export async function testOrderService(example: Example): Promise<void> {
  const { directory, first, run } = example;
  const pages = example.pages.map((page) => readFileSync(join(CHECKOUT, 'docs', page), 'utf8'));
  for (const page of pages)
    for (const command of [`cd ${directory}`, ...example.build, first?.command ?? run, run])
      expect(page.split('\n')).toContain(command);
  const cwd = buildExample(example);
  // An earlier transaction check only shortens the test.
  const cluster = await startCluster({
    dev: true,
    autoRestart: false,
    // A response that is lost with the leader delays its messages by renewUnseenMs.
    settings: { transactionCheckFirstMs: '2s', renewUnseenMs: '60s' },
  });
  try {
    const addresses = {
      NAMESRV_ADDR: cluster.nameserver.grpc,
      RAFTMQ_ENDPOINTS: cluster.endpoints,
    };
    createTopics(addresses);
    if (first !== undefined) {
      const env = { ...addresses, ...SERVICE_VARIABLES };
      expect(runTool('sh', ['-c', first.command], { cwd, env })).toBe(first.output);
    }
    const lines = await runService(run, cwd, addresses, (printed) =>
      checkFailover(example, cluster, printed),
    );
    const shown = pages.flatMap((page) => page.match(/^\[\w+\] order-.*/gm) ?? []);
    expect(shown.filter((line) => !lines.includes(line))).toEqual([]);
  } finally {
    await cluster.stop();
  }
}
