import os from 'node:os';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { type peerProto, type TcpConnection } from '@raftmq/rpc';
import { FloatingAddress } from './floating-address.js';

const ADDRESS = '192.0.2.100';
const connection = (remotePort: number): TcpConnection => ({
  localPort: 10_911,
  remoteHost: '192.0.2.7',
  remotePort,
});

let clock: ManualClock;
/** Replica 0. */
let floating: FloatingAddress;
let own: { holds: boolean; isDraining: boolean; isRouted: boolean; connections: TcpConnection[] };
let sent: peerProto.NoteHolderRequest[];
let reset: number[];
let isReachable: boolean;
let isIsolated: boolean;
let isAlone: boolean;
let settings: { floatingAddress: string; nodeId: number };
let leaderLink: { isCut: boolean; check: () => void };
/** The holders that the other replica hears. */
let holderIds: number[];

beforeEach(() => {
  [clock, sent, reset, isReachable, isIsolated] = [new ManualClock(), [], [], true, false];
  [isAlone, holderIds] = [false, []];
  settings = { floatingAddress: ADDRESS, nodeId: 0 };
  leaderLink = { isCut: false, check: () => undefined };
  own = { holds: false, isDraining: false, isRouted: false, connections: [] };
  jest
    .spyOn(os, 'networkInterfaces')
    .mockImplementation(() => ({ eth0: own.holds ? [{ address: ADDRESS }] : [] }) as never);
  floating = new FloatingAddress({
    settings,
    leaderLink,
    addresses: {
      peers: [{ nodeId: 0 }, { nodeId: 1 }, { nodeId: 2 }] as never,
      own: { port: 8081 } as never,
      routeFloating: (isRouted) => void (own.isRouted = isRouted),
    },
    peers: {
      async askOthers(_, note) {
        sent.push(note as never);
        return isAlone ? [] : [{ nodeId: 1, response: { hasReached: isReachable, holderIds } }];
      },
    },
    probePort: async () => (isReachable ? 'open' : 'unreachable'),
    isIsolated: () => isIsolated,
    resets: () => ({
      failure: '',
      attempts: 0,
      connectionsAt: () => own.connections,
      closeAt: () => void (own.connections = []),
      resetHalfOpen: async (_, all) => void reset.push(...all.map(({ remotePort }) => remotePort)),
    }),
    draining: () => own.isDraining,
    onRouteChanged: () => undefined,
    clock,
    logger: silentLogger,
  });
  floating.start();
});
afterEach(() => {
  floating.stop();
  jest.restoreAllMocks();
});

function hear(nodeId: number, more: Partial<peerProto.NoteHolderRequest> = {}): void {
  const note = {
    nodeId,
    address: ADDRESS,
    holds: true,
    isLeaving: false,
    connections: [],
    ...more,
  };
  void floating.peerHandlers().NoteHolder!.unary(note, null as never);
}

/** These other replicas hold the address meanwhile. */
async function pass(seconds: number, ...holders: number[]): Promise<void> {
  for (let i = 0; i < seconds; i++) {
    for (const nodeId of holders) hear(nodeId);
    await clock.advance(1_000);
  }
}

const codes = (): string[] => floating.findings(true).map(({ code }) => code);

test('routes name the address once it has a holder, and keep it while it moves', async () => {
  await pass(5);
  expect([own.isRouted, codes()]).toEqual([false, []]);
  for (const [seconds, ...holders] of [[20, 1], [6], [20, 2], [6, 1, 2], [20, 1]]) {
    await pass(seconds!, ...holders);
    expect([own.isRouted, codes()]).toEqual([true, []]);
  }
  expect(floating.holderId).toBe(1);
});

test.each([
  ['floating-address-unheld', []],
  ['floating-address-duplicated', [1, 2]],
])('with %s, routes return to the leader', async (code, holders) => {
  await pass(2, 1);
  await pass(15, ...holders);
  expect([own.isRouted, floating.holderId, codes(), floating.findings(false)]).toEqual([
    false,
    null,
    [code],
    [],
  ]);
});

test.each([
  ['this replica', true, []],
  ['another replica', false, [1]],
])('routes name an address that %s holds only while it is reachable', async (_, holds, holders) => {
  own.holds = holds;
  const unreachable = ['floating-address-unreachable'];
  for (const [seconds, reachable, isRouted, findings] of [
    [5, false, false, []],
    [10, false, false, unreachable],
    [2, true, true, []],
    [6, false, true, []],
    [6, false, false, unreachable],
  ] as const) {
    isReachable = reachable;
    await pass(seconds, ...holders);
    expect([own.isRouted, codes()]).toEqual([isRouted, findings]);
  }
});

test.each([
  ['a client on another host', [connection(1)], true],
  ['only a client on its own host', [{ ...connection(1), remoteHost: ADDRESS }], false],
  ['no client', [], false],
])('while the other replica is down, a holder with %s', async (_, connections, isRouted) => {
  await pass(5, 1);
  isAlone = own.holds = true;
  own.connections = connections;
  await pass(30);
  expect([own.isRouted, codes()]).toEqual([isRouted, []]);
});

test('a connection does not overrule a replica that cannot connect', async () => {
  own.holds = true;
  own.connections = [connection(1)];
  isReachable = false;
  await pass(15);
  expect([own.isRouted, codes()]).toEqual([false, ['floating-address-unreachable']]);
});

test('an address that gets its first holder late is not reported as unreachable at once', async () => {
  await pass(30);
  isReachable = false;
  await pass(2, 1);
  expect(codes()).toEqual([]);
});

test('a holder that is about to stop leaves the routes at once, without a finding', async () => {
  own.holds = true;
  await pass(15);
  own.isDraining = true;
  await clock.advance(400);
  expect([own.isRouted, sent.at(-1)!.isLeaving]).toEqual([false, true]);
  await pass(35);
  expect(codes()).toEqual([]);
});

test('the next holder resets the connections of the last one, once', async () => {
  hear(1, { connections: [connection(1), connection(0), connection(2)] });
  hear(2, { address: '192.0.2.101', connections: [connection(3)] });
  hear(7, { connections: [connection(4)] });
  await pass(2);
  expect(reset).toEqual([]);
  own.holds = true;
  await pass(5);
  expect(reset).toEqual([1, 2]);
  // After a partition, another holder gives the address up.
  hear(2, { connections: [connection(5)] });
  hear(2, { holds: false, connections: [connection(6)] });
  expect(reset).toEqual([1, 2, 6]);
});

test('a holder reports a new connection soon, and closes its connections when it loses the address', async () => {
  own.holds = true;
  await pass(1);
  own.connections = [connection(1)];
  await clock.advance(400);
  expect(sent.at(-1)).toMatchObject({ holds: true, connections: [connection(1)] });
  own.holds = false;
  await pass(3);
  expect([sent.at(-1), own.connections]).toMatchObject([
    { holds: false, connections: [connection(1)] },
    [],
  ]);
});

test('an isolated holder closes its connections while it still has the address', async () => {
  own.holds = true;
  own.connections = [connection(1)];
  await pass(2);
  expect(own.connections).toHaveLength(1);
  isIsolated = true;
  await clock.advance(100);
  expect(own.connections).toEqual([]);
});

test('an isolated replica keeps the address in its routes, but does not add it', async () => {
  isIsolated = true;
  await pass(15);
  expect(own.isRouted).toBe(false);
  isIsolated = false;
  await pass(2, 1);
  isIsolated = true;
  await pass(60);
  expect(own.isRouted).toBe(true);
  isIsolated = false;
  await pass(5);
  expect(own.isRouted).toBe(true);
  await pass(6);
  expect(own.isRouted).toBe(false);
});

test('a holder that loses its link to the leader is cut off, and closes its connections', async () => {
  own.holds = true;
  own.connections = [connection(1)];
  await pass(2);
  leaderLink.isCut = true;
  await clock.advance(100);
  expect([floating.isCutOff, own.connections]).toEqual([true, []]);
});

test('of two holders that only a third replica hears, the second is cut off until it hears the first', async () => {
  own.holds = true;
  holderIds = [0, 2];
  await pass(3);
  expect(floating.isCutOff).toBe(false);
  settings.nodeId = 2;
  await pass(5);
  expect(floating.isCutOff).toBe(true);
  own.holds = false;
  await pass(10);
  expect(floating.isCutOff).toBe(true);
  await pass(2, 0);
  expect(floating.isCutOff).toBe(false);
});

test('a new holder keeps the address although a third replica has not yet heard of the move', async () => {
  [settings.nodeId, own.holds, holderIds] = [2, true, [0]];
  hear(0, { holds: false });
  await pass(1);
  expect(floating.isCutOff).toBe(false);
});

test('a replica does not name a holder that has missed a note, because its successor would give way', async () => {
  const note = { nodeId: 2, address: ADDRESS, holds: true, isLeaving: false, connections: [] };
  const respond = () => floating.peerHandlers().NoteHolder!.unary(note, null as never);
  await pass(1, 1);
  expect(await respond()).toMatchObject({ holderIds: [1, 2] });
  await pass(1);
  expect(await respond()).toMatchObject({ holderIds: [2] });
});
