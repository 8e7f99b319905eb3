import { expect, test } from '@jest/globals';
import { type adminProto } from '@raftmq/rpc';
import { diagnose } from './diagnosis.js';
import { type ReplicaResponse } from './every-replica.js';
import { upgradeStatusOf } from './upgrade.js';

/** @param text for each replica: `down`, or its format version and the newest that it reads */
function groupsOf(
  text: string,
  findings: readonly string[] = [],
): ReplicaResponse<adminProto.GetHealthResponse>[][] {
  return text.split(' | ').map((group, at) =>
    group.split(' ').map((replica, nodeId) => {
      const [formatVersion = 0, formatVersionMax = 0] = replica.split('/').map(Number);
      const version = `v${formatVersionMax}`;
      const status = { leaderId: 0, version, formatVersion, formatVersionMax };
      const response = { findings: findings.map((code) => ({ code })), leaderChanges: [] };
      return {
        ...{ brokerGroup: `g${at}`, nodeId, address: '', failure: '' },
        status: replica === 'down' ? null : (status as adminProto.RaftStatusResponse),
        response: replica === 'down' ? null : (response as unknown as adminProto.GetHealthResponse),
      };
    }),
  );
}

test.each([
  ['7/7 7/7 7/7', 'finalized', 7, []],
  ['6/6 6/6 6/6', 'finalized', 6, []],
  ['7/7 6/7 down', 'finalized', 7, ['replica-down']],
  ['6/7 6/7 6/7', 'pending', 6, ['upgrade-pending']],
  ['7/7 down | 6/7 6/7', 'pending', 6, ['replica-down', 'upgrade-pending']],
  ['6/7 6/7 6/6', 'incomplete', 6, ['versions-differ']],
  ['6/7 6/7 down', 'incomplete', 6, ['replica-down']],
  ['6/7 | 6/6', 'incomplete', 6, ['versions-differ']],
  ['7/7 | down', 'unknown', 7, ['group-down', 'replica-down']],
])('%s is %s at format version %d', (text, state, formatVersion, codes) => {
  const status = upgradeStatusOf(groupsOf(text));
  expect(status).toMatchObject({ state, formatVersion });
  expect(status.obstacles).toHaveLength(state === 'incomplete' || state === 'unknown' ? 1 : 0);
  expect(diagnose(groupsOf(text)).findings.map(({ code }) => code)).toEqual(codes);
});

test('the status names the broker groups that an interrupted finalization has reached', () => {
  const status = upgradeStatusOf(groupsOf('6/7 7/7 down | 6/7 | down'));
  expect(status.finalizedGroups).toEqual(['g0']);
});

test('a new broker group that is still joining has no upgrade pending', () => {
  expect(diagnose(groupsOf('6/7', ['joining'])).findings).toMatchObject([{ code: 'joining' }]);
});
