/*
 * The jobs of the release tier and the weekly tier: one for each test file in this folder, one for
 * each program of `programs.ts`, and a few that repeat other tests with a new seed.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { type Inputs } from './inputs.js';
import { type Job } from './job.js';
import { commandOf, PROGRAMS } from './programs.js';
import { nodeCommand } from './sudo.js';
import { RELEASE, WEEKLY, type Row } from './tiers.js';

/** The test files that start hosts with systemd or keepalived. */
const NEEDS_ROOT = ['install', 'client-events-pause'];
/** The test files that the weekly tier repeats with a new seed. */
const SEEDED = ['seeds', 'archive-seeds', 'chaos', 'chaos-pair', 'chaos-witness', 'chaos-archive'];
/** The jobs that run whole suites. */
const READS_ALL = ['macos', 'coverage'];

const TEST_SUFFIX = '.test.ts';

/** A job without its row in `tiers.ts`. */
type Runnable = Omit<Job, 'timing' | 'minutes' | 'covers'>;

function testJob(name: string, suite: string, source: string): Runnable {
  const args = [join(CHECKOUT, 'scripts', 'test.mjs'), suite, source];
  const command = nodeCommand(args, NEEDS_ROOT.includes(name));
  return { name, kind: 'check', source, command, tools: [], readsAll: READS_ALL.includes(name) };
}

const testJobs = readdirSync(join(CHECKOUT, 'test', 'jobs'))
  .filter((file) => file.endsWith(TEST_SUFFIX))
  .map((file) => testJob(file.slice(0, -TEST_SUFFIX.length), 'jobs', `test/jobs/${file}`));

const programJobs = Object.entries(PROGRAMS).flatMap(([family, programs]) =>
  Object.entries(programs).flatMap(([name, program]) => {
    const jobOf = (name: string, args: readonly string[]): Runnable => ({
      name: `${family}-${name}`,
      kind: program.kind,
      source: `test/${program.source}`,
      command: commandOf(program, args),
      tools: program.tools ?? [],
    });
    return (
      program.jobPerArg?.map((arg) => jobOf(`${name}-${arg}`, [arg])) ??
      jobOf(name, program.jobArgs?.split(' ') ?? [])
    );
  }),
);

const RUNNABLE: readonly Runnable[] = [
  ...testJobs,
  ...programJobs,
  ...[
    ...SEEDED.map((name) => testJob(`fresh-${name}`, 'jobs', `test/jobs/${name}${TEST_SUFFIX}`)),
    testJob('fresh-round-trip', 'slow', 'test/integration/copying/round-trip'),
  ].map((job) => ({ ...job, drawsSeed: true })),
  { ...testJob('coverage', 'coverage', '.'), kind: 'measurement' },
];

function jobsOf(rows: Readonly<Record<string, Row>>): Job[] {
  return Object.entries(rows).map(([name, [timing, minutes, ...covers]]) => {
    const runnable = RUNNABLE.find((job) => job.name === name);
    if (runnable === undefined)
      throw new Error(`there is no job "${name}": delete its row in test/jobs/tiers.ts`);
    return { ...runnable, timing, minutes, covers };
  });
}

for (const { name } of RUNNABLE)
  if (name in RELEASE === name in WEEKLY)
    throw new Error(`the job "${name}" needs exactly one row in test/jobs/tiers.ts`);

export const TIERS = { release: jobsOf(RELEASE), weekly: jobsOf(WEEKLY) };
export const JOBS: readonly Job[] = [...TIERS.release, ...TIERS.weekly];

/** The checks that cover one of these files. A measurement or a random seed says nothing about a change. */
export function jobsCovering(
  jobs: readonly Job[],
  paths: readonly string[],
  inputs: Inputs,
): Job[] {
  const checks = jobs.filter(({ kind, drawsSeed }) => kind === 'check' && drawsSeed !== true);
  return checks.filter((job) => paths.some((path) => inputs.covers(job, path)));
}
