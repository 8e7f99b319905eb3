import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { EventEmitter } from 'node:events';
import { stopSignal } from './stop-signal.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('the first signal requests a shutdown, an immediate repeat is ignored, and a later one exits', async () => {
  const exit = jest.fn();
  const program = Object.assign(new EventEmitter(), { exit });
  const stopRequested = stopSignal(program as unknown as NodeJS.Process);
  program.emit('SIGHUP');
  expect(await stopRequested).toBe('SIGHUP');
  program.emit('SIGINT');
  jest.advanceTimersByTime(400);
  program.emit('SIGHUP');
  expect(exit).not.toHaveBeenCalled();
  jest.advanceTimersByTime(200);
  program.emit('SIGINT');
  expect(exit).toHaveBeenCalledWith(1);
});

test('a request of the parent process never counts as a second signal', async () => {
  const exit = jest.fn();
  const program = Object.assign(new EventEmitter(), { exit });
  const stopRequested = stopSignal(program as unknown as NodeJS.Process);
  program.emit('SIGINT');
  jest.advanceTimersByTime(1_000);
  program.emit('raftmq:stop');
  expect(await stopRequested).toBe('SIGINT');
  expect(exit).not.toHaveBeenCalled();
});
