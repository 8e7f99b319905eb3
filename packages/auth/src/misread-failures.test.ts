import { setImmediate } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import { type Clock } from '@raftmq/base';
import { requestCode, responseCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { holdMisreadFailure } from './misread-failures.js';

test.each([
  ['GO', 'SYSTEM_BUSY', true],
  ['GO', 'NO_PERMISSION', true],
  ['GO', 'SUCCESS', false],
  ['JAVA', 'SYSTEM_BUSY', false],
] as const)(
  'the response to a %s send-back with %s is held: %s',
  async (language, name, isHeld) => {
    const setTimer = jest.fn<Clock['setTimer']>(() => () => undefined);
    const request = { code: requestCode.CONSUMER_SEND_MSG_BACK, language, sizeBytes: 300 } as Frame;
    const response = { code: responseCode[name] };
    const { signal } = new AbortController();
    const held = holdMisreadFailure({ setTimer }, request, signal, Promise.resolve(response));
    expect(await Promise.race([held, setImmediate('held')])).toBe(isHeld ? 'held' : response);
    for (const [delayMs, fire] of setTimer.mock.calls) {
      expect(delayMs).toBeGreaterThan(3_000);
      fire();
    }
    expect(await held).toBe(response);
  },
);

test.each([
  ['SYSTEM_BUSY', [6_000]],
  ['SERVICE_NOT_AVAILABLE', [6_000]],
  ['QUERY_NOT_FOUND', []],
] as const)('the response %s to an offset query is held for %j ms', async (name, delaysMs) => {
  const setTimer = jest.fn<Clock['setTimer']>(() => () => undefined);
  const request = {
    code: requestCode.QUERY_CONSUMER_OFFSET,
    language: 'JAVA',
    sizeBytes: 300,
  } as Frame;
  const response = Promise.resolve({ code: responseCode[name] });
  void holdMisreadFailure({ setTimer }, request, new AbortController().signal, response);
  await setImmediate();
  expect(setTimer.mock.calls.map(([delayMs]) => delayMs)).toEqual(delaysMs);
});
