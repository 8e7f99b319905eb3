/*
 * Runs jobs, at most two at a time, and stores each result with the digest of the job's inputs.
 *
 * `.build/jobs/logs/` has one log for each run of a job, and `.build/jobs/results.jsonl` one line for
 * each run that ended. A later run never replaces a failure or its log.
 */
import { spawn } from 'node:child_process';
import { createHash, randomInt } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';
import { errorText } from '@raftmq/base';
import { appendJsonLine, readJsonLines } from '../json-lines.js';
import { hasTools, runTool, toolEnv } from '../tools.js';
import { Inputs } from './inputs.js';
import { conflict, totalMinutes, type Job } from './job.js';
import { expectNoOtherRun, register } from './processes.js';
import { restoreOwner } from './sudo.js';

interface Result {
  readonly job: string;
  /** See {@link keyOf}. */
  readonly key: string;
  readonly passed: boolean;
  readonly seconds: number;
  /** A path from the root of the checkout. */
  readonly log: string;
}

export interface RunOptions {
  /** The root of the checkout, in which the jobs run. */
  readonly checkout: string;
  /** Runs only the jobs that have no result for their present inputs. */
  readonly resumes: boolean;
  /** Builds the checkout. The runner calls it after it has read the files, so that the results describe them. */
  readonly build: () => void;
  /** Ends the running jobs, which then have no result. */
  readonly signal: AbortSignal;
  readonly say: (line: string) => void;
}

const RESULTS = join('.build', 'jobs', 'results.jsonl');
const LOGS = join('.build', 'jobs', 'logs');
/** This limit only ends a job that hangs. */
const MAX_JOB_MS = 3 * 3_600_000;
const MAX_FAILURE_CHARS = 4_000;

/**
 * Prints how long the jobs will take, one line for each job, and the totals.
 *
 * @returns whether all jobs passed
 * @throws if `signal` aborts, if a file that a job reads changes, or if other jobs run in the
 * checkout. The results so far are kept.
 */
export async function runJobs(jobs: readonly Job[], options: RunOptions): Promise<boolean> {
  const unregister = register(options.checkout, process.pid);
  try {
    expectNoOtherRun(options.checkout);
    return await runAlone(jobs, options);
  } finally {
    unregister();
  }
}

async function runAlone(jobs: readonly Job[], options: RunOptions): Promise<boolean> {
  const { checkout, resumes, say } = options;
  const inputs = new Inputs(checkout);
  const keys = new Map(jobs.map(({ name }, i) => [name, keyOf(jobs[i]!, inputs)]));
  const results = readJsonLines<Result>(join(checkout, RESULTS));
  const runsOf = ({ name }: Job): Result[] => results.filter(({ key }) => key === keys.get(name));
  const isDue = (job: Job): boolean => !resumes || runsOf(job).length === 0;
  const due = inStartOrder(jobs.filter(isDue), results);

  const minutes = Math.ceil(totalMinutes(due));
  say(`Jobs to run: ${due.length} of ${jobs.length}. Expected minutes on two cores: ${minutes}.`);
  for (const job of due) say(`${columns('waiting', job)}${job.minutes.toFixed(1).padStart(6)} min`);
  for (const job of jobs) if (!isDue(job)) say(lineOf(job, runsOf(job)));

  mkdirSync(join(checkout, LOGS), { recursive: true });
  if (due.length > 0) options.build();
  let started = 0;
  await schedule(due, options.signal, async (job, signal) => {
    const key = keys.get(job.name)!;
    const expectSameInputs = (): void => {
      const path = new Inputs(checkout).writtenSince(inputs, job);
      if (path === undefined) return;
      throw new Error(
        `${path} has changed since the build, so ${job.name} has no result: run the command again, and leave that file unchanged`,
      );
    };
    expectSameInputs();
    const log = newLog(checkout, job);
    say(`${columns('running', job)}${++started} of ${due.length}  ${relative(checkout, log)}`);
    const result = { job: job.name, key, ...(await runJob(job, log, { ...options, signal })) };
    expectSameInputs();
    appendJsonLine(join(checkout, RESULTS), result);
    results.push(result);
    say(lineOf(job, runsOf(job)));
  });
  return summarize(inStartOrder(jobs, []), (job) => runsOf(job).at(-1)!, say);
}

/** Identifies what decides a result: the job's files and arguments, Node.js, and the test variables. */
function keyOf(job: Job, inputs: Inputs): string {
  const words = job.command.flat();
  const args = words.slice(words.indexOf(process.execPath) + 1);
  const variables = Object.entries(process.env).filter(([name]) => /^RAFTMQ_TEST_/.test(name));
  const parts = [job.name, args, inputs.digestOf(job), process.version, variables.sort()];
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 16);
}

/**
 * Jobs whose last run failed start first, whatever their inputs were. Exclusive jobs start last,
 * because a processor is idle while they wait.
 */
function inStartOrder(jobs: readonly Job[], results: readonly Result[]): Job[] {
  const hasFailed = ({ name }: Job) =>
    results.findLast(({ job }) => job === name)?.passed === false;
  const rank = (job: Job): number => (hasFailed(job) ? 0 : 2) + Number(job.timing === 'exclusive');
  return (
    jobs
      // Until a job of `sudo` has ended, root owns the files that it has added to shared caches.
      .map((job): Job => (job.command[0] === 'sudo' ? { ...job, timing: 'exclusive' } : job))
      .sort((a, b) => rank(a) - rank(b))
  );
}

/**
 * Starts each job when the earlier ones that it conflicts with have ended.
 *
 * @throws the first error, which ends the other running job
 */
async function schedule(
  jobs: readonly Job[],
  outerSignal: AbortSignal,
  run: (job: Job, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const failure = new AbortController();
  const signal = AbortSignal.any([outerSignal, failure.signal]);
  const ends: Promise<void>[] = [];
  for (const job of jobs)
    ends.push(
      Promise.all(ends.filter((_, i) => conflict(jobs[i]!, job)))
        .then(() => (signal.aborted ? undefined : run(job, signal)))
        .catch((error: unknown) => failure.abort(error)),
    );
  await Promise.all(ends);
  signal.throwIfAborted();
}

function newLog(checkout: string, { name }: Job): string {
  for (let number = 1; ; number++) {
    const log = join(checkout, LOGS, `${name}.${number}.log`);
    if (!existsSync(log)) return log;
  }
}

const columns = (state: string, { name }: Job): string => state.padEnd(9) + name.padEnd(40);

/** The latest result, with the log of every failure: a job that passes later is not yet explained. */
function lineOf(job: Job, runs: readonly Result[]): string {
  const { passed, seconds } = runs.at(-1)!;
  const outcome = !passed ? 'FAILED' : job.kind === 'check' ? 'passed' : 'recorded';
  const logs = runs.filter((run) => !run.passed).map(({ log }) => log);
  const note = logs.length === 0 ? '' : `  ${passed ? 'FAILED EARLIER: ' : ''}${logs.join(' ')}`;
  return `${columns(outcome, job)}${(seconds / 60).toFixed(1).padStart(6)} min${note}`;
}

/** @returns whether all jobs passed */
function summarize(jobs: Job[], resultOf: (job: Job) => Result, say: RunOptions['say']): boolean {
  const measured = jobs.map((job) => ({ ...job, minutes: resultOf(job).seconds / 60 }));
  const [took, declared] = [measured, jobs].map((all) => Math.ceil(totalMinutes(all)));
  say(`Minutes for these jobs together: ${took} measured, ${declared} declared.`);
  const failed = jobs.filter((job) => !resultOf(job).passed).map(({ name }) => name);
  if (failed.length > 0) say(`To repeat the failed jobs: npm run job -- ${failed.join(' ')}`);
  say(`${jobs.length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0;
}

/** Prints the end of the log after a failure, and otherwise its lines that start with `NOTE`. */
async function runJob(
  job: Job,
  log: string,
  options: RunOptions,
): Promise<Pick<Result, 'passed' | 'seconds' | 'log'>> {
  // With CI set, a missing tool or a skipped test is a failure.
  const env = toolEnv({ CI: '1', RAFTMQ_TEST_BUILT: '1' });
  if (job.drawsSeed === true) env['RAFTMQ_TEST_SEED'] ??= String(randomInt(2 ** 31));
  const seed = env['RAFTMQ_TEST_SEED'];
  const describe = ['describe', '--always', '--dirty', '--exclude=*', '--abbrev=8'];
  const header = [
    `${job.kind} ${job.name}: ${new Date().toISOString()}`,
    `commit ${runTool('git', describe, { cwd: options.checkout }).trim()}`,
    `Node.js ${process.versions.node}`,
    `${availableParallelism()} cores`,
    ...(seed === undefined ? [] : [`RAFTMQ_TEST_SEED=${seed}`]),
  ];
  writeFileSync(log, `${header.join(', ')}\n`);
  const startMs = performance.now();
  let passed = true;
  try {
    await execute(job, env, log, options);
    for (const [note] of readFileSync(log, 'utf8').matchAll(/^NOTE .*/gm)) options.say(note);
  } catch (error) {
    options.signal.throwIfAborted();
    passed = false;
    appendFileSync(log, `${errorText(error)}\n`);
    options.say(readFileSync(log, 'utf8').slice(-MAX_FAILURE_CHARS).trimEnd());
  }
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  return { passed, seconds, log: relative(options.checkout, log) };
}

/** @throws unless the job has all its tools, and exits with code 0 */
async function execute(
  { command: [file, args], tools }: Job,
  env: NodeJS.ProcessEnv,
  log: string,
  { checkout, signal }: RunOptions,
): Promise<void> {
  hasTools(tools, env);
  signal.throwIfAborted();
  const fd = openSync(log, 'a');
  // A process group lets `stop` reach every process of the job. sudo needs the terminal, and forwards the signal.
  const detached = file !== 'sudo';
  const child = spawn(file, args, { cwd: checkout, env, detached, stdio: ['ignore', fd, fd] });
  closeSync(fd);
  const unregister = child.pid === undefined ? undefined : register(checkout, child.pid);
  let isStopped = false;
  const stop = (): void => {
    isStopped = true;
    if (child.pid !== undefined) process.kill(detached ? -child.pid : child.pid, 'SIGTERM');
  };
  // The timer of the `timeout` option would outlive a program that cannot start.
  const timer = setTimeout(stop, MAX_JOB_MS);
  signal.addEventListener('abort', stop);
  const [code, killedBy] = (await once(child, 'close').finally(() => {
    clearTimeout(timer);
    unregister?.();
    signal.removeEventListener('abort', stop);
    restoreOwner(file, checkout);
  })) as [number | null, string | null];
  // A program that handles the signal can exit with code 0 before it has checked everything.
  signal.throwIfAborted();
  if (isStopped) throw new Error(`stopped after ${MAX_JOB_MS / 60_000} minutes`);
  if (code !== 0) throw new Error(`exit code ${code ?? killedBy}`);
}
