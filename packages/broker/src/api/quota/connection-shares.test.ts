import { expect, jest, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { Cancellation } from '@raftmq/base';
import { ConnectionShares } from './connection-shares.js';

function callerOf(userName: string | null) {
  const connection = {
    peer: '',
    localPort: 0,
    signal: new Cancellation(),
    authenticated: jest.fn(),
    pauseReads: jest.fn(),
    drain: jest.fn(),
  };
  return { ...INTERNAL_CALLER, isBroker: false, isChecked: true, userName, connection };
}

test('a connection counts until it closes, even if all its requests are denied', () => {
  const shares = new ConnectionShares(() => 32);
  const own = Array.from({ length: 30 }, () => callerOf('a'));
  for (const caller of [callerOf(null), ...own]) shares.refused(caller);
  const more = callerOf('a');
  expect(shares.admit(more)?.message).toContain('user a has 30 connections');
  expect(more.connection.drain).toHaveBeenCalled();
  expect([shares.admit(own[0]!), shares.admit(callerOf('b'))]).toEqual([null, null]);
  for (const { connection } of own) connection.signal.abort();
  expect(shares.userShares.heldBy('a')).toBe(0);
});

test('a connection beyond the share gets the result of an offset query before it closes', () => {
  const shares = new ConnectionShares(() => 0);
  const caller = { ...callerOf('a'), method: 'QUERY_CONSUMER_OFFSET' };
  expect(shares.admit(caller)).toBeNull();
  expect(caller.connection.drain).toHaveBeenCalled();
});
