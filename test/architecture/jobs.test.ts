/* The workflows, the budgets and the docs agree with what the tiers run. */
import { existsSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { parse } from 'yaml';
import { BUDGETS } from '../budgets.js';
import { CHECKOUT } from '../checkout.js';
import { totalMinutes } from '../jobs/job.js';
import { JOBS, TIERS } from '../jobs/jobs.js';
import { linksOf, readPage } from './pages.js';
import { tierOf } from './tiers.js';

const MEASUREMENTS = 'docs/internals/measurements.md';
const COMPATIBILITY = 'docs/reference/compatibility.md';

const workflow = (name: string) => parse(readPage(`.github/workflows/${name}.yml`));

/** The cells of the first table below a heading, without its header. */
function tableOf(page: string, heading: string): string[][] {
  const [table] = /(^\|.*\n)+/m.exec(readPage(page).split(`\n## ${heading}\n`)[1]!)!;
  const rows = table.trim().split('\n').slice(2);
  return rows.map((row) => row.split(/ *\| */).slice(1, -1));
}

test('a release waits for no measurement and no random seed', () => {
  expect(TIERS.release.filter((job) => job.kind !== 'check' || job.drawsSeed)).toEqual([]);
});

test('the release tier takes at most 120 minutes on two cores', () => {
  expect(totalMinutes(TIERS.release)).toBeLessThanOrEqual(120);
});

test('each job declares its minutes, and covers only paths that exist', () => {
  expect(JOBS.filter(({ minutes }) => !(minutes > 0))).toEqual([]);
  const covered = JOBS.flatMap(({ covers }) => covers);
  expect(covered.filter((path) => !existsSync(join(CHECKOUT, path)))).toEqual([]);
});

test('the workflows run every Jest suite of the change and extended tiers', () => {
  const { projects } = createRequire(__filename)('../../jest.config.js') as {
    projects: { displayName: string }[];
  };
  const commands = readPage('.github/workflows/ci.yml').match(/(?<=run: npm test -- ).*/g)!;
  const suites = ['unit', 'smoke', ...commands.join(' ').split(' '), 'jobs', 'manual'];
  expect(suites.sort()).toEqual(projects.map(({ displayName }) => displayName).sort());
});

test('a release needs the first three tiers, and a trial of its files', () => {
  const { jobs } = workflow('release');
  expect((jobs.publish.needs as string[]).map((name) => jobs[name])).toEqual([
    { uses: './.github/workflows/ci.yml' },
    { uses: './.github/workflows/jobs.yml', with: { tier: 'release' } },
    expect.objectContaining({ needs: 'build' }),
    expect.objectContaining({ needs: 'build' }),
  ]);
});

describe('budgets', () => {
  const rows = tableOf(MEASUREMENTS, 'Budgets').map((cells) =>
    cells.join('|').replace(/[`,]/g, ''),
  );

  test('the docs give the value of each, and the check that enforces it', () => {
    const stated = rows.map((row) => row.split('|'));
    expect(Object.fromEntries(stated.map(([name, value]) => [name, Number(value)]))).toEqual(
      BUDGETS,
    );
    const checks = JOBS.filter(({ kind }) => kind === 'check').map(({ name }) => name);
    expect(checks).toEqual(expect.arrayContaining(stated.map(([, , job]) => job)));
  });

  test.each(['docs/operate/production.md', 'docs/zh/operate/production.md'])(
    '%s sizes the memory with the budget',
    (page) => expect(readPage(page)).toContain(`limit = (${BUDGETS.brokerMemoryMibMax} MiB +`),
  );
});

describe('tested clients and tools', () => {
  const WHEN: Readonly<Record<string, string>> = {
    change: 'Each change',
    extended: 'Each release',
    release: 'Each release',
    weekly: 'Weekly',
    manual: 'By hand',
  };
  const rows = tableOf(COMPATIBILITY, 'Tested clients and tools').map(
    ([software = '', protocol, , checked = '', tests]) => ({
      software,
      protocol,
      when: checked.replace(/^(By hand) on \d{4}-\d\d-\d\d$/, '$1'),
      isDated: /\d$/.test(checked),
      paths: linksOf(COMPATIBILITY, tests).map(({ path }) => path),
    }),
  );

  test('each row says when its test runs', () => {
    for (const { software, when, isDated, paths } of rows) {
      const tests = paths.filter((path) => path.endsWith('.test.ts'));
      const tiers = tests.length === 0 ? ['manual'] : tests.map(tierOf);
      for (const tier of tiers)
        expect([software, when, isDated]).toEqual([software, WHEN[tier], tier === 'manual']);
    }
  });

  test('every test that no workflow runs has a row', () => {
    const files = readdirSync(join(CHECKOUT, 'test', 'manual'));
    const tests = files.filter((name) => name.endsWith('.test.ts'));
    expect(rows.flatMap(({ paths }) => paths)).toEqual(
      expect.arrayContaining(tests.map((name) => `test/manual/${name}`)),
    );
  });

  test.each([
    ['README.md', 'Compatibility'],
    ['README.zh-CN.md', '兼容性'],
  ])('%s agrees', (page, heading) => {
    const table = tableOf(page, heading);
    expect(table).toHaveLength(4);
    for (const [i, when] of ['Each change', 'Each release', 'Weekly', 'By hand'].entries())
      for (const [j, protocol] of ['gRPC', 'Remoting'].entries()) {
        const tested = rows.filter((row) => row.when === when && row.protocol === protocol);
        for (const name of table[i]![j + 1]!.split(/, |、/))
          expect(tested.map(({ software }) => software).join()).toContain(name);
      }
  });
});
