import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Connection } from './connection.js';
import { frameKind, newFrame, sealFrame } from './frame.js';

test('a backlog of slow frames is handled over several turns', async () => {
  let frames = 0;
  const socket = new PassThrough();
  const clock = { monotonicMs: () => 5 * frames, setTimer: () => () => undefined };
  const connection = new Connection(socket as never, { clock, keepaliveMs: 1_000 });
  connection.listen({ frame: () => void frames++, closed: () => undefined });
  for (let i = 0; i < 6; i++) socket.write(sealFrame(newFrame(frameKind.hello, 0, 0)));
  const counts = new Set<number>();
  for (let turn = 0; turn < 6; turn++) counts.add(await nextTurn().then(() => frames));
  expect([...counts].slice(-2)).toEqual([4, 6]);
});
