import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { requestCode } from '@raftmq/protocol';
import { ManualClock } from '../../testing/single-node.js';
import { ClientDrain } from './client-drain.js';

const USUAL = {
  voters: [0, 1, 2],
  connected: [1, 2],
  stopping: [] as number[],
  responds: true,
  isLeader: true,
  canTransfer: true,
  isInRoutes: true,
  isStopped: false,
  isClosed: false,
  code: requestCode.SEND_MESSAGE_V2 as number,
  idleMs: 0,
};
type Change = Partial<typeof USUAL>;

/** Drains replica 0 after one request, and applies `later` after 10 s. */
async function stepsOf(given: Change, later: Change = {}): Promise<string> {
  const state = { ...USUAL, ...given };
  const clock = new ManualClock();
  const connection = new AbortController();
  const steps: string[] = [];
  const drain = new ClientDrain({
    status: () => ({
      id: 0,
      members: state.voters.map((id) => ({ id, voter: true, address: '' })),
      peersConnected: state.connected,
      witness: null,
    }),
    isLeader: () => state.isLeader,
    statusOf: async (id) =>
      state.responds ? { stopState: state.stopping.includes(id) ? 'stopping' : 'running' } : null,
    isInRoutes: () => state.isInRoutes,
    async transferLeadership(target) {
      steps.push(`to ${target ?? 'any'}`);
      state.isLeader = !state.canTransfer;
    },
    leaveRoutes: () => void steps.push('leave'),
    isStopped: () => state.isStopped,
    clock,
    logger: silentLogger,
  });
  if (state.isClosed) connection.abort();
  drain.noteRequest(state.code, connection.signal);
  await clock.advance(state.idleMs);
  const startMs = clock.monotonicMs();
  void drain
    .run(35_000)
    .then(() => steps.push(`${Math.floor((clock.monotonicMs() - startMs) / 1000)} s`));
  for (let i = 0; i < 160; i++) {
    if (i === 40 && Object.assign(state, later).isClosed) connection.abort();
    await new Promise(setImmediate);
    await clock.advance(250);
  }
  return steps.join(', ');
}

test.each<[string, string, Change]>([
  ['a leader', 'to any, leave, 35 s', {}],
  ['an idle producer', 'to any, leave, 35 s', { code: requestCode.HEART_BEAT, idleMs: 90_000 }],
  ['slow replicas', 'to any, leave, 35 s', { responds: false }],
  ['another stopping replica', 'to 2, leave, 35 s', { stopping: [1] }],
  ['failing transfers', 'to any, leave, to any, to any, 35 s', { canTransfer: false }],
  ['a follower in use', 'leave, 35 s', { isLeader: false }],
  ['a slave in use', 'leave, 35 s', { isLeader: false, voters: [1] }],
  ['a follower that is no longer used', '0 s', { isLeader: false, idleMs: 60_000 }],
  ['a follower with only heartbeats', '0 s', { isLeader: false, code: requestCode.HEART_BEAT }],
  ['no client', '0 s', { isClosed: true }],
  ['no route', '0 s', { isInRoutes: false }],
  ['a single broker or a master', '0 s', { voters: [0] }],
  ['no majority afterward', '0 s', { connected: [1] }],
  ['a whole broker group', '0 s', { stopping: [1, 2] }],
])('%s: %s', async (_, expected, given) => {
  expect(await stepsOf(given)).toBe(expected);
});

test.each<Change>([
  { isClosed: true },
  { stopping: [1, 2] },
  { connected: [2] },
  { isStopped: true },
])('the wait ends at %j', async (later) => {
  expect(await stepsOf({}, later)).toBe('to any, leave, 10 s');
});

test('a replica that is elected during its drain transfers the leadership again', async () => {
  expect(await stepsOf({}, { isLeader: true })).toBe('to any, leave, to any, 35 s');
});
