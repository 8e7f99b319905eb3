/*
 * Runs jobs sequentially, because several need the whole machine, and stores their results by commit.
 *
 * `.build/jobs/COMMIT/` has one log for each run of a job, and `results.jsonl` with one line for
 * each run that ended. A later run never replaces a failure or its log.
 */
import { spawn, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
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
import { hasTools, toolEnv, type Tool } from '../tools.js';
import { restoreOwner } from './sudo.js';

/**
 * A check passes or fails. A measurement only reports its figures, and fails on none of them; it
 * does fail if it crashes or loses a message.
 */
export type JobKind = 'check' | 'measurement';

export interface Job {
  readonly name: string;
  readonly kind: JobKind;
  readonly command: readonly [string, readonly string[]];
  /** Test files look for their tools themselves. */
  readonly tools: readonly Tool[];
  /** Gets a random `RAFTMQ_TEST_SEED`, unless that variable is set. */
  readonly drawsSeed?: boolean;
}

interface Result {
  readonly job: string;
  readonly passed: boolean;
  readonly seconds: number;
  /** A path from the root of the checkout. */
  readonly log: string;
}

export interface RunOptions {
  /** The root of the checkout, in which the jobs run. */
  readonly checkout: string;
  /** Runs only the jobs that have no result for this commit yet. */
  readonly resumes: boolean;
  /** Ends the running job, which then has no result. */
  readonly signal: AbortSignal;
  readonly say: (line: string) => void;
}

/** This limit only ends a job that hangs. */
const MAX_JOB_MS = 3 * 3_600_000;
const MAX_FAILURE_CHARS = 4_000;
/** Takes the place of the commit if files differ from it, or if there is no Git history. */
const UNCOMMITTED = 'uncommitted';

/**
 * Prints one line for each job, and the totals.
 *
 * @returns whether all jobs passed
 * @throws if `signal` aborts, if the checkout changes, or if `resumes` is set and files differ from
 * the commit. The results so far are kept.
 */
export async function runJobs(jobs: readonly Job[], options: RunOptions): Promise<boolean> {
  const { checkout, resumes, say } = options;
  const commit = commitOf(checkout);
  if (resumes && commit === UNCOMMITTED)
    throw new Error(
      'results are stored by commit, but `git status` is not clean: commit your changes, or run single jobs',
    );
  const directory = join(checkout, '.build', 'jobs', commit);
  const file = join(directory, 'results.jsonl');
  mkdirSync(directory, { recursive: true });
  say(`Results and logs: ${directory}`);

  const latest: Result[] = [];
  for (const [i, job] of jobs.entries()) {
    const runs = commit === UNCOMMITTED ? [] : readResults(file, job);
    if (!resumes || runs.length === 0) {
      const log = join(directory, `${job.name}.${runs.length + 1}.log`);
      say(`${'running'.padEnd(9)}${job.name} (${i + 1} of ${jobs.length})`);
      runs.push(await runJob(job, commit, log, options));
      if (commit !== UNCOMMITTED && commitOf(checkout) !== commit)
        throw new Error(
          `the checkout changed while ${job.name} ran, so its result is not stored: see \`git status\``,
        );
      appendFileSync(file, `${JSON.stringify(runs.at(-1))}\n`);
    }
    say(lineOf(job, runs));
    latest.push(runs.at(-1)!);
  }

  const failed = latest.filter(({ passed }) => !passed).map(({ job }) => job);
  const minutes = latest.reduce((total, { seconds }) => total + seconds, 0) / 60;
  say(`These jobs took ${minutes.toFixed(0)} minutes in total.`);
  if (failed.length > 0) say(`To repeat the failed jobs: npm run job -- ${failed.join(' ')}`);
  say(`${jobs.length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0;
}

function commitOf(cwd: string): string {
  const git = (...args: string[]) => spawnSync('git', args, { cwd, encoding: 'utf8' });
  const head = git('rev-parse', '--short=8', 'HEAD');
  const status = git('status', '--porcelain');
  const isClean = head.status === 0 && status.status === 0 && status.stdout === '';
  return isClean ? head.stdout.trim() : UNCOMMITTED;
}

/** The results of a job, oldest first. */
function readResults(file: string, { name }: Job): Result[] {
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line) as Result).filter(({ job }) => job === name);
}

/** The latest result, with the log of every failure: a job that passes later is not yet explained. */
function lineOf({ name, kind }: Job, runs: readonly Result[]): string {
  const { passed, seconds } = runs.at(-1)!;
  const outcome = !passed ? 'FAILED' : kind === 'check' ? 'passed' : 'recorded';
  const logs = runs.filter((run) => !run.passed).map(({ log }) => log);
  const note = logs.length === 0 ? '' : `  ${passed ? 'FAILED EARLIER: ' : ''}${logs.join(' ')}`;
  return `${outcome.padEnd(9)}${name.padEnd(30)}${String(seconds).padStart(6)} s${note}`;
}

/** Prints the end of the log after a failure. */
async function runJob(job: Job, commit: string, log: string, options: RunOptions): Promise<Result> {
  // With CI set, a missing tool or a skipped test is a failure.
  const env = toolEnv({ CI: '1', RAFTMQ_TEST_BUILT: '1' });
  if (job.drawsSeed === true) env['RAFTMQ_TEST_SEED'] ??= String(randomInt(2 ** 31));
  const seed = env['RAFTMQ_TEST_SEED'];
  const header = [
    `${job.kind} ${job.name}: ${new Date().toISOString()}`,
    `commit ${commit}`,
    `Node.js ${process.versions.node}`,
    `${availableParallelism()} cores`,
    ...(seed === undefined ? [] : [`RAFTMQ_TEST_SEED=${seed}`]),
  ];
  writeFileSync(log, `${header.join(', ')}\n`);
  const startMs = performance.now();
  let passed = true;
  try {
    await execute(job, env, log, options);
  } catch (error) {
    options.signal.throwIfAborted();
    passed = false;
    appendFileSync(log, `${errorText(error)}\n`);
    options.say(readFileSync(log, 'utf8').slice(-MAX_FAILURE_CHARS).trimEnd());
  }
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  return { job: job.name, passed, seconds, log: relative(options.checkout, log) };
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
    signal.removeEventListener('abort', stop);
    restoreOwner(file, checkout);
  })) as [number | null, string | null];
  // A program that handles the signal can exit with code 0 before it has checked everything.
  signal.throwIfAborted();
  if (isStopped) throw new Error(`stopped after ${MAX_JOB_MS / 60_000} minutes`);
  if (code !== 0) throw new Error(`exit code ${code ?? killedBy}`);
}
