import { beforeEach, expect, test } from '@jest/globals';
import { METADATA } from '@raftmq/broker-store/schema';
import { type MoveProgress } from '@raftmq/protocol';
import { Leader } from '../../testing/lite-fixture.js';
import { PLACEMENT_RECORD_KINDS } from '../placement/placement.js';
import { INTERRUPTED_AFTER_MS } from './group-reassignment.js';

/** More than move at a time. */
const TOPICS = 70;

let a: Leader;
let b: Leader;

async function start(name: string): Promise<Leader> {
  const leader = new Leader();
  await leader.start();
  await leader.service.cluster.open(name, true);
  await leader.service.cluster.put(`broker/${name}`, METADATA.encode('broker', []));
  return leader;
}

/** Lets the two broker groups exchange their metadata. */
async function exchange(): Promise<void> {
  for (const from of [a, b, a, b]) {
    await from.clock.advance(500);
    const { table } = from.service.cluster;
    const kinds = [...PLACEMENT_RECORD_KINDS, 'broker-goal'] as const;
    const records = kinds.flatMap((kind) => [...table.records(kind)]);
    await (from === a ? b : a).service.cluster.merge(records, 0);
  }
}

const createTopic = (name: string): Promise<void> =>
  a.service.metadata.putTopic({ name, type: 'FIFO', queues: 1, permission: 6 });

const findings = (): string[] =>
  [a, b].flatMap(({ service }) =>
    service.moves.findings().map(({ code, parameters }) => `${parameters['brokerGroup']} ${code}`),
  );

async function findingsAfterPause(): Promise<string[]> {
  for (const { clock } of [a, b]) await clock.advance(INTERRUPTED_AFTER_MS);
  return findings();
}

/** Interrupts a command after each of its steps. @returns the number of interruptions */
async function interruptEachStep(
  step: () => Promise<MoveProgress>,
  goal: string,
  expected: string,
): Promise<number> {
  for (let count = 0; ; count++) {
    const running = step();
    expect(findings()).toEqual([]);
    const { brokerGroupState, topicsMoving } = await running;
    await exchange();
    expect(findings()).toEqual([]);
    const isDone = brokerGroupState === goal && topicsMoving === 0;
    expect(await findingsAfterPause()).toEqual(isDone ? [] : [expected]);
    if (isDone) return count;
  }
}

const join = (): Promise<number> =>
  interruptEachStep(() => b.service.moves.join(), 'active', 'broker-b join-unfinished');
const decommission = (): Promise<number> =>
  interruptEachStep(
    () => b.service.moves.decommission([], []),
    'left',
    'broker-b decommission-unfinished',
  );

beforeEach(async () => {
  a = await start('broker-a');
  b = await start('broker-b');
  for (let n = 0; n < TOPICS; n++) await createTopic(`t${n}`);
  await exchange();
});

test('a join, a decommission and a return are reported after every step but the last', async () => {
  expect(await join()).toBeGreaterThanOrEqual(3);
  expect(await decommission()).toBeGreaterThanOrEqual(2);
  expect(await join()).toBeGreaterThanOrEqual(2);
});

test('a broker group that never joined is not reported, even if it owns a later topic', async () => {
  expect(await findingsAfterPause()).toEqual([]);
  await createTopic('later');
  await exchange();
  expect(b.service.metadata.owners('later')).toContain('broker-b');
  expect(await findingsAfterPause()).toEqual([]);
});

test('a join that has nothing to do writes nothing', async () => {
  await join();
  const { appliedIndex } = b.state;
  await b.service.moves.join();
  expect(b.state.appliedIndex).toBe(appliedIndex);
});

test('a new leader gives the command time to find it, and then reports the join', async () => {
  await b.service.moves.join();
  await b.clock.advance(INTERRUPTED_AFTER_MS);
  await b.failOver();
  expect(findings()).toEqual([]);
  expect(await findingsAfterPause()).toEqual(['broker-b join-unfinished']);
});

test('a join cancels an interrupted decommission', async () => {
  await join();
  await b.service.moves.decommission([], []);
  await exchange();
  expect(await findingsAfterPause()).toEqual(['broker-b decommission-unfinished']);
  expect(await join()).toBeGreaterThan(0);
});

test('a decommission that an earlier build began is reported', async () => {
  const state = METADATA.encode('broker-state', 'decommissioning');
  await b.service.cluster.put(METADATA.key('broker-state', 'broker-b'), state);
  expect(await findingsAfterPause()).toEqual(['broker-b decommission-unfinished']);
});
