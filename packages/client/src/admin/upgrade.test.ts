import { expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { diagnose } from './diagnosis.js';
import { type ReplicaResponse } from './every-replica.js';
import { upgradeStatusOf } from './upgrade.js';

/** In these tests, 7 stands for the format version of this build. */
const versionOf = (number: string | number): number => Number(number) - 7 + FORMAT_VERSION_MAX;

/**
 * @param text for each replica: `down`, or its format version, the newest that it reads, and
 * optionally the version of its connection to the witness (`-` without one)
 */
function groupsOf(
  text: string,
  findings: readonly string[] = [],
): ReplicaResponse<adminProto.GetHealthResponse>[][] {
  return text.split(' | ').map((group, at) =>
    group.split(' ').map((replica, nodeId) => {
      const [formatVersion = 0, formatVersionMax = 0, ofWitness] = replica
        .split('/')
        .map(versionOf);
      const witness = ofWitness === undefined ? null : { id: 2, formatVersionMax: ofWitness || 0 };
      const version = `v${formatVersionMax}`;
      const status = { leaderId: 0, version, formatVersion, formatVersionMax, witness };
      const response = {
        findings: findings.map((code) => ({ code })),
        leaderChanges: [],
        reports: [],
        registeredIds: [],
      };
      return {
        brokerGroup: `g${at}`,
        nodeId,
        address: '',
        failure: '',
        status: replica === 'down' ? null : (status as adminProto.RaftStatusResponse),
        response: replica === 'down' ? null : (response as unknown as adminProto.GetHealthResponse),
      };
    }),
  );
}

test.each([
  ['8/8 8/8 8/8', 'finalized', 8, []],
  ['7/7 7/7 7/7', 'finalized', 7, []],
  ['8/8 7/8 down', 'finalized', 8, ['replica-down']],
  ['7/8 7/8 7/8', 'pending', 7, ['upgrade-pending']],
  ['8/8 down | 7/8 7/8', 'pending', 7, ['replica-down', 'upgrade-pending']],
  ['7/8 7/8 7/7', 'incomplete', 7, ['versions-differ']],
  ['7/8 7/8 down', 'incomplete', 7, ['replica-down']],
  ['7/8 | 7/7', 'incomplete', 7, ['versions-differ']],
  ['7/8/8 7/8/8', 'pending', 7, ['upgrade-pending']],
  ['7/8/7 7/8/7', 'incomplete', 7, ['versions-differ']],
  ['7/8/- 7/8/-', 'incomplete', 7, []],
  ['7/8/8 7/7/7', 'incomplete', 7, ['versions-differ']],
  ['7/8 | 7/7/-', 'incomplete', 7, ['versions-differ']],
  ['8/8/- 8/8/-', 'finalized', 8, []],
  ['8/8 | down', 'unknown', 8, ['group-down', 'replica-down']],
])('%s is %s at format version %d', (text, state, formatVersion, codes) => {
  const status = upgradeStatusOf(groupsOf(text));
  expect(status).toMatchObject({ state, formatVersion: versionOf(formatVersion) });
  expect(status.obstacles).toHaveLength(state === 'incomplete' || state === 'unknown' ? 1 : 0);
  expect(diagnose(groupsOf(text)).findings.map(({ code }) => code)).toEqual(codes);
});

test('the status names the broker groups that an interrupted finalization has reached', () => {
  const status = upgradeStatusOf(groupsOf('7/8 8/8 down | 7/8 | down'));
  expect(status.finalizedGroups).toEqual(['g0']);
});

test('a new broker group that is still joining has no upgrade pending', () => {
  expect(diagnose(groupsOf('7/8', ['joining'])).findings).toMatchObject([{ code: 'joining' }]);
});
