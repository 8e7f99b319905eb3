import { expect, jest, test } from '@jest/globals';
import { MqError, silentLogger } from '@raftmq/base';
import { CallRunner } from './call-runner.js';

test('the details of a failure of the server go to the log, and not into the status', () => {
  const warn = jest.fn();
  const logger = Object.assign(Object.create(silentLogger) as typeof silentLogger, { warn });
  const runner = new CallRunner({ logger, errorStatus: undefined, hint: undefined });
  expect(runner.statusOf('/a/B', new MqError('BAD_REQUEST', 'no tag')).details).toBe('no tag');
  const { details } = runner.statusOf('/a/B', new MqError('DISK_FAILED', '/data is gone'));
  expect(details).toBe('the broker could not access its storage; try again');
  expect(warn.mock.calls).toEqual([
    [expect.objectContaining({ error: '/data is gone' }), 'request failed'],
  ]);
});
