/*
 * The commands that run jobs and programs. docs/internals/measurements.md describes them.
 *
 *   tier release|weekly        npm run check:release, npm run check:weekly
 *   job [JOB ...]              npm run job
 *   job --changed BASE         npm run job: the release jobs that cover the changes since a revision
 *   soak|bench [NAME [ARGS]]   npm run soak, npm run bench: one program, with any arguments
 *   names release|weekly       the names of a tier's jobs as JSON, for the workflows
 */
import { spawnSync } from 'node:child_process';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../checkout.js';
import { say } from '../say.js';
import { hasTools, runTool, toolEnv } from '../tools.js';
import { changedSince, Inputs } from './inputs.js';
import { totalMinutes, type Job } from './job.js';
import { JOBS, jobsCovering, TIERS } from './jobs.js';
import { commandOf, PROGRAMS } from './programs.js';
import { runJobs } from './runner.js';
import { restoreOwner } from './sudo.js';

const HELP = ['', '-h', '--help'];

/** `npm run` has built this program already, but a file can have changed during that build. */
const build = (): void => void runTool(process.execPath, ['scripts/build.mjs', '--test-workers']);

async function run(jobs: readonly Job[], resumes: boolean): Promise<number> {
  const controller = new AbortController();
  const advice = resumes ? '; run the same command to continue' : '';
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.once(name, () => controller.abort(new Error(`interrupted by ${name}${advice}`)));
  const options = { checkout: CHECKOUT, resumes, build, signal: controller.signal, say };
  return (await runJobs(jobs, options)) ? 0 : 1;
}

/** Lists the jobs, after an error unless `word` asks for help. */
function usage(word: string): number {
  if (!HELP.includes(word)) say(`unknown job or argument "${word}"`);
  say('Usage: npm run job -- JOB ...\n       npm run job -- --changed BASE');
  for (const [tier, jobs] of Object.entries(TIERS)) {
    say(`\nJobs of \`npm run check:${tier}\`:`);
    for (const { name, kind, minutes } of jobs)
      say(`  ${name.padEnd(40)}${kind.padEnd(12)}${minutes.toFixed(1).padStart(6)} min`);
  }
  return HELP.includes(word) ? 0 : 2;
}

function runNamed(names: readonly string[]): Promise<number> | number {
  const jobOf = (name: string) => JOBS.find((job) => job.name === name);
  const [unknown] = names.length === 0 ? [''] : names.filter((name) => jobOf(name) === undefined);
  if (unknown !== undefined) return usage(unknown);
  const jobs = [...new Set(names)].map((name) => jobOf(name)!);
  return run(jobs, false);
}

function runChanged([base, extra]: readonly string[]): Promise<number> | number {
  if (base === undefined || extra !== undefined) {
    say('--changed takes one Git revision, such as: npm run job -- --changed main');
    return 2;
  }
  const inputs = new Inputs(CHECKOUT);
  const changed = changedSince(CHECKOUT, base);
  const weekly = jobsCovering(TIERS.weekly, changed, inputs);
  say(`Files changed since ${base}: ${changed.length}.`);
  if (weekly.length > 0) {
    say(
      `Weekly jobs also cover them. To run those, in ${Math.ceil(totalMinutes(weekly))} more minutes:`,
    );
    say(`  npm run job -- ${weekly.map(({ name }) => name).join(' ')}`);
  }
  return run(jobsCovering(TIERS.release, changed, inputs), true);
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
  const [file, words] = commandOf(program, args);
  const { status } = spawnSync(file, words, { env: toolEnv(), stdio: 'inherit' });
  restoreOwner(file, CHECKOUT);
  return status ?? 1;
}

async function main([command = '', ...words]: readonly string[]): Promise<number> {
  if (command === 'soak' || command === 'bench') return runProgram(command, words);
  if (command === 'job')
    return words[0] === '--changed' ? runChanged(words.slice(1)) : runNamed(words);
  const [tier = '', extra] = words;
  if (command !== 'tier' && command !== 'names') return usage(command);
  if ((tier !== 'release' && tier !== 'weekly') || extra !== undefined) return usage(extra ?? tier);
  if (command === 'tier') return run(TIERS[tier], true);
  say(JSON.stringify(TIERS[tier].map(({ name }) => name)));
  return 0;
}

main(process.argv.slice(2)).then(
  (code) => (process.exitCode = code),
  (error: unknown) => {
    process.stderr.write(`${errorText(error)}\n`);
    process.exitCode = 1;
  },
);
