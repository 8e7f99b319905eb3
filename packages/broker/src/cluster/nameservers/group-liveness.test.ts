import { beforeEach, expect, test } from '@jest/globals';
import { ManualClock } from '../../testing/single-node.js';
import { type PortState } from '../peers/probe-port.js';
import { GroupLiveness } from './group-liveness.js';

let clock: ManualClock;
let liveness: GroupLiveness;
let other: { responds: boolean; ports: PortState[]; calls: number };

beforeEach(() => {
  clock = new ManualClock();
  other = { responds: true, ports: ['open', 'open'], calls: 0 };
  liveness = new GroupLiveness({
    ownGroup: 'broker-a',
    directory: {
      leaderAddress: () => 'host:0',
      peersOf: () => other.ports.map((_, nodeId) => ({ nodeId, host: 'host', port: nodeId })),
      suspect: () => undefined,
    },
    channel: () => ({
      async unary(_, request) {
        other.calls++;
        if (!other.responds) throw new Error('no response');
        return request;
      },
    }),
    probePort: async ({ port }) => other.ports[port]!,
    clock,
  });
});

/** Asks every 100 ms, as a stream of sends does. */
async function isDownAfter(ms: number): Promise<boolean> {
  for (let passedMs = 0; passedMs < ms; passedMs += 100) {
    liveness.isDown('broker-b');
    await clock.advance(100);
  }
  return liveness.isDown('broker-b');
}

test('a healthy broker group is checked twice per second', async () => {
  expect(await isDownAfter(1_900)).toBe(false);
  expect(other.calls).toBe(4);
});

test('a broker group without an open port is down at once, until it returns', async () => {
  other = { ...other, responds: false, ports: ['closed', 'unreachable'] };
  expect(await liveness.isReachable('broker-b')).toBe(false);
  expect(liveness.isDown('broker-b')).toBe(true);
  other.responds = true;
  expect(await isDownAfter(600)).toBe(false);
});

test('an election does not make a broker group down, and a lasting lack of a leader does', async () => {
  other = { ...other, responds: false, ports: ['closed', 'open'] };
  expect(await isDownAfter(2_500)).toBe(false);
  expect(await isDownAfter(1_500)).toBe(true);
  expect(await liveness.isReachable('broker-b')).toBe(true);
});
