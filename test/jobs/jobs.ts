/*
 * The jobs of the release tier and the weekly tier: one for each test file in this folder, one for
 * each program of `programs.ts`, and a few that repeat other tests with a new seed.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { commandOf, PROGRAMS } from './programs.js';
import { type Job } from './runner.js';
import { nodeCommand } from './sudo.js';

/** The checks that a release needs, short ones first. Every other job is weekly. */
const RELEASE = [
  'mutations',
  'seeds',
  'migration-seeds',
  'packages',
  'native-libraries',
  'older-linux',
  'arm64',
  'windows',
  'upgrade',
  'install',
  'testcontainers',
  'soak-compose',
  'soak-full-disk',
  'guarantee-matrix',
  'mqadmin',
  'secured-clients',
  'remoting-java',
  'soak-overload-java-remoting',
  'soak-overload-follower',
  'soak-small-memory',
  'bench-regression',
  'soak-client-events',
  'chaos',
  'live-migration',
  'soak-kubernetes',
];

/** The test files that start hosts with systemd. */
const NEEDS_ROOT = ['install'];

const TEST_SUFFIX = '.test.ts';

/** A job with the test file or the program that it runs, as a path from the root of the checkout. */
interface ListedJob extends Job {
  readonly source: string;
}

function testJob(name: string, suite: string, source: string): ListedJob {
  const args = [join(CHECKOUT, 'scripts', 'test.mjs'), suite, source];
  const command = nodeCommand(args, NEEDS_ROOT.includes(name));
  return { name, kind: 'check', source, command, tools: [] };
}

const testJobs = readdirSync(join(CHECKOUT, 'test', 'jobs'))
  .filter((file) => file.endsWith(TEST_SUFFIX))
  .sort()
  .map((file) => testJob(file.slice(0, -TEST_SUFFIX.length), 'jobs', `test/jobs/${file}`));

const programJobs = Object.entries(PROGRAMS).flatMap(([family, programs]) =>
  Object.entries(programs).map(([name, program]): ListedJob => ({
    name: `${family}-${name}`,
    kind: program.kind,
    source: `test/${program.source}`,
    command: commandOf(program, program.jobArgs?.split(' ') ?? []),
    tools: program.tools ?? [],
  })),
);

export const JOBS: readonly ListedJob[] = [
  ...testJobs,
  ...programJobs,
  ...[
    testJob('fresh-seeds', 'jobs', 'test/jobs/seeds.test.ts'),
    testJob('fresh-archive-seeds', 'jobs', 'test/jobs/archive-seeds.test.ts'),
    testJob('fresh-chaos', 'jobs', 'test/jobs/chaos.test.ts'),
    testJob('fresh-round-trip', 'slow', 'test/integration/copying/round-trip'),
  ].map((job) => ({ ...job, drawsSeed: true })),
  { ...testJob('coverage', 'coverage', '.'), kind: 'measurement' },
];

export const TIERS = {
  release: RELEASE.map((name) => JOBS.find((job) => job.name === name)!),
  weekly: JOBS.filter(({ name }) => !RELEASE.includes(name)),
};
