/*
 * The entry point of `raftmq chaos`: Jepsen-style fault injection against real processes and real
 * clients. For each target, it runs a test, checks the history, and writes the reports.
 *
 * Brokers are used only as processes and through their network APIs. Loaded by the CLI launcher.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText, stopSignal } from '@raftmq/base';
import { runs } from './clients/sdk.js';
import { FAULTS } from './faults/catalog.js';
import { HistoryWriter } from './history/files.js';
import { check } from './checkers/check.js';
import { Network } from './machines/network.js';
import { buildShim } from './machines/shim.js';
import { MESSAGES_MAX, readOptions, type Options } from './options.js';
import { page, type ReportSection } from './report/page.js';
import { summarize } from './report/summary.js';
import { clockText, summaryText } from './report/text.js';
import { timelines } from './report/timeline.js';
import { type Capability, type Target } from './targets/target.js';
import { TestRun } from './runner/test-run.js';

const SHIM_CAPABILITIES: readonly Capability[] = ['links', 'disk', 'clock'];

const print = (line: string): void =>
  void process.stderr.write(`${clockText(performance.now()).padStart(6)}  ${line}\n`);

/**
 * The command `raftmq chaos`. Progress goes to stderr, the verdict to stdout.
 * @param argv what follows the command's name
 * @returns the exit code
 */
export async function main(argv: readonly string[]): Promise<number> {
  let options: Options | null = null;
  try {
    const parsed = readOptions(argv);
    if (typeof parsed === 'string') {
      process.stdout.write(parsed);
      return 0;
    }
    options = parsed;
    return (await run(options)) ? 0 : 1;
  } catch (error) {
    process.stderr.write(`raftmq chaos: ${errorText(error)}\n`);
    return options === null ? 2 : 1;
  }
}

/** @returns whether every guarantee held */
async function run(options: Options): Promise<boolean> {
  const { directory, targets, command } = options;
  if (readdirSync(ensureDirectory(directory)).length > 0)
    throw new Error(`${directory} is not empty; choose another directory with --out`);
  const interrupt = new AbortController();
  void stopSignal().then(() => {
    print('stopping the faults and checking the history; press Ctrl-C again to exit immediately');
    interrupt.abort();
  });
  const shim = buildShim(directory);
  if (shim instanceof Error) print(`network, disk and clock faults are disabled: ${shim.message}`);

  const sections: ReportSection[] = [];
  for (const [i, target] of targets.entries()) {
    if (interrupt.signal.aborted) break;
    const fraction = targets.length === 1 ? 1 : i === 0 ? 0.75 : 0.25 / (targets.length - 1);
    const timeMs = Math.min(options.timeMs * fraction, (MESSAGES_MAX / options.rate) * 1000);
    const section = await testTarget(
      target,
      { ...options, timeMs },
      shim instanceof Error ? null : shim,
      interrupt.signal,
    );
    sections.push(section);
    process.stdout.write(`\n${summaryText(section.summary)}\n`);
    writeFileSync(join(directory, 'report.html'), page(command, sections));
    writeFileSync(
      join(directory, 'summary.json'),
      JSON.stringify({ command, trials: sections.map(({ summary }) => summary) }, null, 2),
    );
  }
  process.stdout.write(`report: ${join(directory, 'report.html')}\nrepeat: ${command}\n`);
  return sections.every(({ summary }) => summary.passed);
}

async function testTarget(
  target: Target,
  options: Options,
  shim: string | null,
  signal: AbortSignal,
): Promise<ReportSection> {
  const capabilities = target.capabilities.filter(
    (one) => shim !== null || !SHIM_CAPABILITIES.includes(one),
  );
  const faults = options.faults.filter((name) =>
    FAULTS.get(name)!.needs.every((one) => capabilities.includes(one)),
  );
  const supported = options.clients.filter((one) => target.clients.includes(one));
  const workloads = options.workloads.filter(
    (one) => target.workloads.includes(one) && supported.some((client) => runs(client, one)),
  );
  const clients = supported.filter((client) => workloads.some((one) => runs(client, one)));
  if (supported.length === 0)
    throw new Error(`${target.title} supports none of the selected clients`);
  if (faults.length === 0)
    throw new Error(`${target.title} supports none of the selected faults on this machine`);
  if (workloads.length === 0)
    throw new Error(`${target.title} supports none of the selected workloads with these clients`);

  const directory = join(options.directory, target.name);
  const historyDirectory = ensureDirectory(join(directory, 'history'));
  const env = {
    machinesDirectory: join(directory, 'machines'),
    logDirectory: ensureDirectory(join(directory, 'logs')),
    history: new HistoryWriter(historyDirectory, 'run'),
    network: new Network(join(__dirname, 'chaos-relay.js'), options.seed, historyDirectory),
    shim,
    injectsPowerLoss: faults.some((name) => FAULTS.get(name)!.family === 'power'),
    timeoutMs: options.timeoutMs,
  };
  const plan = { ...options, target, faults, workloads, clients, historyDirectory, signal, print };
  print(`${target.title}: starting, with logs in ${env.logDirectory}`);
  const events = await target
    .open(env)
    .then((cluster) => new TestRun(plan, env, cluster).run().finally(() => cluster.close()))
    .finally(() => env.network.close());

  const verdict = check(events, target.guarantees);
  const summary = summarize(plan, options.faults, events, verdict);
  // Keep the data directories only after a failure.
  if (summary.passed) rmSync(env.machinesDirectory, { recursive: true, force: true });
  const charts = timelines(events, verdict.findings);
  writeFileSync(join(directory, 'timeline.svg'), charts[0]!);
  return { summary, charts };
}

function ensureDirectory(directory: string): string {
  mkdirSync(directory, { recursive: true });
  return directory;
}
