import { beforeEach, describe, expect, test } from '@jest/globals';
import { MqError, schedulerOf } from '@raftmq/base';
import { QueueRow } from '../../state/tables/table-rows.js';
import { ManualClock } from '../../testing/single-node.js';
import { responseMs } from '../common/delivery-cost.js';
import { PollRegistry, PULL_KEY, type Poll, type PollPlace } from './poll-registry.js';

let clock: ManualClock;
let polls: PollRegistry;
/** Messages that a poll would find, and what happened, in order. */
let messages = 0;
let events: string[] = [];
let attempts = 0;

class TestPoll implements Poll {
  place: PollPlace | null = null;
  readonly name: string;
  readonly topic: string;
  readonly group: string;
  clientId: string | null = null;
  readonly queueId: number | null;
  readonly filterKey: string;
  recheckAtMs = Infinity;
  settled = false;

  constructor(
    name: string,
    topic = 't',
    group = 'g',
    queueId: number | null = null,
    filterKey = '',
  ) {
    this.name = name;
    this.topic = topic;
    this.group = group;
    this.queueId = queueId;
    this.filterKey = filterKey;
  }

  attempt(): number | null {
    attempts++;
    if (messages === 0) return this.recheckAtMs;
    messages--;
    schedulerOf(clock).reserve('deliveries', responseMs(0));
    events.push(`${this.name} served`);
    return null;
  }

  timedOut(): void {
    events.push(`${this.name} timed out`);
  }

  failed(error: MqError): void {
    events.push(`${this.name} ${error.code}`);
  }
}

function park(poll: TestPoll, forMs = 1_000, recheckAtMs = Infinity): TestPoll {
  polls.park(poll, clock.monotonicMs() + forMs, recheckAtMs);
  return poll;
}

beforeEach(() => {
  clock = new ManualClock();
  polls = new PollRegistry(clock, { maxPollersPerQueue: 3, maxPollers: 5 });
  messages = 0;
  attempts = 0;
  events = [];
});

describe('the poll registry', () => {
  test('serves polls in arrival order, and stops at the first that finds nothing', () => {
    park(new TestPoll('a'));
    park(new TestPoll('b'));
    park(new TestPoll('c'));
    messages = 1;
    polls.wake('t', null);
    expect(events).toEqual(['a served']);
    expect(attempts).toBe(2);
    expect(polls.size).toBe(2);
  });

  test('polls that find nothing do not block polls with another filter', () => {
    const filtered = park(new TestPoll('picky', 't', 'g', null, 'tagA'));
    filtered.attempt = () => Infinity;
    park(new TestPoll('any'));
    messages = 1;
    polls.wake('t', 'g');
    expect(events).toEqual(['any served']);
  });

  test('wakes only the group and topic that have new messages', () => {
    park(new TestPoll('here'));
    park(new TestPoll('other group', 't', 'h'));
    park(new TestPoll('other topic', 'u'));
    messages = 3;
    polls.wake('t', 'h');
    polls.wake('nowhere', null);
    expect(events).toEqual(['other group served']);
  });

  test('consumers of lite topics are woken and counted individually', () => {
    const lite = (clientId: string): TestPoll => {
      const poll = new TestPoll(clientId);
      poll.clientId = clientId;
      return park(poll);
    };
    ['a', 'b', 'c', 'd'].forEach(lite);
    messages = 4;
    polls.wake('t', null);
    polls.wake('t', 'g');
    polls.wakeClient({ topic: 't', group: 'other', clientId: 'c' });
    expect(events).toEqual([]);
    polls.wakeClient({ topic: 't', group: 'g', clientId: 'c' });
    expect(events).toEqual(['c served']);
    polls.wakeGroup('g');
    expect(polls.size).toBe(0);
  });

  test('times out at the deadline, never before it, and at most 10 ms later', async () => {
    park(new TestPoll('late'), 1_005);
    park(new TestPoll('soon'), 1_000);
    await clock.advance(999);
    expect(events).toEqual([]);
    await clock.advance(1);
    expect(events).toEqual(['soon timed out']);
    // Not long after another one: both together cost one timer less.
    await clock.advance(5);
    expect(events).toEqual(['soon timed out']);
    await clock.advance(5);
    expect(events).toEqual(['soon timed out', 'late timed out']);
    expect(polls.size).toBe(0);
  });

  test('retries waiting polls at the earliest time that a message becomes visible', async () => {
    park(new TestPoll('a'), 60_000, clock.wallMs() + 5_000);
    park(new TestPoll('b'), 60_000, clock.wallMs() + 2_000);
    messages = 1;
    await clock.advance(1_999);
    expect(events).toEqual([]);
    await clock.advance(10);
    expect(events).toEqual(['a served']);
    // The second poll's attempt said that there is nothing to look for.
    messages = 1;
    await clock.advance(10_000);
    expect(events).toEqual(['a served']);
  });

  test('a wake-up reschedules the next check from the result of the attempt', async () => {
    const poll = park(new TestPoll('a'), 60_000);
    poll.recheckAtMs = clock.wallMs() + 3_000;
    polls.wake('t', 'g');
    messages = 1;
    await clock.advance(2_999);
    expect(events).toEqual([]);
    await clock.advance(10);
    expect(events).toEqual(['a served']);
  });

  test('refuses polls beyond the queue and broker limits, until a poll ends', () => {
    const first = park(new TestPoll('1'));
    park(new TestPoll('2'));
    park(new TestPoll('3'));
    expect(() => park(new TestPoll('4'))).toThrow('polling full');
    park(new TestPoll('5', 't', 'g', 0));
    park(new TestPoll('6', 't', 'h'));
    expect(() => park(new TestPoll('7', 'u'))).toThrow('polling full');
    polls.remove(first);
    polls.remove(first);
    park(new TestPoll('8'));
    expect(polls.size).toBe(5);
  });

  test('fails the polls of one topic, or all, and leaves no timer behind', async () => {
    park(new TestPoll('a'));
    park(new TestPoll('b', 'u'));
    polls.failAll(new MqError('TOPIC_NOT_FOUND'), 't');
    polls.failAll(new MqError('HA_NOT_AVAILABLE'));
    await clock.advance(5_000);
    expect(events).toEqual(['a TOPIC_NOT_FOUND', 'b HA_NOT_AVAILABLE']);
  });
});

describe('many polls', () => {
  const names = Array.from({ length: 500 }, (_, i) => `p${i}`);

  beforeEach(() => {
    polls = new PollRegistry(clock, { maxPollersPerQueue: 1_000, maxPollers: 1_000 });
  });

  test('are served over several turns, in order, and do not delay another topic', async () => {
    for (const name of names) park(new TestPoll(name));
    park(new TestPoll('other', 'u'));
    messages = Infinity;
    polls.wake('t', null);
    polls.wake('u', null);
    expect(events.length).toBeLessThan(100);
    const firstCount = events.length;
    await clock.advance(100);
    // The topics take turns, one slice each.
    expect(events.indexOf('other served')).toBe(2 * firstCount);
    events.splice(2 * firstCount, 1);
    expect(events).toEqual(names.map((name) => `${name} served`));
  });

  test('with slow attempts share the time of one turn, and each is attempted', async () => {
    const monotonicMs = clock.monotonicMs.bind(clock);
    clock.monotonicMs = () => monotonicMs() + attempts;
    for (const name of names) park(new TestPoll(name, 't', name), 60_000);
    for (const name of names) polls.wake('t', name);
    expect(attempts).toBeLessThan(10);
    await clock.advance(1_000);
    expect(attempts).toBe(names.length);
  });

  test.each([
    ['endPulls', () => polls.endPulls('t', 'g')],
    ['timeOutGroup', () => polls.timeOutGroup('g')],
  ])('time out over several turns after %s, unless they have ended', async (_, end) => {
    const all = names.map((name) => park(new TestPoll(name, 't', 'g', 0, PULL_KEY)));
    end();
    expect(polls.size).toBe(0);
    all.at(-1)!.settled = true;
    await clock.advance(100);
    expect(events).toEqual(names.slice(0, -1).map((name) => `${name} timed out`));
  });

  test('leave the registry at once when they fail, and get their errors over several turns', async () => {
    for (const name of names) park(new TestPoll(name));
    polls.failAll(new MqError('HA_NOT_AVAILABLE'));
    expect(polls.size).toBe(0);
    expect(events.length).toBeLessThan(names.length);
    await clock.advance(100);
    expect(events).toEqual(names.map((name) => `${name} HA_NOT_AVAILABLE`));
  });
});

test('applied entries retry only the pulls that they can serve', async () => {
  polls = new PollRegistry(clock, { maxPollersPerQueue: 8, maxPollers: 8 });
  const pull = (group: string, queueId: number): TestPoll =>
    new TestPoll(`${group}${queueId}`, 't', group, queueId, `${PULL_KEY}${queueId}`);
  for (const queueId of [0, 1, 2]) for (const group of 'gh') park(pull(group, queueId));
  // An ordered pull also waits for commits in other queues.
  park(pull('g', 3), 1_000, clock.wallMs() + 500);
  park(new TestPoll('receive'));
  const served = async (arrivals: number[], groups: string[]): Promise<string[]> => {
    [messages, events] = [Infinity, []];
    polls.applied({
      arrivals: arrivals.map((queueId) => new QueueRow('t', queueId)),
      touched: groups.map((group) => ({ topic: 't', group, touched: false })),
      topicsDeleted: [],
      groupsDeleted: [],
      groupsChanged: [],
      timers: null,
      halves: [],
    });
    await Promise.resolve();
    return events;
  };
  expect(await served([], ['g'])).toEqual(['g3 served', 'receive served']);
  park(new TestPoll('receive'));
  expect(await served([1], [])).toEqual(['g1 served', 'receive served', 'h1 served']);
  expect(await served([0, 2], [])).toEqual(['g0 served', 'g2 served', 'h0 served', 'h2 served']);
});
