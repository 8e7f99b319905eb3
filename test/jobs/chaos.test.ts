/*
 * A chaos run with all faults, both protocols and a switchover to a mirror. Porcupine then checks
 * its history for linearizability.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../checkout.js';
import { remotingJars } from '../conformance/remoting/java.js';
import { RAFTMQ } from '../harness/index.js';
import { runTool } from '../tools.js';
import { describeWith, testWith } from '../with-tools.js';

const PORCUPINE = join(CHECKOUT, 'chaos/porcupine');
/** The report, the logs and the history stay here. */
const OUT = join(CHECKOUT, '.build', 'jobs', 'chaos');
const TIME = process.env['RAFTMQ_TEST_CHAOS_TIME'] ?? '10m';
const timeoutMs = 3 * 3_600_000;

testWith('go')('the Porcupine model passes its unit tests', () => {
  runTool('go', ['test', '-count=1', '.'], { cwd: PORCUPINE });
});

describeWith(
  'cc',
  'go',
  'jdk',
  'maven',
)(`${TIME} of all faults, with a new seed`, () => {
  test(
    'no guarantee is violated',
    () => {
      rmSync(OUT, { recursive: true, force: true });
      const flags = [
        '--time',
        TIME,
        '--switchover',
        '--remoting-jars',
        remotingJars('5.5.0'),
        '--out',
        OUT,
      ];
      runTool(process.execPath, [RAFTMQ, 'chaos', ...flags], { timeoutMs });
    },
    timeoutMs,
  );

  test(
    'Porcupine finds the history linearizable',
    () => {
      const history = join(OUT, 'SYNC_FLUSH', 'history');
      runTool('go', ['run', '.', history], { cwd: PORCUPINE, timeoutMs });
    },
    timeoutMs,
  );
});

describeWith('jdk', 'maven')('a remoting client with default settings', () => {
  test(
    'no send fails during a rolling restart',
    () => {
      const out = `${OUT}-drain`;
      rmSync(out, { recursive: true, force: true });
      const args = [
        ...'chaos --rounds 1 --mix rolling-restart --durability SYNC_FLUSH --rate 20'.split(' '),
        ...[
          '--clients',
          'remoting',
          '--remoting-defaults',
          '--remoting-jars',
          remotingJars('5.5.0'),
        ],
      ];
      runTool(process.execPath, [RAFTMQ, ...args, '--out', out], { timeoutMs });
      const counts = readFileSync(join(out, 'summary.json'), 'utf8').match(
        /(?<="failedSends": ?)\d+/g,
      );
      expect(new Set(counts)).toEqual(new Set(['0']));
    },
    timeoutMs,
  );
});

describeWith('jdk', 'maven')('three minutes of faults', () => {
  test.each([
    ['pair', '--pair'],
    ['revocations', '--secure --two-groups --durability SYNC_FLUSH --mix access'],
    ['pair-revocations', '--secure --pair --mix access,pair'],
    [
      'follower-reads',
      '--durability SYNC_FLUSH --set slaveReadEnable=true --set slaveReadLagBytes=1024',
    ],
  ])(
    '%s: no guarantee is violated',
    (name, flags) => {
      const out = `${OUT}-${name}`;
      rmSync(out, { recursive: true, force: true });
      const args = [...`chaos --time 3m ${flags}`.split(' '), '--out', out];
      runTool(process.execPath, [RAFTMQ, ...args, '--remoting-jars', remotingJars('5.5.0')], {
        timeoutMs,
      });
    },
    timeoutMs,
  );
});

describeWith('minio')('one round of the faults of the archive, with MinIO', () => {
  test.each([
    ['replicas', '--mix archive,damage-logs'],
    ['pair', '--pair --mix archive,damage-logs,promote'],
  ])(
    '%s: no guarantee is violated, and each fault has an effect',
    (name, flags) => {
      const out = `${OUT}-minio-${name}`;
      rmSync(out, { recursive: true, force: true });
      const args = `chaos --minio minio --rounds 1 --rate 40 ${flags}`.split(' ');
      runTool(process.execPath, [RAFTMQ, ...args, '--out', out], { timeoutMs });
    },
    timeoutMs,
  );
});
