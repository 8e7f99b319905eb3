import { expect, test } from '@jest/globals';
import { type adminProto } from '@raftmq/rpc';
import { diagnose } from './diagnosis.js';
import { type ReplicaResponse } from './every-replica.js';
import { upgradeStatusOf } from './upgrade.js';

/** @param text for each replica: `down`, `old`, or its format version and the newest that it reads */
function groupsOf(
  text: string,
  findings: readonly string[] = [],
): ReplicaResponse<adminProto.GetHealthResponse>[][] {
  return text.split(' | ').map((group, at) =>
    group.split(' ').map((replica, nodeId) => {
      const [formatVersion = 0, formatVersionMax = 0] =
        replica === 'old' ? [] : replica.split('/').map(Number);
      const version = replica === 'old' ? '' : `v${formatVersionMax}`;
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
  ['2/2 2/2 2/2', 'finalized', 2, []],
  ['old old old', 'finalized', 1, []],
  ['2/2 1/2 down', 'finalized', 2, ['replica-down']],
  ['1/2 1/2 1/2', 'pending', 1, ['upgrade-pending']],
  ['2/2 down | 1/2 1/2', 'pending', 1, ['replica-down', 'upgrade-pending']],
  ['1/2 1/2 old', 'incomplete', 1, ['versions-differ']],
  ['1/2 1/2 down', 'incomplete', 1, ['replica-down']],
  ['1/2 | old', 'incomplete', 1, ['versions-differ']],
  ['2/2 | down', 'unknown', 2, ['group-down', 'replica-down']],
])('%s is %s at format version %d', (text, state, formatVersion, codes) => {
  const status = upgradeStatusOf(groupsOf(text));
  expect(status).toMatchObject({ state, formatVersion });
  expect(status.obstacles).toHaveLength(state === 'incomplete' || state === 'unknown' ? 1 : 0);
  expect(diagnose(groupsOf(text)).findings.map(({ code }) => code)).toEqual(codes);
});

test('the status names the broker groups that an interrupted finalization has reached', () => {
  const status = upgradeStatusOf(groupsOf('1/2 2/2 down | 1/2 | down'));
  expect(status.finalizedGroups).toEqual(['g0']);
});

test('a new broker group that is still joining has no upgrade pending', () => {
  expect(diagnose(groupsOf('1/2', ['joining'])).findings).toMatchObject([{ code: 'joining' }]);
});
