/* The rules by which the benchmarks with a budget pass or fail. */
import { describe, expect, test } from '@jest/globals';
import { signedRequest } from '@raftmq/rpc';
import { bareHmac, overheadPercent } from '../bench/access-cost.js';
import { findingsOf, type Figures } from '../bench/mixed/verdict.js';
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

describe('mixed load', () => {
  const FAIR: Figures = {
    sentPerSecond: 10_000,
    remotingReadPerSecond: 10_000,
    grpcReadPerSecond: 10_000,
    archiveMs: 2_000,
    delayedMs: 100,
    transactionMs: 100,
    slowSendMs: 100,
    newClientMs: 100,
    adminMs: 100,
  };
  type Changes = Partial<Figures>;
  const turnsOf = (changes: Changes[]): Figures[] => changes.map((one) => ({ ...FAIR, ...one }));
  const failed = (base: Changes[], candidate: Changes[]): string[] =>
    findingsOf(turnsOf(base), turnsOf(candidate))
      .filter(({ holds }) => !holds)
      .map(({ party }) => party);

  test.each<[keyof Figures, number, number, string]>([
    ['sentPerSecond', 5_000, 4_999, 'saturating producers'],
    ['remotingReadPerSecond', 9_000, 8_999, 'remoting consumers'],
    ['grpcReadPerSecond', 8_000, 7_999, 'gRPC consumers'],
    ['archiveMs', 4_000, 4_001, 'archiver'],
    ['delayedMs', 200, 201, 'delayed messages'],
    ['transactionMs', 200, 201, 'transactions'],
    ['slowSendMs', 200, 201, 'slow producer'],
    ['newClientMs', 200, 201, 'new clients'],
    ['adminMs', 200, 201, 'admin call'],
  ])('%s passes at %d, and fails at %d', (key, passing, failing, party) => {
    expect(failed([{}], [{ [key]: passing }])).toEqual([]);
    expect(failed([{}], [{ [key]: failing }])).toEqual([party]);
  });

  test('a base that starves remoting consumers does not excuse the candidate', () => {
    const starved = { remotingReadPerSecond: 3_000 };
    expect(failed([starved], [starved])).toEqual(['remoting consumers']);
  });

  test('gRPC consumers need either the share of the base, or the fixed share', () => {
    expect(failed([{ grpcReadPerSecond: 5_000 }], [{ grpcReadPerSecond: 5_000 }])).toEqual([]);
    expect(failed([{ grpcReadPerSecond: 15_000 }], [{ grpcReadPerSecond: 9_000 }])).toEqual([]);
  });

  test.each<[Changes, string[]]>([
    [{ grpcReadPerSecond: 0 }, ['gRPC consumers']],
    [{ archiveMs: Infinity }, ['archiver']],
    [{ archiveMs: NaN }, ['archiver']],
    [{ newClientMs: Infinity }, ['new clients']],
    [{ sentPerSecond: 0 }, ['saturating producers', 'remoting consumers', 'gRPC consumers']],
  ])('%o fails, even if the base is no better', (nothing, parties) => {
    expect(failed([nothing], [nothing])).toEqual(parties);
  });

  test('a party that got nothing from the base passes if it gets something', () => {
    expect(failed([{ adminMs: Infinity, archiveMs: Infinity }], [{}])).toEqual([]);
  });

  test('the limit follows the worse quartile of the base, and not its worst turn', () => {
    const base = [100, 900, 100, 150, 100].map((adminMs) => ({ adminMs }));
    expect(failed(base, [{ adminMs: 300 }])).toEqual([]);
    expect(failed(base, [{ adminMs: 301 }])).toEqual(['admin call']);
  });

  test('one bad turn of three does not fail, and two do', () => {
    const bad = { remotingReadPerSecond: 0, adminMs: Infinity };
    expect(failed([{}], [{}, bad, {}])).toEqual([]);
    expect(failed([{}], [bad, {}, bad])).toEqual(['remoting consumers', 'admin call']);
  });
});
