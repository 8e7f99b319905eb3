/*
 * `npm run test:nightly` runs jobs of `jobs.ts` sequentially, because several need the whole machine.
 * `npm run soak` and `npm run bench` run one program of `programs.ts` with arguments of your choice.
 * Without a name, each of the three lists what it can run.
 */
import { spawnSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../checkout.js';
import { say } from '../say.js';
import { hasTools, toolEnv } from '../tools.js';
import { JOBS, type Job } from './jobs.js';
import { commandOf, PROGRAMS } from './programs.js';

const LOGS = join(CHECKOUT, '.build', 'jobs');
/** This limit only ends a job that hangs. */
const MAX_JOB_MS = 3 * 3_600_000;
const FAILURE_CHARS_MAX = 4_000;
const HELP = ['', '-h', '--help'];

const GROUPS = new Map([
  ['checks', JOBS.filter(({ kind }) => kind === 'check')],
  ['measurements', JOBS.filter(({ kind }) => kind === 'measurement')],
]);

/** The first line of a log, which says what was measured, when and where. */
function headerOf({ name, kind }: Job): string {
  const git = ['describe', '--always', '--dirty', '--exclude=*'];
  const { status, stdout } = spawnSync('git', git, { cwd: CHECKOUT, encoding: 'utf8' });
  const commit = status === 0 ? stdout.trim() : 'unknown';
  const machine = `Node.js ${process.versions.node}, ${availableParallelism()} cores`;
  return `${kind} ${name}: ${new Date().toISOString()}, commit ${commit}, ${machine}`;
}

/** @throws unless the job has all its tools, and exits with code 0 */
function execute({ command: [file, args], tools }: Job, log: string): void {
  // With CI set, a missing tool or a skipped test is a failure.
  const env = toolEnv({ CI: '1', RAFTMQ_TEST_BUILT: '1' });
  hasTools(tools, env);
  const fd = openSync(log, 'a');
  const { error, status, signal } = spawnSync(file, args, {
    cwd: CHECKOUT,
    env,
    stdio: ['ignore', fd, fd],
    timeout: MAX_JOB_MS,
  });
  closeSync(fd);
  if (error !== undefined) throw error;
  if (status !== 0) throw new Error(`exit code ${status ?? signal}`);
}

/** Prints the result line, and the end of the log after a failure. Returns whether it passed. */
function runJob(job: Job): boolean {
  const log = join(LOGS, `${job.name}.log`);
  writeFileSync(log, `${headerOf(job)}\n`);
  const startMs = performance.now();
  let result = job.kind === 'check' ? 'passed' : 'recorded';
  try {
    execute(job, log);
  } catch (error) {
    result = 'FAILED';
    appendFileSync(log, `${errorText(error)}\n`);
    process.stderr.write(readFileSync(log, 'utf8').slice(-FAILURE_CHARS_MAX));
  }
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(0);
  const line = `${result.padEnd(9)}${job.name.padEnd(30)}${seconds.padStart(6)} s`;
  appendFileSync(log, `${line}\n`);
  say(line);
  return result !== 'FAILED';
}

function runJobs(names: readonly string[]): number {
  const jobsOf = (name: string) => GROUPS.get(name) ?? JOBS.filter((job) => job.name === name);
  const [unknown] = names.length === 0 ? [''] : names.filter((name) => jobsOf(name).length === 0);
  if (unknown !== undefined) {
    if (!HELP.includes(unknown)) say(`unknown job "${unknown}"`);
    say('Usage: npm run test:nightly -- checks | measurements | JOB ...');
    for (const [group, jobs] of GROUPS)
      say([`\n${group}:`, ...jobs.map(({ name }) => name)].join('\n  '));
    return HELP.includes(unknown) ? 0 : 2;
  }
  mkdirSync(LOGS, { recursive: true });
  say(`The output of each job is in ${join(LOGS, 'JOB.log')}.`);
  const jobs = names.flatMap(jobsOf);
  const failed = jobs.filter((job) => !runJob(job));
  say(`${jobs.length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0 ? 0 : 1;
}

function runProgram(
  family: keyof typeof PROGRAMS,
  [name = '', ...args]: readonly string[],
): number {
  const programs = new Map(Object.entries(PROGRAMS[family]));
  const program = programs.get(name);
  if (program === undefined) {
    if (!HELP.includes(name)) say(`unknown program "${name}"`);
    say(`Usage: npm run ${family} -- NAME [ARGS]\n`);
    for (const [key, { kind, summary, source }] of programs)
      say(`  ${key.padEnd(24)}${kind.padEnd(13)}${summary} (test/${source})`);
    return HELP.includes(name) ? 0 : 2;
  }
  if (!hasTools(program.tools ?? [])) return 1;
  return spawnSync(...commandOf(program, args), { env: toolEnv(), stdio: 'inherit' }).status ?? 1;
}

const [command, ...words] = process.argv.slice(2) as ['jobs' | keyof typeof PROGRAMS, ...string[]];
process.exitCode = command === 'jobs' ? runJobs(words) : runProgram(command, words);
