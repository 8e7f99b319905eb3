/*
 * A chaos run with all faults, both protocols and a switchover to a mirror, whose history Porcupine
 * then checks for linearizability.
 */
import { join } from 'node:path';
import { test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { runTool } from '../tools.js';
import { describeWith, testWith } from '../with-tools.js';
import { CHAOS_TIMEOUT_MS, outputOf, runChaosWithJava } from './chaos-runs.js';

const PORCUPINE = join(CHECKOUT, 'chaos/porcupine');
const TIME = process.env['RAFTMQ_TEST_CHAOS_TIME'] ?? '10m';

testWith('go')('the Porcupine model passes its unit tests', () => {
  runTool('go', ['test', '-count=1', '.'], { cwd: PORCUPINE });
});

describeWith(
  'cc',
  'go',
  'jdk',
  'maven',
)(`${TIME} of all faults`, () => {
  test(
    'no guarantee is violated',
    () => runChaosWithJava('all', `--time ${TIME} --switchover`),
    CHAOS_TIMEOUT_MS,
  );

  test(
    'Porcupine finds the history linearizable',
    () => {
      const history = join(outputOf('all'), 'SYNC_FLUSH', 'history');
      runTool('go', ['run', '.', history], { cwd: PORCUPINE, timeoutMs: CHAOS_TIMEOUT_MS });
    },
    CHAOS_TIMEOUT_MS,
  );
});
