import { systemClock } from '@raftmq/base';
import { expect, test } from '@jest/globals';
import { type GroupMember } from '../clients/connected-client.js';
import { MemberList } from './member-list.js';

const member = (connectedMs: number, silentMs: number, more = {}): GroupMember => ({
  group: 'g',
  clientId: 'id',
  connectionId: `${connectedMs}`,
  dividesQueues: true,
  clientType: 2,
  language: 'JAVA',
  connectedMs,
  silentMs,
  ...more,
});
const older = member(60, 1);
const newer = member(30, 2);
const abandoned = member(90, 70);

test.each([
  ['two connections in use', [older, newer], [], false, ['id']],
  ['two in use and an abandoned one', [older, abandoned, newer], [], false, ['id']],
  ['an abandoned connection', [abandoned, newer], [], false, []],
  ['two groups of one client', [older, { ...newer, group: 'h' }], [], false, []],
  ['broadcasting members', [older, member(30, 2, { dividesQueues: false })], [], false, []],
  ['one connection to each replica', [older], [newer], false, []],
  ['two connections to another replica', [], [older, newer], false, ['id']],
  ['two replicas behind one address', [older], [newer], true, ['id']],
  ['a move between replicas behind one address', [abandoned], [newer], true, []],
])('shared client IDs with %s', async (_, own, members, isAddressShared, expected) => {
  const askOthers = async () => [{ nodeId: 1, response: { members } }];
  const list = new MemberList({
    registry: { members: () => own },
    peers: { clock: systemClock, askOthers },
    isLeader: () => true,
    isAddressShared: () => isAddressShared,
  });
  expect([...(await list.list()).get('g')!.sharedIds]).toEqual(expected);
});
