/* The two commands of the README in a fresh clone, with macOS imitated on Linux (ADR 0096). */
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { temporaryDirectory } from '../harness/index.js';
import { runTool } from '../tools.js';

const TIMEOUT_MS = 1_800_000;

let clone: string;
beforeAll(() => {
  clone = temporaryDirectory();
  runTool('git', ['clone', '--quiet', CHECKOUT, clone]);
  runTool('npm', ['ci', '--no-audit', '--no-fund'], { cwd: clone });
});

/** @returns the output of a command that has succeeded */
function onMacos(...command: string[]): string {
  const options = { cwd: clone, env: { RAFTMQ_TEST_BUILT: '' }, timeoutMs: TIMEOUT_MS };
  return runTool(join(clone, 'test/macos/imitate.sh'), command, options);
}

test('npm start sends and receives messages', () => {
  expect(onMacos('npm', 'start', '--', '--once')).toMatch(/received +1000 messages/);
});

test(
  'npm test passes',
  () => expect(onMacos('npm', 'test')).toMatch(/passed, 0 failed, \d+ not run on this system\n$/),
  TIMEOUT_MS,
);
