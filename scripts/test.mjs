// Runs Jest suites, and ends with one line of totals. See docs/internals/suites.md.
//
//   npm test -- [SUITE | change | extended ...] [JEST ARGUMENT ...]
//
// With Jest arguments, such as a path or `-t NAME`, only the matching tests run.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { reasonNotToRun } from '../test/jest/not-run.js';
import { build, checkNode, ensureInstalled, root, runNode, verify } from './run.mjs';

/** The suites that need only Node.js. */
const NODE_SUITES = ['unit', 'smoke', 'integration', 'slow', 'sim'];
const SLOWEST_FILES_SHOWN = 5;

/**
 * The runs of Jest, by name. A run has two workers by default, because on two cores, a third makes
 * the official clients time out. Only a run that needs other software may skip a test.
 */
const RUNS = {
  default: { suites: ['unit', 'smoke'] },
  unit: { suites: ['unit'] },
  smoke: { suites: ['smoke'] },
  integration: { suites: ['integration'] },
  sim: { suites: ['sim'] },
  java: { suites: ['java'], maySkip: true },
  // These tests mostly wait for elections and timers, so two workers would leave the cores idle.
  slow: { suites: ['slow'], workers: 3 },
  compat: { suites: ['compat'], maySkip: true },
  // Only the test files; test/jobs/run.ts also runs the soak tests and benchmarks.
  jobs: { suites: ['jobs'], maySkip: true, workers: 1 },
  manual: { suites: ['manual'], workers: 1 },
  coverage: { suites: NODE_SUITES, jestArgs: ['--coverage'] },
  change: { suites: ['unit', 'smoke', 'integration', 'java'], maySkip: true },
};
/** Simulations have no real-time limits, so they run beside the other tests, at a low priority. */
const BACKGROUND_SIM = { suites: ['sim'], inBackground: true, jestArgs: ['--testTimeout=3600000'] };

/** Repeated before the totals, because the failures are hard to find in a long output. */
const failedNames = [];

/** Writes the duration of every test file to `.build/durations/NAME.tsv`, and prints the longest. */
function recordDurations(name, files) {
  const lines = files
    .map((file) => [(file.endTime - file.startTime) / 1_000, relative(root, file.name)])
    .sort(([a], [b]) => b - a)
    .map(([seconds, path]) => `${seconds.toFixed(1)}\t${path}`);
  const table = join('.build', 'durations', `${name}.tsv`);
  mkdirSync(join(root, table, '..'), { recursive: true });
  writeFileSync(join(root, table), `${lines.join('\n')}\n`);
  if (lines.length <= SLOWEST_FILES_SHOWN) return;
  const title = `The slowest files, in seconds (${table} has all):`;
  console.error([title, ...lines.slice(0, SLOWEST_FILES_SHOWN)].join('\n  '));
}

/** Runs Jest once. A run that fails without a failed test counts as one failure. */
async function runJest(name, run, jestArgs) {
  const { suites, maySkip = false, workers = 2, jestArgs: runArgs = [], inBackground } = run;
  console.error(`Running the tests: ${suites.join(', ')} ...`);
  // Two jobs can run at the same time.
  const results = join(root, '.build', `jest-results-${name}-${process.pid}.json`);
  mkdirSync(join(root, '.build'), { recursive: true });
  const setsWorkers = jestArgs.some((arg) => /^(-i|-w|--runInBand|--maxWorkers)/.test(arg));
  const succeeded = await runNode(
    [
      join(root, 'node_modules', 'jest', 'bin', 'jest.js'),
      ...jestArgs,
      ...runArgs,
      // A worker retains memory from earlier files, which slows its garbage collection.
      '--workerIdleMemoryLimit=400MB',
      ...(setsWorkers ? [] : [`--maxWorkers=${workers}`]),
      ...(jestArgs.length > 0 ? ['--passWithNoTests'] : []),
      ...['--json', `--outputFile=${results}`, '--selectProjects', ...suites],
    ],
    { inBackground, env: { ...process.env, RAFTMQ_TEST_BUILT: '1' } },
  );
  let report;
  try {
    report = JSON.parse(readFileSync(results, 'utf8'));
    rmSync(results);
  } catch (error) {
    console.error(`Jest wrote no results for ${suites.join(', ')}: ${error.message}`);
    return { passed: 0, failed: 1, skipped: 0 };
  }
  if (jestArgs.length === 0) recordDurations(name, report.testResults);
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
  const skipped = [];
  let notRun = 0;
  for (const file of report.testResults)
    for (const test of file.assertionResults) {
      if (['passed', 'failed'].includes(test.status)) continue;
      const reason = reasonNotToRun(file.name, test.fullName);
      if (reason === null) skipped.push(test);
      else {
        notRun++;
        console.error(`Not run (${reason}): ${test.fullName}`);
      }
    }
  for (const test of skipped) console.error(`Skipped: ${test.fullName}`);
  if (maySkip && !process.env.CI) return { passed, failed, skipped: skipped.length, notRun };
  if (skipped.length > 0) console.error('Skipped tests count as failed in this run.');
  return { passed, failed: failed + skipped.length, notRun };
}

const jestArgs = process.argv.slice(2);
const names = [];
while (Object.hasOwn(RUNS, jestArgs[0]) || jestArgs[0] === 'extended') {
  const name = jestArgs.shift();
  names.push(...(name === 'extended' ? ['compat', 'slow'] : [name]));
}
if (names.length === 0) {
  names.push('default');
  // `npm test -- PATH` also finds the tests of the other suites that need only Node.js.
  if (jestArgs[0]?.startsWith('-') === false) RUNS.default.suites = NODE_SUITES;
}

checkNode();
if (names[0] === 'default' && jestArgs.length === 0)
  console.error('These tests take 4 to 8 minutes on two cores.');
// Without a handler, this process would end without stopping Jest.
process.on('SIGTERM', () => process.exit(143));
// The caller may have built already, and other jobs may be using the bundles.
if (process.env.RAFTMQ_TEST_BUILT !== '1') {
  ensureInstalled();
  build('--test-workers');
}

const totals = { passed: 0, failed: 0, skipped: 0, notRun: 0 };
const add = (counts) => Object.entries(counts).forEach(([key, count]) => (totals[key] += count));
const background = names.includes('change')
  ? [
      verify().then((passed) => {
        if (passed) return;
        failedNames.push('npm run verify');
        add({ failed: 1 });
      }),
      runJest('sim', BACKGROUND_SIM, jestArgs).then(add),
    ]
  : [];
for (const name of names) add(await runJest(name, RUNS[name], jestArgs));
await Promise.all(background);
const { passed, failed, skipped, notRun } = totals;
if (failedNames.length > 0) console.error(['Failed:', ...failedNames].join('\n  '));
if (passed + failed === 0) console.error('No test ran.');
const counts = [`${passed} passed`, `${failed} failed`];
if (skipped > 0) counts.push(`${skipped} skipped`);
if (notRun > 0) counts.push(`${notRun} not run on this system`);
console.log(counts.join(', '));
process.exit(failed === 0 && passed > 0 ? 0 : 1);
