/* The runner of the release and weekly tiers, with small jobs in a Git repository of their own. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { compiled } from '../../checkout.js';
import { temporaryDirectory } from '../../harness/index.js';
import { runJobs, type Job } from '../../jobs/runner.js';
import { runTool } from '../../tools.js';

describe('runJobs', () => {
  let checkout: string;
  const path = (name: string): string => join(checkout, name);
  const git = (...args: string[]) => runTool('git', args, { cwd: checkout });
  function commit(): void {
    git('add', '--all');
    const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
    git(...identity, 'commit', '--allow-empty', '--no-gpg-sign', '--message=change');
  }

  beforeEach(() => {
    checkout = temporaryDirectory();
    git('init');
    writeFileSync(path('.gitignore'), '.build\n');
    commit();
  });

  /** A job that notes its start, and then runs a shell script. */
  const job = (name: string, script = ''): Job => ({
    name,
    kind: 'check',
    command: ['sh', ['-c', `echo ${name} >>.build/started; ${script}`]],
    tools: [],
  });
  const started = (): string[] =>
    existsSync(path('.build/started'))
      ? readFileSync(path('.build/started'), 'utf8').trim().split('\n')
      : [];

  async function run(jobs: Job[], { resumes = true, signal = new AbortController().signal } = {}) {
    const lines: string[] = [];
    const say = (line: string): void => void lines.push(line);
    const passed = await runJobs(jobs, { checkout, resumes, signal, say });
    return { passed, output: lines.join('\n') };
  }

  test.each([
    ['is killed', 'touch .build/waits; exec sleep 600'],
    ['exits with code 0', 'trap "exit 0" TERM; touch .build/waits; while :; do sleep 0.1; done'],
  ])('continues with the interrupted job, which %s', async (_, script) => {
    const jobs = [job('a'), job('b', `[ -e .build/waits ] && exit; ${script}`), job('c')];
    const controller = new AbortController();
    const first = run(jobs, { signal: controller.signal });
    await waitFor(() => existsSync(path('.build/waits')));
    controller.abort(new Error('interrupted'));
    await expect(first).rejects.toThrow('interrupted');

    const { passed, output } = await run(jobs);
    expect(started()).toEqual(['a', 'b', 'b', 'c']);
    expect(passed).toBe(true);
    expect(output).toMatch(/^passed +a .*^passed +b .*^passed +c .*^3 passed, 0 failed$/ms);
  });

  test('an interruption also ends the processes that the job has started', async () => {
    const child = 'trap "touch .build/ended; exit" TERM; touch .build/waits; sleep 600 & wait';
    const controller = new AbortController();
    const running = run([job('a', `sh -c '${child}' & wait`)], { signal: controller.signal });
    await waitFor(() => existsSync(path('.build/waits')));
    controller.abort(new Error('interrupted'));
    await expect(running).rejects.toThrow('interrupted');
    await waitFor(() => existsSync(path('.build/ended')));
  });

  test('a failure stays until the job is repeated by name, and is reported even then', async () => {
    const jobs = [job('a', '[ -e .build/mended ] || { echo broken; exit 3; }'), job('b')];
    expect(await run(jobs)).toEqual({
      passed: false,
      output: expect.stringMatching(/^broken\nexit code 3\nFAILED +a .*^1 passed, 1 failed$/ms),
    });
    writeFileSync(path('.build/mended'), '');
    expect(await run(jobs)).toMatchObject({ passed: false });
    expect(started()).toEqual(['a', 'b']);

    await run([jobs[0]!], { resumes: false });
    const { passed, output } = await run(jobs);
    expect(passed).toBe(true);
    const [, log] = /^passed +a .* FAILED EARLIER: (\S+)$/m.exec(output)!;
    expect(readFileSync(path(log!), 'utf8')).toMatch(/^check a: .* commit [\da-f]{8}, .*\nbroken/);
  });

  test('the results of one commit do not count for another', async () => {
    await run([job('a')]);
    commit();
    await run([job('a')]);
    expect(started()).toEqual(['a', 'a']);
  });

  test('a run with uncommitted changes counts for no commit', async () => {
    writeFileSync(path('new-file'), '');
    await expect(run([job('a')])).rejects.toThrow('commit your changes');
    expect(await run([job('a')], { resumes: false })).toMatchObject({ passed: true });
    rmSync(path('new-file'));
    await run([job('a')]);
    expect(started()).toEqual(['a', 'a']);
  });

  test('a job during which the checkout changes has no result', async () => {
    await expect(run([job('a', 'touch new-file')])).rejects.toThrow('the checkout changed');
    rmSync(path('new-file'));
    await run([job('a')]);
    expect(started()).toEqual(['a', 'a']);
  });

  test('a program that cannot start fails its job, and the other jobs run', async () => {
    const missing: Job = { ...job('a'), command: [path('missing'), []] };
    expect(await run([missing, { ...job('b'), kind: 'measurement' }])).toEqual({
      passed: false,
      output: expect.stringMatching(/ENOENT.*^FAILED +a .*^recorded +b /ms),
    });
  });

  test('only a job that draws a seed gets one, and its log names that seed', async () => {
    const script = 'echo "seed=$RAFTMQ_TEST_SEED."; exit 1';
    const { output } = await run([job('a', script), { ...job('b', script), drawsSeed: true }]);
    expect(output).toContain(`\nseed=${process.env['RAFTMQ_TEST_SEED'] ?? ''}.`);
    expect(output).toMatch(/^check b: .* RAFTMQ_TEST_SEED=(\d+)\nseed=\1\.$/m);
  });
});

describe('the commands', () => {
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [compiled('jobs/run.ts'), ...args], { encoding: 'utf8' });
  const withOutput = (status: number, pattern: RegExp) => ({
    status,
    stdout: expect.stringMatching(pattern),
  });

  test('`npm run bench` lists the programs, rejects an unknown name, and forwards arguments', () => {
    expect(run('bench')).toMatchObject(withOutput(0, /crowd +measurement/));
    expect(run('bench', 'unknown')).toMatchObject({ status: 2 });
    expect(run('bench', 'timers', '--wrong')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('--wrong'),
    });
  });

  test('`npm run job` lists the jobs, and runs none if a name is unknown', () => {
    expect(run('job')).toMatchObject(withOutput(0, /^ {2}bench-stalls +check$/m));
    expect(run('job', 'alerts', 'unknown')).toMatchObject(withOutput(2, /^unknown .* "unknown"/));
  });

  test('a tier takes no argument, and the workflows get the names of its jobs', () => {
    expect(run('tier', 'release', '--help')).toMatchObject(withOutput(0, /^Usage/));
    expect(JSON.parse(run('names', 'release').stdout)).toContain('mutations');
  });
});
