/* The ledger and the limits of `npm run soak -- client-events`, with injected faults. */
import { describe, expect, test } from '@jest/globals';
import { type Exemption } from '../soak/client-events/exemptions.js';
import { Ledger, type Figures, type Period, type Stream } from '../soak/client-events/ledger.js';
import { CLIENTS } from '../soak/client-events/lists.js';
import { clientEventsPage } from '../soak/client-events/page.js';
import { withRun, type Run } from '../soak/client-events/results.js';
import { decide, judge } from '../soak/client-events/verdict.js';

const NORMAL: Stream = { topic: 'orders', role: 'producer', isOrdered: false, delayMs: 0 };
const ORDERED: Stream = { ...NORMAL, isOrdered: true };
const PERIOD: Period = { fromMs: 0, toMs: 100_000, pauseMsMax: 5_000 };
const END_MS = 200_000;

/** A message. Its times are those of the first attempt, the acknowledgment, and each delivery. */
interface Story {
  readonly atMs: readonly number[];
  readonly key?: number;
  readonly on?: readonly string[];
}

function ledgerOf(stream: Stream, stories: readonly Story[], consumerFromMs = 0): Ledger {
  const ledger = new Ledger();
  ledger.subscribe('group', stream.topic, 'consumer', consumerFromMs);
  const deliveries = stories.flatMap(
    ({ atMs: [begunAtMs, ackAtMs, ...rest], key = 0, on = [] }) => {
      const body = ledger.begin(stream, key, begunAtMs!);
      if (ackAtMs !== undefined) ledger.acknowledge(body, ackAtMs);
      for (const brokerGroup of on) ledger.locate(body, brokerGroup);
      return rest.map((atMs) => ({ body, atMs }));
    },
  );
  for (const { body, atMs } of deliveries.sort((a, b) => a.atMs - b.atMs))
    ledger.receive('group', body, atMs);
  return ledger;
}

const figuresOf = (stream: Stream, stories: readonly Story[], period?: Partial<Period>): Figures =>
  ledgerOf(stream, stories).figures({ ...PERIOD, ...period }, END_MS);

const CLEAN: Figures = {
  acknowledged: 2,
  lost: 0,
  reordered: 0,
  repeated: 0,
  misplaced: 0,
  failedCalls: 0,
  pausesMs: { producer: 10, consumer: 30 },
  lateMessages: {},
};

describe('the ledger', () => {
  test('a healthy run has only short pauses', () => {
    expect(figuresOf(ORDERED, [{ atMs: [0, 10, 30] }, { atMs: [100, 105, 103] }])).toEqual(CLEAN);
  });

  test('an acknowledged message that never arrives is lost, and an unacknowledged one is a pause', () => {
    expect(figuresOf(NORMAL, [{ atMs: [0, 10] }, { atMs: [100] }])).toMatchObject({
      acknowledged: 1,
      lost: 1,
      pausesMs: { producer: END_MS - 100 },
      lateMessages: { producer: 1 },
    });
  });

  test('each consumer group must get each message from its start position on', () => {
    const ledger = ledgerOf(NORMAL, [{ atMs: [0, 10, 20] }, { atMs: [100, 110, 120] }]);
    ledger.subscribe('late', NORMAL.topic, 'late consumer', 100);
    expect(ledger.figures(PERIOD, END_MS).lost).toBe(1);
    expect(ledger.unfinished(PERIOD)).toEqual(['late consumer']);
  });

  test('an overtaken message is reordered only in an ordered stream, and within its key', () => {
    const stories = (key: number) => [{ atMs: [0, 10, 500] }, { atMs: [100, 110, 120], key }];
    expect(figuresOf(ORDERED, stories(0)).reordered).toBe(1);
    expect(figuresOf(ORDERED, stories(1)).reordered).toBe(0);
    expect(figuresOf(NORMAL, stories(0)).reordered).toBe(0);
  });

  test('a second delivery is repeated, and neither reordered nor a pause', () => {
    const stories = [{ atMs: [0, 10, 30, 9_000, 9_001] }, { atMs: [100, 110, 120] }];
    expect(figuresOf(ORDERED, stories)).toEqual({ ...CLEAN, repeated: 2 });
  });

  test('a message that nobody sent, or that reaches the wrong group, is an error', () => {
    const ledger = ledgerOf(NORMAL, []);
    expect(() => ledger.receive('group', 'orders:7', 0)).toThrow('never sent');
    expect(() => ledger.receive('other', ledger.begin(NORMAL, 0, 0), 0)).toThrow('subscribe');
  });

  test.each<[string, number[], number, number]>([
    ['a late delivery', [0, 10, 8_000], 10, 8_000],
    ['a slow send and a slow delivery add up', [0, 4_000, 8_000], 4_000, 8_000],
    ['a send above the limit is not held against the consumer', [0, 7_000, 8_000], 7_000, 1_000],
    ['a delivery after the end of the period', [99_000, 99_010, 130_000], 10, 31_000],
  ])('pauses: %s', (_, atMs, producer, consumer) => {
    expect(figuresOf(NORMAL, [{ atMs }]).pausesMs).toEqual({ producer, consumer });
  });

  test('the delay of a message is no pause, and the message is not awaited before it is due', () => {
    const delayed = { ...NORMAL, delayMs: 5_000 };
    expect(figuresOf(delayed, [{ atMs: [0, 10, 5_400] }]).pausesMs['consumer']).toBe(400);
    const ledger = ledgerOf(delayed, [{ atMs: [0, 10] }]);
    expect(ledger.unfinished({ fromMs: 0, toMs: 4_000 })).toEqual([]);
    expect(ledger.unfinished({ fromMs: 0, toMs: 6_000 })).toEqual(['consumer']);
  });

  test('an old message that is missing is not awaited, but an old send is', () => {
    const ledger = ledgerOf(NORMAL, [{ atMs: [0, 10] }, { atMs: [100] }]);
    expect(ledger.unfinished({ fromMs: 1_000, toMs: 2_000 })).toEqual(['producer']);
  });

  test('a period has its own messages and failures, and a producer that is still stuck', () => {
    const ledger = ledgerOf(NORMAL, [{ atMs: [0, 10] }, { atMs: [500, 9_000, 9_010] }]);
    for (const atMs of [999, 1_000]) ledger.fail(atMs);
    expect(ledger.figures({ ...PERIOD, fromMs: 1_000 }, END_MS)).toEqual({
      ...CLEAN,
      acknowledged: 0,
      failedCalls: 1,
      pausesMs: { producer: 8_000 },
      lateMessages: { producer: 1 },
    });
  });

  test.each<[string, [number, number, string?][], number, number]>([
    ['a restart', [[500, 3_000]], 1_500, 5_500],
    [
      'a restart and the overlapping sleep of the consumer',
      [
        [2_000, 6_000, 'group'],
        [500, 3_000],
      ],
      1_500,
      2_500,
    ],
    ['the sleep of another consumer', [[0, 8_000, 'other']], 4_000, 8_000],
    ['a restart at another time', [[9_000, 12_000]], 4_000, 8_000],
  ])(
    'only the time in which the application is idle is no pause: %s',
    (_, spans, producer, consumer) => {
      const ledger = ledgerOf(NORMAL, [{ atMs: [0, 4_000, 8_000] }]);
      for (const [fromMs, toMs, group] of spans) ledger.idle({ fromMs, toMs }, group);
      expect(ledger.figures(PERIOD, END_MS).pausesMs).toEqual({ producer, consumer });
    },
  );

  describe('while a broker group is down', () => {
    const down = { brokerGroup: 'b', fromMs: 1_000, toMs: 50_000 };

    test.each<[string[], number]>([
      [['b'], 3_000],
      [['a'], 52_000],
      [['a', 'b'], 52_000],
      [[], 52_000],
    ])('a message that is stored on %j has waited for %d ms', (on, ms) => {
      const { pausesMs } = figuresOf(NORMAL, [{ atMs: [0, 10, 52_000], on }], { down });
      expect(pausesMs['consumer']).toBe(ms);
    });

    test.each<[Stream, string, string, number]>([
      [ORDERED, 'b', 'b', 1_000],
      [ORDERED, 'b', 'a', 1_000],
      [ORDERED, 'a', 'a', 49_000],
      [NORMAL, 'b', 'b', 49_000],
    ])('only an ordered send to it may wait (%#)', (stream, before, after, ms) => {
      const stories = [
        { atMs: [0, 10, 20], on: [before] },
        { atMs: [2_000, 51_000, 51_010], on: [after] },
      ];
      expect(figuresOf(stream, stories, { down }).pausesMs['producer']).toBe(ms);
    });
  });

  test('only an unordered message on the drained broker group, during the drain, is misplaced', () => {
    const drained = { brokerGroup: 'b', fromMs: 1_000, toMs: 2_000 };
    const stories = [999, 1_000, 2_000].flatMap((ms) =>
      ['a', 'b'].map((name) => ({ atMs: [ms, ms, ms], on: [name] })),
    );
    expect(figuresOf(NORMAL, stories, { drained }).misplaced).toBe(1);
    expect(figuresOf(ORDERED, stories, { drained }).misplaced).toBe(0);
  });
});

describe('the limits', () => {
  const FAULT = { name: 'kill', kind: 'fault' } as const;
  const OPERATION = { name: 'join', kind: 'operation' } as const;

  test.each<[Partial<Figures>, string[], string[]]>([
    [{ repeated: 9, failedCalls: 9, pausesMs: { producer: 3_000 } }, [], []],
    [{ pausesMs: { producer: 3_001, consumer: 5_000 } }, [], ['producer 3.1 s', 'consumer 5.0 s']],
    [{ pausesMs: { consumer: 5_001 } }, ['consumer 5.1 s'], ['consumer 5.1 s']],
    [{ lost: 1 }, ['1 lost'], ['1 lost']],
    [{ reordered: 1 }, ['1 reordered'], ['1 reordered']],
    [{ acknowledged: 0 }, ['no send succeeded'], ['no send succeeded']],
  ])('%j misses %j in a fault, and %j in an operation', (changes, inFault, inOperation) => {
    expect(judge({}, FAULT, { ...CLEAN, ...changes }).misses).toEqual(inFault);
    expect(judge({}, OPERATION, { ...CLEAN, ...changes }).misses).toEqual(inOperation);
  });

  test('a message on a drained broker group misses a limit', () => {
    expect(judge({}, OPERATION, { ...CLEAN, misplaced: 1 }).misses).toHaveLength(1);
  });

  test('only a producer that selects queues may be reordered, and only when the queues change', () => {
    const figures = { ...CLEAN, reordered: 1 };
    const scaling = { ...OPERATION, changesQueues: true } as const;
    expect(judge({ selectsQueues: true }, scaling, figures).misses).toEqual([]);
    expect(judge({ selectsQueues: true }, OPERATION, figures).misses).toHaveLength(1);
    expect(judge({}, scaling, figures).misses).toHaveLength(1);
  });

  test('an exemption covers only the pauses of its events and roles, up to its own limit', () => {
    const exemption: Exemption = {
      events: ['kill'],
      roles: /consumer/,
      pauseMsMax: 35_000,
      messagesMax: 1,
      reason: '',
      remedy: '',
    };
    const client = { exemptions: [exemption] };
    const long = { ...CLEAN, pausesMs: { consumer: 35_000 } };
    expect(judge(client, FAULT, long)).toEqual({
      misses: [],
      violations: [],
      exemptions: [exemption],
    });
    expect(judge(client, FAULT, CLEAN).exemptions).toEqual([]);
    expect(judge(client, OPERATION, long).misses).toHaveLength(1);
    for (const changes of [
      { pausesMs: { producer: 6_000 } },
      { pausesMs: { consumer: 35_001 } },
      { lateMessages: { consumer: 2 } },
      { lost: 1 },
    ])
      expect(judge(client, FAULT, { ...long, ...changes }).misses).toHaveLength(1);
  });
});

const SLOW: Figures = { ...CLEAN, pausesMs: { producer: 8_000 } };
const LOSSY: Figures = { ...SLOW, lost: 1 };

describe('the repetitions', () => {
  test.each<[string, Figures[], Figures[], string, string | undefined]>([
    ['no miss', [CLEAN, CLEAN], [], '', undefined],
    ['one more miss', [SLOW, CLEAN], [CLEAN, SLOW, CLEAN], 'aaa', undefined],
    [
      'two more misses',
      [CLEAN, SLOW],
      [SLOW, CLEAN, SLOW],
      'bbb',
      'b paused too long in 2 of 3 repetitions',
    ],
    [
      'misses of different clients',
      [SLOW, SLOW],
      [CLEAN, CLEAN, SLOW, SLOW, CLEAN, CLEAN],
      'aaabbb',
      undefined,
    ],
    ['a loss beside a pause', [SLOW, LOSSY], [], '', 'b: 1 lost'],
    ['a reordering', [{ ...CLEAN, reordered: 1 }, CLEAN], [], '', 'a: 1 reordered'],
    [
      'a misplaced message',
      [{ ...CLEAN, misplaced: 1 }, CLEAN],
      [],
      '',
      'a: 1 stored on the drained broker group',
    ],
    ['a loss in a repetition', [SLOW, CLEAN], [CLEAN, LOSSY], 'aa', 'a: 1 lost'],
  ])('%s', (_, [a, b], repetitions, repeatedClients, failure) => {
    let repeated = '';
    const repeat = ({ name }: { name: string }): Figures =>
      repetitions[(repeated += name).length - 1]!;
    const clients = [{ name: 'a' }, { name: 'b' }];
    expect(decide({ name: 'kill', kind: 'fault' }, clients, { a: a!, b: b! }, repeat)).toBe(
      failure,
    );
    expect(repeated).toBe(repeatedClients);
  });
});

describe('the page', () => {
  const ALL_CLEAN = Object.fromEntries(CLIENTS.map(({ name }) => [name, CLEAN]));
  const origin = { date: '2027-01-01', conditions: 'two cores', load: 1 };
  const run = (figures: Run['figures'], changes?: Partial<Run>): Run => ({
    event: 'drain',
    repetition: 0,
    origin,
    figures,
    ...changes,
  });
  const pageOf = (...runs: Run[]): string =>
    clientEventsPage(runs.reduce(withRun, { rows: {}, misses: [] }));
  const MISSED = [
    run({ ...ALL_CLEAN, 'go-sdk': SLOW }),
    ...[CLEAN, SLOW, CLEAN].map((one, i) => run({ 'go-sdk': one }, { repetition: i + 1 })),
  ];
  const MISS = '| Drain and resume | Go SDK | producer 8.0 s | 0.1 s; **producer 8.0 s**; 0.1 s |';

  test('a repetition does not replace the cell that missed', () => {
    expect(pageOf(...MISSED)).toContain(MISS);
    expect(pageOf(...MISSED)).toContain('| 0.1 s | **8.0 s** | 0.1 s |');
  });

  test('a later run replaces the row, and keeps the miss', () => {
    expect(pageOf(...MISSED, run(ALL_CLEAN))).toContain(MISS);
    expect(pageOf(...MISSED, run(ALL_CLEAN))).not.toContain('**8.0 s**');
  });

  test.each([
    ['one client', run({ 'go-sdk': SLOW })],
    [
      'a witness',
      run({ ...ALL_CLEAN, 'go-sdk': SLOW }, { origin: { ...origin, hasWitnesses: true } }),
    ],
  ])('a run with %s adds its miss, and keeps the row', (_, other) => {
    const page = pageOf(run(ALL_CLEAN), other);
    expect(page).toContain('| Drain and resume | Go SDK | producer 8.0 s | not repeated |');
    expect(page).not.toContain('**8.0 s**');
  });
});
