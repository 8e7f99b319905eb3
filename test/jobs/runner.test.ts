/* The commands `npm run test:nightly`, `npm run soak` and `npm run bench`. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { CHECKOUT, compiled } from '../checkout.js';

const run = (args: readonly string[], env = process.env) =>
  spawnSync(process.execPath, [compiled('jobs/run.ts'), ...args], { env, encoding: 'utf8' });
const withOutput = (status: number, pattern: RegExp) => ({
  status,
  stdout: expect.stringMatching(pattern),
});

test('`npm run bench` lists the programs, rejects an unknown name, and forwards arguments', () => {
  expect(run(['bench'])).toMatchObject(withOutput(0, /redelivery +measurement/));
  expect(run(['bench', 'unknown'])).toMatchObject({ status: 2 });
  expect(run(['bench', 'timers', '--wrong'])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('--wrong'),
  });
});

test('`npm run test:nightly` lists the jobs, and runs none if a name is unknown', () => {
  expect(run(['jobs'])).toMatchObject(withOutput(0, /^ {2}bench-stalls$/m));
  expect(run(['jobs', 'alerts', 'unknown'])).toMatchObject(withOutput(2, /^unknown job "unknown"/));
});

test('a measurement is recorded with its date and commit', () => {
  expect(run(['jobs', 'bench-raft-transport'])).toMatchObject(
    withOutput(0, /^recorded +bench-raft-transport +\d+ s$/m),
  );
  const log = join(CHECKOUT, '.build', 'jobs', 'bench-raft-transport.log');
  expect(readFileSync(log, 'utf8')).toMatch(/^measurement \S+ \d{4}-\S+, commit [\da-f]{7}/);
});

test('a job fails if its program fails', () => {
  // This ends only the program, whose path does not end like that of the runner.
  const script = "if (!process.argv[1].endsWith('run.js')) process.exit(3)";
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(script)}`;
  expect(run(['jobs', 'bench-raft-transport'], { ...process.env, NODE_OPTIONS })).toMatchObject({
    ...withOutput(1, /^FAILED +bench-raft-transport .*\n0 passed, 1 failed$/m),
    stderr: expect.stringContaining('exit code 3'),
  });
});
