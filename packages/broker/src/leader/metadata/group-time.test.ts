// Each mistake here gives a time that is wrong by the correction. If the compiler or ESLint stops
// refusing one, its directive is unused, which fails `npm run verify`.

import { expect, test } from '@jest/globals';
import { systemClock, type Clock, type GroupMs } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type adminProto, type ProtoInput } from '@raftmq/rpc';
import { type OffsetQuery } from '../../messaging.js';
import { ServiceFixture } from '../../testing/service-fixture.js';

const STEP_MS = 3_600_000;

async function corrected() {
  const { groupTime } = (await ServiceFixture.start()).service;
  const { nowMs: groupMs } = groupTime;
  await groupTime.correct(Number(groupMs) + STEP_MS);
  const { corrections } = groupTime;
  return { corrections, groupMs, wallMs: corrections.toWallMs(groupMs) };
}

const sentToTool = (timeMs: adminProto.DeadLetter['storedMs']): number => timeMs;
const stored = (timeMs: Entry['storeTimestampMs']): number => timeMs;

test('the compiler refuses a missing or a doubled conversion', async () => {
  const { corrections, groupMs, wallMs } = await corrected();
  const laterMs: GroupMs = groupMs + 2 * STEP_MS;
  // @ts-expect-error A tool gets the time that users see.
  expect(sentToTool(groupMs)).toBe(wallMs - STEP_MS);
  // @ts-expect-error The log has group time.
  expect(stored(wallMs)).toBe(groupMs + STEP_MS);
  // @ts-expect-error It is already converted.
  expect(corrections.toWallMs(wallMs)).toBe(wallMs + STEP_MS);
  // @ts-expect-error It is already converted.
  expect(corrections.toGroupMs(laterMs)).toBe(groupMs + STEP_MS);
  // @ts-expect-error The service converts this time.
  void ({ kind: 'timestamp', timestampMs: groupMs } satisfies OffsetQuery);
  // @ts-expect-error A response may leave out a time, but keeps its type.
  void ({ storedMs: groupMs } satisfies ProtoInput<adminProto.DeadLetter>);
  // @ts-expect-error A time is a number.
  void ({ storedMs: 'now' } satisfies ProtoInput<adminProto.DeadLetter>);
  // @ts-expect-error The clock of a machine does not give group time.
  void (systemClock satisfies Clock<GroupMs>);
});

test('ESLint refuses a mixed comparison, and a computed time of the other type', async () => {
  const { groupMs, wallMs } = await corrected();
  // eslint-disable-next-line raftmq/no-mixed-times
  expect(groupMs + 1_000 < wallMs).toBe(true);
  // eslint-disable-next-line raftmq/no-mixed-times
  expect(Math.max(groupMs, wallMs)).toBe(wallMs);
  const dueMs = Math.round(wallMs + 1_000);
  // eslint-disable-next-line raftmq/no-mixed-times
  expect(stored(dueMs)).toBe(groupMs + 1_000 + STEP_MS);
});
