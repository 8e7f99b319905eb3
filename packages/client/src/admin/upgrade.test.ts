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
  ['4/4 4/4 4/4', 'finalized', 4, []],
  ['3/3 3/3 3/3', 'finalized', 3, []],
  ['4/4 3/4 down', 'finalized', 4, ['replica-down']],
  ['3/4 3/4 3/4', 'pending', 3, ['upgrade-pending']],
  ['4/4 down | 3/4 3/4', 'pending', 3, ['replica-down', 'upgrade-pending']],
  ['3/4 3/4 3/3', 'incomplete', 3, ['versions-differ']],
  ['3/4 3/4 down', 'incomplete', 3, ['replica-down']],
  ['3/4 | 3/3', 'incomplete', 3, ['versions-differ']],
  ['4/4 | down', 'unknown', 4, ['group-down', 'replica-down']],
])('%s is %s at format version %d', (text, state, formatVersion, codes) => {
  const status = upgradeStatusOf(groupsOf(text));
  expect(status).toMatchObject({ state, formatVersion });
  expect(status.obstacles).toHaveLength(state === 'incomplete' || state === 'unknown' ? 1 : 0);
  expect(diagnose(groupsOf(text)).findings.map(({ code }) => code)).toEqual(codes);
});

test('the status names the broker groups that an interrupted finalization has reached', () => {
  const status = upgradeStatusOf(groupsOf('3/4 4/4 down | 3/4 | down'));
  expect(status.finalizedGroups).toEqual(['g0']);
});

test('a new broker group that is still joining has no upgrade pending', () => {
  expect(diagnose(groupsOf('3/4', ['joining'])).findings).toMatchObject([{ code: 'joining' }]);
});
