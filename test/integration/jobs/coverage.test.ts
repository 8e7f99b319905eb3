/* What the real jobs read and cover in this checkout. */
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../../checkout.js';
import { Inputs } from '../../jobs/inputs.js';
import { totalMinutes, type Job } from '../../jobs/job.js';
import { JOBS, jobsCovering, TIERS } from '../../jobs/jobs.js';

const PRODUCT = /^(packages|proto|deploy)\//;
const UNIT_TEST = /\.test\.(ts|yml)$/;
/** `npm run job -- --changed` should take about 30 minutes for a typical change. */
const ONE_FILE_MINUTES_MAX = 40;

const inputs = new Inputs(CHECKOUT);
const product = inputs.paths.filter((path) => PRODUCT.test(path) && !UNIT_TEST.test(path));
const namesOf = (jobs: readonly Job[]): string[] => jobs.map(({ name }) => name);
const readersOf = (path: string): string[] =>
  namesOf(TIERS.release.filter((job) => inputs.reads(job, path)));
const coverersOf = (paths: string[]): string[] =>
  namesOf(jobsCovering(TIERS.release, paths, inputs));

test('every job reads every file of the product', () => {
  for (const job of JOBS)
    expect([job.name, product.filter((path) => !inputs.reads(job, path))]).toEqual([job.name, []]);
});

test.each([
  ['docs/operate/scaling.md', []],
  ['docs/reference/client-events.md', []],
  ['docs/concepts/benchmarks.md', []],
  ['test/soak/client-events/results.json', []],
  ['test/jobs/tiers.ts', []],
  ['docs/operate/upgrade.md', ['install']],
  ['docs/reference/mqadmin.md', ['mqadmin']],
  ['README.zh-CN.md', ['packages']],
  ['test/jobs/chaos-runs.ts', ['chaos', 'chaos-archive', 'chaos-pair', 'chaos-witness']],
  ['test/jobs/install/hosts.sh', ['install']],
  ['test/conformance/live-migration/procedure.ts', ['live-migration']],
])('of the release tier, %s is read by %j', (path, names) => {
  expect(inputs.paths).toContain(path);
  expect(readersOf(path).sort()).toEqual(names);
});

test('a change to the Raft core runs the chaos job, and a change to a unit test or a guide runs none', () => {
  const [code, unitTest] = [false, true].map((isTest) =>
    inputs.paths.find(
      (path) => path.startsWith('packages/raft/src/core/') && UNIT_TEST.test(path) === isTest,
    ),
  );
  expect(coverersOf([code!])).toContain('chaos');
  expect(coverersOf([unitTest!, 'docs/operate/scaling.md'])).toEqual([]);
});

test('a job covers its own code, and the guide that it follows', () => {
  expect(coverersOf(['test/jobs/install/load.ts'])).toEqual(['install']);
  expect(coverersOf(['test/examples/installed-packages.ts'])).toEqual(['packages']);
  expect(coverersOf(['test/conformance/go-sdk/application/main.go'])).toContain(
    'soak-client-events-drain',
  );
  expect(coverersOf(['docs/operate/upgrade.md'])).toEqual(['install']);
});

test(`some job covers each file of the product, within ${ONE_FILE_MINUTES_MAX} minutes`, () => {
  const wrong = product
    .map((path) => ({ path, minutes: totalMinutes(jobsCovering(JOBS, [path], inputs)) }))
    .filter(({ minutes }) => minutes === 0 || minutes > ONE_FILE_MINUTES_MAX);
  expect(wrong).toEqual([]);
});
