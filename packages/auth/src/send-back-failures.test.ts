import { setImmediate } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import { type Clock } from '@raftmq/base';
import { requestCode, responseCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { holdFailedSendBack } from './send-back-failures.js';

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
    const held = holdFailedSendBack({ setTimer }, request, signal, Promise.resolve(response));
    expect(await Promise.race([held, setImmediate('held')])).toBe(isHeld ? 'held' : response);
    for (const [delayMs, fire] of setTimer.mock.calls) {
      expect(delayMs).toBeGreaterThan(3_000);
      fire();
    }
    expect(await held).toBe(response);
  },
);
