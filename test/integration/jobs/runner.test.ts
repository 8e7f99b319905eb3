/* The runner of the release and weekly tiers, with small jobs in a Git repository of their own. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { compiled } from '../../checkout.js';
import { temporaryDirectory } from '../../harness/index.js';
import { changedSince } from '../../jobs/inputs.js';
import { type Job } from '../../jobs/job.js';
import { runJobs } from '../../jobs/runner.js';
import { runTool } from '../../tools.js';

describe('runJobs', () => {
  let checkout: string;
  const path = (name: string): string => join(checkout, name);
  const git = (...args: string[]) => runTool('git', args, { cwd: checkout });
  function write(name: string, text = String(performance.now())): void {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), text);
  }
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
    source: `test/jobs/${name}.test.ts`,
    tools: [],
    timing: 'timed',
    minutes: 1,
    covers: [],
  });
  const started = (): string[] =>
    existsSync(path('.build/started'))
      ? readFileSync(path('.build/started'), 'utf8').trim().split('\n')
      : [];

  async function run(
    jobs: Job[],
    { resumes = true, signal = new AbortController().signal, build = (): void => undefined } = {},
  ) {
    const lines: string[] = [];
    const say = (line: string): void => void lines.push(line);
    const passed = await runJobs(jobs, { checkout, resumes, build, signal, say });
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

  test.each([
    ['docs/operate/scaling.md', []],
    ['CHANGELOG.md', []],
    ['findings/one.sh', []],
    ['test/soak/results.json', []],
    ['test/soak/other.ts', []],
    ['packages/raft/src/core.test.ts', []],
    ['docs/operate/install.md', ['a']],
    ['test/jobs/a.test.ts', ['a']],
    ['test/harness/helper.ts', ['a']],
    ['test/soak/started.ts', ['a']],
    ['test/jobs/b.test.ts', ['b']],
    ['packages/raft/src/core.ts', ['a', 'b']],
    ['packages/raft/README.md', ['a', 'b']],
    ['test/conformance/pom.xml', ['a', 'b']],
    ['unforeseen/file', ['a', 'b']],
  ])('after a commit that changes %s, these jobs run again: %j', async (file, expected) => {
    const sources: Record<string, string> = {
      'test/jobs/a.test.ts': "import '../harness/helper.js';\n// 'docs/operate/scaling.md'\n",
      'test/harness/helper.ts': "read('operate/install.md');\n#child = start('soak/started.ts');\n",
      'test/soak/started.ts': '',
    };
    for (const [name, text] of Object.entries(sources)) write(name, text);
    await run([job('a'), job('b')]);
    write(file, `${sources[file] ?? ''}changed`);
    commit();
    expect(await run([job('a'), job('b')])).toMatchObject({ passed: true });
    expect(started()).toEqual(['a', 'b', ...expected]);
  });

  test('a job that computes the name of a page reads every page', async () => {
    write('test/jobs/a.test.ts', 'read(`${name}.md`);');
    await run([job('a')]);
    write('docs/index.md');
    await run([job('a')]);
    expect(started()).toEqual(['a', 'a']);
  });

  test('a result belongs to the content of the files and to the arguments, committed or not', async () => {
    write('product');
    await run([job('a')]);
    commit();
    await run([{ ...job('a'), minutes: 2 }]);
    expect(started()).toHaveLength(1);
    await run([job('a', 'true')]);
    expect(started()).toHaveLength(2);
    rmSync(path('product'));
    await run([job('a')]);
    expect(started()).toHaveLength(3);
    git('restore', 'product');
    await run([job('a')]);
    expect(started()).toHaveLength(3);
  });

  test('a job has no result if its inputs change while it runs, and a guide may change', async () => {
    const jobs = [
      job('a', 'touch GUIDE.md'),
      job('b', '[ -e .build/once ] || touch product'),
      job('c'),
    ];
    await expect(run(jobs)).rejects.toThrow('product has changed since the build, so b has no');
    rmSync(path('product'));
    write('.build/once');
    await run(jobs);
    expect(started()).toEqual(['a', 'b', 'b', 'c']);
  });

  test('a job does not start if its inputs have changed since the build', async () => {
    const jobs = [job('a', 'mkdir -p test/jobs; touch test/jobs/b.test.ts'), job('b')];
    await expect(run(jobs)).rejects.toThrow('test/jobs/b.test.ts has changed');
    expect(started()).toEqual(['a']);
  });

  test('a file that changes during the build, or that changes and is restored, gives no result', async () => {
    write('product', 'old');
    await expect(run([job('a')], { build: () => write('product') })).rejects.toThrow('product has');
    const restores = job('b', 'cp product .build/; sleep 0.05; cp .build/product .');
    await expect(run([restores])).rejects.toThrow('product has changed');
    expect(started()).toEqual(['b']);
  });

  test('an incomplete line in the results loses no other result', async () => {
    await run([job('a')]);
    appendFileSync(path('.build/jobs/results.jsonl'), '\n{"job":"b","ke');
    for (let i = 0; i < 2; i++) await run([job('a'), job('b')]);
    expect(started()).toEqual(['a', 'b']);
  });

  test('no job starts while a job of a killed runner runs, and the advice ends that', async () => {
    const script = `require(${JSON.stringify(compiled('jobs/runner.ts'))}).runJobs([JSON.parse(process.argv[1])],
      { checkout: '.', build() {}, say() {}, signal: new AbortController().signal })`;
    const orphan = JSON.stringify(job('a', 'sleep 0.2; touch .build/waits; exec sleep 600'));
    const runner = spawn(process.execPath, ['-e', script, orphan], { cwd: checkout });
    await waitFor(() => existsSync(path('.build/waits')));
    runner.kill('SIGKILL');
    await once(runner, 'exit');
    const [, advice] = /`(kill \d+)`/.exec(await run([job('b')]).then(String, errorText))!;
    expect(started()).toEqual(['a']);
    runTool('sh', ['-c', advice!]);
    await waitFor(() => run([job('b')]).catch(() => false));
    expect(started()).toEqual(['a', 'b']);
  });

  test('the notes of a job that passes are printed', async () => {
    const { output } = await run([job('a', 'echo other; echo NOTE a miss')]);
    expect(output).toMatch(/^running .*\nNOTE a miss\npassed +a /m);
  });

  test('a job that has failed last runs first, also after a change', async () => {
    const jobs = [job('a'), job('b', '[ -e product ]'), job('c')];
    await run(jobs);
    write('product');
    await run(jobs);
    write('product');
    await run(jobs);
    expect(started().join('')).toBe('abc' + 'bac' + 'abc');
  });

  test('a timed and an untimed job run together, and no other pair does', async () => {
    /** Each has to see that its partner runs, and that no other job does. */
    const paired = (name: string, timing: Job['timing'], partner = name): Job => {
      const awaitFile = (file: string) => `until [ -e .build/${file} ]; do sleep 0.02; done`;
      const script = `mkdir -p .build/running; touch .build/running/${name}; ${awaitFile(`running/${partner}`)}
        sleep 0.2; ls .build/running >.build/${name}.seen; ${awaitFile(`${partner}.seen`)}
        sleep 0.2; rm .build/running/${name}`;
      return { ...job(name, script), timing };
    };
    const jobs = [
      paired('x', 'exclusive'),
      paired('y', 'exclusive'),
      paired('a', 'timed', 'b'),
      paired('b', 'untimed', 'a'),
    ];
    const { output } = await run(jobs);
    const seen = jobs.map(({ name }) => readFileSync(path(`.build/${name}.seen`), 'utf8'));
    expect(seen).toEqual(['x\n', 'y\n', 'a\nb\n', 'a\nb\n']);
    expect(output).toMatch(/^Jobs to run: 4 of 4\. Expected minutes on two cores: 3\./);
  });

  test('an error in one job ends the job beside it, which has no result', async () => {
    const changes = job('a', 'until [ -e .build/waits ]; do sleep 0.02; done; touch product');
    const waits = job('b', '[ -e .build/waits ] && exit; touch .build/waits; exec sleep 600');
    await expect(run([changes, { ...waits, timing: 'untimed' }])).rejects.toThrow('has changed');
    rmSync(path('product'));
    await run([waits]);
    expect(started().sort()).toEqual(['a', 'b', 'b']);
  });

  test('the changes since a revision include deleted, renamed, uncommitted and new files', () => {
    for (const name of ['same', 'deleted', 'renamed', 'edited']) write(name, name);
    commit();
    git('tag', 'base');
    git('rm', 'deleted');
    git('mv', 'renamed', 'moved');
    commit();
    write('edited');
    write('new');
    const changed = ['deleted', 'edited', 'moved', 'new', 'renamed'];
    expect(changedSince(checkout, 'base').sort()).toEqual(changed);
    expect(() => changedSince(checkout, 'unknown')).toThrow('unknown');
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
    expect(run('job')).toMatchObject(withOutput(0, /^ {2}bench-stalls +check +[\d.]+ min$/m));
    expect(run('job', 'alerts', 'unknown')).toMatchObject(withOutput(2, /^unknown .* "unknown"/));
  });

  test('`npm run job -- --changed` needs one revision that Git knows', () => {
    expect(run('job', '--changed')).toMatchObject(withOutput(2, /takes one Git revision/));
    expect(run('job', '--changed', 'no-such-revision')).toMatchObject({
      status: 1,
      stdout: '',
      stderr: expect.stringContaining('no-such-revision'),
    });
  });

  test('a tier takes no argument, and the workflows get the names of its jobs', () => {
    expect(run('tier', 'release', '--help')).toMatchObject(withOutput(0, /^Usage/));
    expect(JSON.parse(run('names', 'release').stdout)).toContain('mutations');
  });
});
