import { expect, test } from '@jest/globals';
import { EMPTY_REPORT, type MemberReport } from '@raftmq/protocol';
import { quorumEndpoints } from './quorum-endpoints.js';

const HEALTHY = { ...EMPTY_REPORT, leaderId: 0, recovery: 'none', reachedIds: [0, 1, 2] };
const GROUP = { voters: [0, 1], witnessId: 2, isWitnessVoter: true, stateIndex: 0 };

function stopz(follower: Partial<MemberReport>, olderIds: number[] = []): Promise<unknown> {
  const replicas = [
    { ...HEALTHY, ...GROUP, nodeId: 0 },
    { ...HEALTHY, ...GROUP, nodeId: 1, ...follower },
  ].filter(({ nodeId }) => !olderIds.includes(nodeId));
  const own = (): MemberReport => ({ ...HEALTHY, nodeId: 2, isWitness: true });
  return quorumEndpoints({ own, olderIds, ofPeers: () => Promise.resolve(replicas) }).get(
    '/stopz',
  )!();
}

test('the witness of a healthy group may stop', async () => {
  expect(await stopz({})).toEqual({ status: 200, body: { mayStop: true, reason: null } });
});

test.each<[string, Partial<MemberReport>, number[]]>([
  ['member 1 is stopping', { isStopping: true }, []],
  ['replica 1 runs an older version', {}, [1]],
  ['replica 0 runs an older version', {}, [0, 1]],
])('the witness must not stop while %s', async (reason, follower, olderIds) => {
  expect(await stopz(follower, olderIds)).toMatchObject({
    status: 503,
    body: { reason: expect.stringContaining(reason) },
  });
});
