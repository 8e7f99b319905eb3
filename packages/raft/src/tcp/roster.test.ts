import { expect, test } from '@jest/globals';
import { type GroupView } from '../ports.js';
import { decodeHello, encodeHello, NO_CLAIM, type Claim, type Hello } from './hello.js';
import { FRAME_PREFIX_SIZE_BYTES, frameKind } from './frame.js';
import { Roster, type RosterOptions } from './roster.js';

function groupWith(addressOfPeer: string | null): GroupView {
  const addresses = addressOfPeer === null ? ['', ''] : ['own:1@own:2', addressOfPeer];
  const members = addresses.map((address, id) => ({ id, address, voter: true }));
  const membership =
    addressOfPeer === null ? null : { index: 1, members, removed: [], before: null };
  return { members, membership, lastTerm: 2, lastIndex: 9, isRemoved: () => false };
}

function rosterOf(options: Partial<RosterOptions> = {}, group = groupWith('log:1@log:2')): Roster {
  const roster = new Roster({
    nodeId: 0,
    peers: new Map([[1, 'peers:1@peers:2']]),
    hints: () => ['namesrv:1@namesrv:2'],
    peerRegistry: { participates: true, isReplaced: () => false },
    ...options,
  });
  roster.follow(group);
  return roster;
}

function call(roster: Roster, claim: Partial<Claim> = {}, session = 's'): void {
  const moved = { ...NO_CLAIM, address: 'log:1', ownAddress: 'new:1@new:2', ...claim };
  roster.recordCaller({ from: 1, session, claim: moved } as Hello);
  roster.startsSearch(1);
}

const RECOVERING = { peerRegistry: { participates: false, isReplaced: () => false } };

test.each<[string, Partial<RosterOptions>, string]>([
  ['a member', {}, 'log new peers namesrv'],
  ['a suspected copy', { copyNote: () => 'copy' }, 'new peers namesrv'],
  ['a recovering replica without peers', { ...RECOVERING, peers: new Map() }, 'log new namesrv'],
])('%s looks for a peer in this order', (_, options, hosts) => {
  const roster = rosterOf(options);
  call(roster);
  expect(roster.candidatesOf(1)).toEqual(hosts.split(' ').map((host) => `${host}:1`));
});

test('the settings alone place the members of a group that has never changed', () => {
  const roster = rosterOf({}, groupWith(null));
  call(roster);
  expect(roster.candidatesOf(1)).toEqual(['peers:1']);
});

test('a copy uses the addresses that are logged while it runs, and claims none of its original', () => {
  const roster = rosterOf({ copyNote: () => 'copy' });
  roster.follow(groupWith('added:1@added:2'));
  expect([roster.candidatesOf(1)[0], roster.claim.address]).toEqual(['added:1', '']);
});

test('a peer whose log lacks its replacement cannot move, even if the successor is unknown', () => {
  const roster = rosterOf({}, groupWith('successor:1@successor:2'));
  roster.recordReached(1, { session: 's', address: 'peers:1' });
  expect(roster.addresses.size).toBe(0);
  call(roster, { address: 'peers:1', ownAddress: 'peers:1@peers:2' });
  expect([roster.candidatesOf(1), roster.addresses.size]).toEqual([['successor:1'], 0]);
});

test('a process stays where it was reached, and its next one is searched for again', () => {
  const roster = rosterOf({ peers: new Map() });
  call(roster);
  roster.recordReached(1, { session: 's', address: 'log:1' });
  expect([roster.candidatesOf(1), roster.addresses.get(1)]).toEqual([['log:1'], 'log:1@log:2']);
  call(roster, {}, 'next');
  expect(roster.addresses.size).toBe(0);
  roster.recordReached(1, { session: 'next', address: 'new:1' });
  expect(roster.addresses.get(1)).toBe('new:1@new:2');
});

test('a new replica does not override the client port with which it was added', () => {
  const roster = rosterOf();
  call(roster, { address: '', ownAddress: 'log:1@log:3' });
  roster.recordReached(1, { session: 's', address: 'log:1' });
  expect(roster.addresses.get(1)).toBe('log:1@log:2');
  call(roster, { ownAddress: 'log:1@log:3' });
  expect(roster.addresses.get(1)).toBe('log:1@log:3');
});

test('the addresses in a hello are optional', () => {
  const epoch = { incarnation: 'i', session: 's', admittedAt: 0, starts: 1 };
  const self = { cluster: 'c', group: 'g', nodeId: 1, clientAddress: '', ...epoch };
  const decode = (frame: Buffer): Hello =>
    decodeHello(frameKind.hello, frame.subarray(FRAME_PREFIX_SIZE_BYTES));
  const claim = { ...NO_CLAIM, ownAddress: 'a:1@a:2' };
  expect(decode(encodeHello(self, 0))).toMatchObject({ claim: NO_CLAIM, calledAddress: '' });
  expect(decode(encodeHello(self, 0, claim, undefined, 'b:1'))).toMatchObject({
    claim,
    calledAddress: 'b:1',
  });
  expect(() => decode(encodeHello(self, 0, { ...claim, ownAddress: 'a' }))).toThrow('host:port');
});
