/* The chaos runs that the release tier leaves out. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { testWith } from '../with-tools.js';
import {
  CHAOS_TIMEOUT_MS,
  outputOf,
  runChaosWithJava,
  testArchiveRound,
  testThreeMinutes,
} from './chaos-runs.js';

testWith('jdk', 'maven')(
  'no send of a remoting client with default settings fails during a rolling restart',
  () => {
    const faults = '--rounds 1 --mix rolling-restart --durability SYNC_FLUSH';
    runChaosWithJava('drain', `${faults} --rate 20 --clients remoting --remoting-defaults`);
    const summary = readFileSync(join(outputOf('drain'), 'summary.json'), 'utf8');
    expect(new Set(summary.match(/(?<="failedSends": ?)\d+/g))).toEqual(new Set(['0']));
  },
  CHAOS_TIMEOUT_MS,
);

testThreeMinutes('revocations', '--secure --two-groups --durability SYNC_FLUSH --mix access');
testThreeMinutes('pair-revocations', '--secure --pair --mix access,pair');
testThreeMinutes(
  'follower-reads',
  '--durability SYNC_FLUSH --set slaveReadEnable=true --set slaveReadLagBytes=1024',
);
testArchiveRound('pair', '--pair --mix archive,damage-logs,promote');
