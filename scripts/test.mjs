// Runs test tiers and ends with one line of totals. CONTRIBUTING.md describes the tiers.
//
//   node scripts/test.mjs [TIER ...] [JEST ARGUMENT ...]
//
// With Jest arguments, such as a path or `-t NAME`, only the matching tests run.
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { build, checkNode, ensureInstalled, root, runNode, verify } from './run.mjs';

/** The projects that need only Node.js. */
const NODE_PROJECTS = ['unit', 'smoke', 'integration', 'slow', 'sim'];

/**
 * The Jest projects of each tier, and its duration on two fast cores. Only a tier that needs other
 * software may skip a test.
 */
const TIERS = {
  unit: { projects: ['unit'], minutes: 3 },
  default: { projects: ['unit', 'smoke'], minutes: 4 },
  integration: { projects: ['integration'], minutes: 5 },
  slow: { projects: ['slow', 'sim'], minutes: 15 },
  compat: { projects: ['compat'], minutes: 15, maySkip: true },
  // On two cores, a third worker makes the official clients time out. The simulations have no
  // real-time limits, so they run beside the other tests, at a low CPU priority.
  ci: { projects: ['unit', 'smoke', 'integration', 'compat'], minutes: 40 },
  // Only the test files; test/jobs/run.ts also runs the soak tests and benchmarks.
  jobs: { projects: ['jobs'], maySkip: true, workers: 1 },
  manual: { projects: ['manual'], workers: 1 },
  coverage: { projects: NODE_PROJECTS, jestArgs: ['--coverage'] },
};
/** These tests mostly wait for elections and timers, so two workers would leave the cores idle. */
const CI_SLOW = { projects: ['slow'], workers: 3 };
const CI_BACKGROUND = {
  projects: ['sim'],
  inBackground: true,
  jestArgs: ['--testTimeout=3600000'],
};

/** Repeated before the totals, because the failures are hard to find in a long output. */
const failedNames = [];

/** Runs the tests of one tier. A run that fails without a failed test counts as one failure. */
async function runTier(name, tier, jestArgs) {
  const { projects, maySkip = false, workers = 2, jestArgs: tierArgs = [], inBackground } = tier;
  const results = join(root, '.build', `jest-results-${name}.json`);
  mkdirSync(join(root, '.build'), { recursive: true });
  rmSync(results, { force: true });
  const setsWorkers = jestArgs.some((arg) => /^(-i|-w|--runInBand|--maxWorkers)/.test(arg));
  const succeeded = await runNode(
    [
      join(root, 'node_modules', 'jest', 'bin', 'jest.js'),
      ...jestArgs,
      ...tierArgs,
      // A worker retains memory from earlier files, which slows its garbage collection.
      '--workerIdleMemoryLimit=400MB',
      ...(setsWorkers ? [] : [`--maxWorkers=${workers}`]),
      ...(jestArgs.length > 0 ? ['--passWithNoTests'] : []),
      ...['--json', `--outputFile=${results}`, '--selectProjects', ...projects],
    ],
    { inBackground, env: { ...process.env, RAFTMQ_TEST_BUILT: '1' } },
  );
  let report;
  try {
    report = JSON.parse(readFileSync(results, 'utf8'));
  } catch (error) {
    console.error(`Jest wrote no results for the ${name} tier: ${error.message}`);
    return { passed: 0, failed: 1, skipped: 0 };
  }
  for (const file of report.testResults.filter(({ status }) => status === 'failed')) {
    const tests = file.assertionResults.filter(({ status }) => status === 'failed');
    failedNames.push(relative(root, file.name), ...tests.map(({ fullName }) => `  ${fullName}`));
  }
  const passed = report.numPassedTests;
  const failed = Math.max(
    report.numFailedTests + report.numRuntimeErrorTestSuites,
    succeeded ? 0 : 1,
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
if (tiers.length === 0) {
  tiers.push('default');
  // `npm test -- PATH` also finds the tests of the other tiers that need only Node.js.
  if (jestArgs[0]?.startsWith('-') === false) TIERS.default.projects = NODE_PROJECTS;
}

checkNode();
const minutes = tiers.reduce((total, name) => total + TIERS[name].minutes, 0);
if (jestArgs.length === 0 && minutes > 0)
  console.error(`These tests take ${minutes} to ${2 * minutes} minutes on two cores.`);
// The caller may have built already, and other jobs may be using the bundles.
if (process.env.RAFTMQ_TEST_BUILT !== '1') {
  ensureInstalled();
  build('--test-workers');
}

const totals = { passed: 0, failed: 0, skipped: 0 };
const add = (counts) => Object.entries(counts).forEach(([key, count]) => (totals[key] += count));
const background = tiers.includes('ci')
  ? [
      verify().then((passed) => {
        if (passed) return;
        failedNames.push('npm run verify');
        add({ failed: 1 });
      }),
      runTier('ci-background', CI_BACKGROUND, jestArgs).then(add),
    ]
  : [];
for (const name of tiers) {
  console.error(`Running the ${name} tier ...`);
  add(await runTier(name, TIERS[name], jestArgs));
}
if (tiers.includes('ci')) add(await runTier('ci-slow', CI_SLOW, jestArgs));
await Promise.all(background);
const { passed, failed, skipped } = totals;
if (failedNames.length > 0) console.error(['Failed:', ...failedNames].join('\n  '));
if (passed + failed === 0) console.error('No test ran.');
console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
process.exit(failed === 0 && passed > 0 ? 0 : 1);
