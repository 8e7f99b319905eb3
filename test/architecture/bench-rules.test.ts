/* The rules by which the benchmarks with a budget pass or fail. */
import { describe, expect, test } from '@jest/globals';
import { signedRequest } from '@raftmq/rpc';
import { bareHmac, overheadPercent } from '../bench/access-cost.js';
import { sendRequestOf } from '../bench/remoting-send.js';
import { decide, outcomeOf, type Outcome, type Result } from '../bench/stalls/tries.js';

describe('stalls', () => {
  const OK: Result = { turnsMs: [100, 20], waitsMs: [500], elections: 0, failure: null };

  test.each<[Partial<Result>, Outcome]>([
    [{}, 'ok'],
    [{ turnsMs: [20, 101] }, 'long turn'],
    [{ turnsMs: [101], failure: 'refused' }, 'error'],
    [{ elections: 1 }, 'error'],
    [{ turnsMs: [] }, 'error'],
    [{ turnsMs: [20, NaN] }, 'error'],
  ])('a try with %j is: %s', (changes, outcome) => {
    expect(outcomeOf([{ ...OK, ...changes }])).toBe(outcome);
  });

  test('an election that the request asks for is no error', () => {
    expect(outcomeOf([{ ...OK, elections: 1 }], 1)).toBe('ok');
  });

  test('a later round on the same cluster does not make up for a long turn', () => {
    expect(outcomeOf([{ ...OK, turnsMs: [101] }, OK])).toBe('long turn');
  });

  test.each<[Outcome[], string]>([
    [[], 'try'],
    [['ok'], 'pass'],
    [['error'], 'fail'],
    [['long turn'], 'try'],
    [['long turn', 'ok'], 'pass'],
    [['long turn', 'error'], 'fail'],
    [['long turn', 'long turn'], 'try'],
    [['long turn', 'long turn', 'ok'], 'pass'],
    [['long turn', 'long turn', 'long turn'], 'fail'],
  ])('after the tries %j: %s', (tries, decision) => {
    expect(decide(tries)).toBe(decision);
  });
});

describe('access control', () => {
  test.each([1, 8])('an HMAC of %d µs does not change the result', (hmacUs) => {
    expect(overheadPercent([{ openUs: 40, securedUs: 42 + hmacUs, hmacUs }])).toBeCloseTo(5);
  });

  test('neither a slow round nor one slow turn changes the result', () => {
    const rounds = [
      { openUs: 40, securedUs: 54, hmacUs: 4 },
      { openUs: 80, securedUs: 108, hmacUs: 8 },
      { openUs: 40, securedUs: 54, hmacUs: 30 },
    ];
    expect(overheadPercent(rounds)).toBeCloseTo(25);
  });

  test('the bare HMAC covers the bytes that a client signs', () => {
    const credentials = { accessKey: 'app', secretKey: 'dummy-password' };
    const unsigned = sendRequestOf({ topic: 'orders', sequence: 7, body: Buffer.from('body') });
    const request = signedRequest(unsigned, credentials);
    const sign = bareHmac(credentials.secretKey, request);
    expect([sign(), sign()]).toEqual(Array(2).fill(request.fields!['Signature']));
  });
});
