// Runs test tiers and ends with one line of totals. CONTRIBUTING.md describes the tiers.
//
//   node scripts/test.mjs [TIER ...] [JEST ARGUMENT ...]
//
// With Jest arguments, such as a path or `-t NAME`, only the matching tests run, without lint.
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build, checkNode, checkStyle, ensureInstalled, root } from './run.mjs';

const DEFAULT_PROJECTS = ['unit', 'integration'];

/** The Jest projects of each tier. Only a tier that needs other software may skip a test. */
const TIERS = {
  unit: { projects: ['unit'] },
  default: { projects: DEFAULT_PROJECTS, checksStyle: true },
  slow: { projects: ['slow'] },
  compat: { projects: ['compat'], maySkip: true },
  // One run has no idle worker between tiers. On two cores, a third worker makes clients time out.
  ci: { projects: [...DEFAULT_PROJECTS, 'slow', 'compat'], checksStyle: true },
  // Its soak tests and benchmarks each need the whole machine.
  nightly: { projects: ['nightly'], maySkip: true, workers: 1 },
  coverage: { projects: [...DEFAULT_PROJECTS, 'slow'], jestArgs: ['--coverage'] },
};

/** Runs the tests of one tier. A run that fails without a failed test counts as one failure. */
function runTier(name, jestArgs) {
  const { projects, maySkip = false, workers = 2, jestArgs: tierArgs = [] } = TIERS[name];
  const results = join(root, '.build', `jest-results-${name}.json`);
  mkdirSync(join(root, '.build'), { recursive: true });
  rmSync(results, { force: true });
  const setsWorkers = jestArgs.some((arg) => /^(-i|-w|--runInBand|--maxWorkers)/.test(arg));
  const { status } = spawnSync(
    process.execPath,
    [
      join(root, 'node_modules', 'jest', 'bin', 'jest.js'),
      ...jestArgs,
      ...tierArgs,
      ...(setsWorkers ? [] : [`--maxWorkers=${workers}`]),
      ...(jestArgs.length > 0 ? ['--passWithNoTests'] : []),
      ...['--json', `--outputFile=${results}`, '--selectProjects', ...projects],
    ],
    { cwd: root, stdio: ['inherit', 2, 'inherit'] },
  );
  let report;
  try {
    report = JSON.parse(readFileSync(results, 'utf8'));
  } catch (error) {
    console.error(`Jest wrote no results for the ${name} tier: ${error.message}`);
    return { passed: 0, failed: 1, skipped: 0 };
  }
  const passed = report.numPassedTests;
  const failed = Math.max(
    report.numFailedTests + report.numRuntimeErrorTestSuites,
    status === 0 ? 0 : 1,
  );
  // Jest reports the tests that `-t` leaves out as skipped.
  if (jestArgs.some((arg) => /^(-t|--testNamePattern)/.test(arg)))
    return { passed, failed, skipped: 0 };
  const skipped = report.testResults
    .flatMap((file) => file.assertionResults)
    .filter((test) => !['passed', 'failed'].includes(test.status));
  for (const test of skipped) console.error(`Skipped: ${test.fullName}`);
  if (maySkip && !process.env.CI) return { passed, failed, skipped: skipped.length };
  if (skipped.length > 0) console.error('Skipped tests count as failed in this run.');
  return { passed, failed: failed + skipped.length, skipped: 0 };
}

const jestArgs = process.argv.slice(2);
const tiers = [];
while (Object.hasOwn(TIERS, jestArgs[0])) tiers.push(jestArgs.shift());
if (tiers.length === 0) tiers.push('default');

checkNode();
ensureInstalled();
build();
const checksStyle = jestArgs.length === 0 && tiers.some((name) => TIERS[name].checksStyle);
const style = checksStyle ? checkStyle() : true;

const totals = { passed: 0, failed: 0, skipped: 0 };
for (const name of tiers) {
  console.error(`Running the ${name} tier ...`);
  for (const [key, count] of Object.entries(runTier(name, jestArgs))) totals[key] += count;
}
if (!(await style)) totals.failed++;
const { passed, failed, skipped } = totals;
if (passed + failed === 0) console.error('No test ran.');
console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
process.exit(failed === 0 && passed > 0 ? 0 : 1);
