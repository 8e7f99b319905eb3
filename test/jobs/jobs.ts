/*
 * The jobs of the nightly tier: one for each test file in this folder, one for each program of
 * `programs.ts`, and the coverage report. `.github/workflows/nightly.yml` runs them in parallel.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { type Tool } from '../tools.js';
import { commandOf, PROGRAMS, type JobKind } from './programs.js';

export interface Job {
  readonly name: string;
  readonly kind: JobKind;
  readonly command: readonly [string, readonly string[]];
  /** Test files look for their tools themselves. */
  readonly tools: readonly Tool[];
}

const TEST_SUFFIX = '.test.ts';

function tierJob(name: string, kind: JobKind, ...args: string[]): Job {
  const script = join(CHECKOUT, 'scripts', 'test.mjs');
  return { name, kind, command: [process.execPath, [script, ...args]], tools: [] };
}

const testJobs = readdirSync(join(CHECKOUT, 'test', 'jobs'), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((file) => file.endsWith(TEST_SUFFIX))
  .sort()
  .map((file) => {
    const name = file.slice(0, -TEST_SUFFIX.length).replaceAll('/', '-');
    return tierJob(name, 'check', 'jobs', `test/jobs/${file}`);
  });

const programJobs = Object.entries(PROGRAMS).flatMap(([family, programs]) =>
  Object.entries(programs).map(([name, program]): Job => ({
    name: `${family}-${name}`,
    kind: program.kind,
    command: commandOf(program, program.nightlyArgs?.split(' ') ?? []),
    tools: program.tools ?? [],
  })),
);

export const JOBS: readonly Job[] = [
  ...testJobs,
  ...programJobs,
  tierJob('coverage', 'measurement', 'coverage'),
];
