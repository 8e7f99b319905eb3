import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { type AdminClient, type Identity } from '@raftmq/client';
import { type Caller } from './caller.js';
import { History, MAX_POINTS, MAX_SERIES } from './history.js';
import { ListBudget } from './list-budget.js';
import { SAMPLE_INTERVAL_MS, Sampler } from './sampler.js';
import { SharedLists } from './shared-lists.js';

/** A cluster as one user sees it. Every call for its totals returns a higher lag. */
function fakeAdmin() {
  const state = {
    statsCalls: 0,
    missing: [] as object[],
    past: [] as object[],
    topics: [] as string[],
    error: null as MqError | null,
  };
  const rates = { inRate: 2, outRate: 1 };
  const admin = {
    cluster: {
      history: async () => ({ samples: state.past }),
      stats: async () => {
        state.statsCalls++;
        if (state.error !== null) throw state.error;
        return { ...rates, lag: state.statsCalls, missing: state.missing };
      },
    },
    topics: {
      summarize: async () => ({
        items: state.topics.map((name) => ({ name, ...rates, maxLag: 0 })),
        total: state.topics.length,
        missing: [],
      }),
      inspect: async () => Promise.reject(new MqError('UNAUTHORIZED')),
    },
    consumerGroups: { summarize: async () => ({ items: [], total: 0, missing: [] }) },
  };
  const client = admin as unknown as AdminClient;
  return Object.assign(state, { admin: client, lists: new SharedLists(client, new ListBudget()) });
}

function fakeCaller(key: string, type: 'Super' | 'Normal' | null) {
  const identity = {
    mode: 'enforce',
    hasUsers: true,
    user: type && { name: key, type },
  } as Identity;
  const state = Object.assign(fakeAdmin(), { identity, uses: 0 });
  const retain = () => (state.uses++, () => state.uses--);
  const caller = {
    key,
    admin: state.admin,
    lists: state.lists,
    identify: async () => state.identity,
    retain,
    isConfirmed: key !== 'unconfirmed',
  };
  return Object.assign(state, { caller: caller as unknown as Caller });
}

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('a history keeps the newest points of a limited number of series', async () => {
  const history = new History();
  const cluster = fakeAdmin();
  for (let i = 0; i < MAX_POINTS + 5; i++) {
    cluster.topics = [`topic-${i}`];
    cluster.lists.forget();
    await history.sample(cluster);
  }
  const points = await history.read(cluster, 'cluster');
  expect([points.length, points[0]!.lag, points.at(-1)!.lag]).toEqual([
    MAX_POINTS,
    6,
    MAX_POINTS + 5,
  ]);
  expect(history.seriesCount).toBe(MAX_SERIES);
});

test('an outage, a partial total and a pause are gaps, and the history continues', async () => {
  const history = new History();
  const cluster = fakeAdmin();
  const lags = async () => (await history.read(cluster, 'cluster')).map(({ lag }) => lag);
  await history.sample(cluster);
  cluster.error = new MqError('HA_NOT_AVAILABLE');
  await history.sample(cluster);
  expect(await lags()).toEqual([1, null]);
  Object.assign(cluster, { error: null, missing: [{ brokerGroup: 'broker-b' }] });
  await history.sample(cluster);
  cluster.missing = [];
  jest.advanceTimersByTime(120_000);
  await history.sample(cluster);
  expect(await lags()).toEqual([1, null, null, null, 5]);
});

test("the brokers' samples fill the times without samples, and outlast an outage", async () => {
  const history = new History();
  const cluster = fakeAdmin();
  const lags = async () => (await history.read(cluster, 'cluster')).map(({ lag }) => lag);
  cluster.past = [30, 150, 180, 210, 240].map((lag) => ({
    timeMs: lag * 1_000,
    inRate: 2,
    outRate: 1,
    lag,
  }));
  for (const seconds of [175, 245]) {
    jest.setSystemTime(seconds * 1_000);
    await history.sample(cluster);
  }
  expect(await lags()).toEqual([30, null, 150, 1, 210, 240, 2]);
  cluster.past = [];
  jest.advanceTimersByTime(60_000);
  expect(await lags()).toHaveLength(7);
});

test('a user who loses a permission loses the series, and a refused call is not repeated', async () => {
  const history = new History();
  const cluster = fakeAdmin();
  cluster.topics = ['orders'];
  expect(await history.read(cluster, 'topic orders')).toHaveLength(1);
  Object.assign(cluster, { topics: [], error: new MqError('UNAUTHORIZED'), statsCalls: 0 });
  cluster.lists.forget();
  for (let i = 0; i < 3; i++) await history.sample(cluster);
  expect(cluster.statsCalls).toBe(1);
  await expect(history.read(cluster, 'topic orders')).rejects.toThrow(MqError);
});

test('Super users share one query per interval, and other users have their own', async () => {
  const users = [
    fakeCaller('a', 'Super'),
    fakeCaller('b', 'Super'),
    fakeCaller('c', 'Normal'),
    fakeCaller('unconfirmed', 'Super'),
  ];
  const sampler = new Sampler(fakeCaller('', null).caller);
  sampler.start(SAMPLE_INTERVAL_MS);
  for (let i = 0; i < 3; i++) {
    for (const { caller, identity } of [...users, ...users])
      await sampler.read(caller, identity, 'cluster');
    await jest.advanceTimersByTimeAsync(SAMPLE_INTERVAL_MS);
  }
  expect(users.map(({ statsCalls }) => statsCalls)).toEqual([4, 0, 4, 4]);
  sampler.stop();
});

test("a user's credentials are released when the user is disabled or has left", async () => {
  const users = Array.from({ length: 9 }, (_, i) => fakeCaller(`user-${i}`, 'Normal'));
  const uses = () => users.map((user) => user.uses).join('');
  const sampler = new Sampler(fakeCaller('', null).caller);
  sampler.start(SAMPLE_INTERVAL_MS);
  for (const { caller, identity } of users) await sampler.read(caller, identity, 'cluster');
  expect(uses()).toBe('011111111');
  users[1]!.identity = { ...users[1]!.identity, user: null };
  sampler.forget(users[2]!.caller);
  await jest.advanceTimersByTimeAsync(SAMPLE_INTERVAL_MS);
  expect(uses()).toBe('000111111');
  await jest.advanceTimersByTimeAsync(16 * 60_000);
  expect(uses()).toBe('000000000');
  sampler.stop();
});

test('a long list is read less often than the samples, and leaves no gaps', async () => {
  const history = new History();
  const cluster = fakeAdmin();
  cluster.topics = Array.from({ length: 2_000 }, () => 'orders');
  const summarize = jest.spyOn(cluster.admin.topics, 'summarize');
  for (let i = 0; i < 6; i++) {
    await history.sample(cluster);
    jest.advanceTimersByTime(SAMPLE_INTERVAL_MS);
  }
  expect(summarize).toHaveBeenCalledTimes(2);
  const points = await history.read(cluster, 'topic orders');
  expect(points.map(({ sentPerSecond }) => sentPerSecond)).toEqual([2, 2, 2, 2, 2, 2]);
});

test('all pages and charts share one load of a list, until a change or a failure', async () => {
  const cluster = fakeAdmin();
  cluster.topics = ['orders', 'Payments', '%RETRY%billing'];
  const summarize = jest.spyOn(cluster.admin.topics, 'summarize');
  const names = async (options: object): Promise<string[]> =>
    (await cluster.lists.topics.page(options)).items.map(({ name }) => name);
  await new History().sample(cluster);
  expect(await names({ system: false, descending: true })).toEqual(['Payments', 'orders']);
  expect(await names({ filter: 'pAY' })).toEqual(['Payments']);
  expect(summarize).toHaveBeenCalledTimes(1);
  cluster.lists.forget();
  cluster.topics = ['refunds'];
  summarize.mockRejectedValueOnce(new MqError('HA_NOT_AVAILABLE'));
  await expect(names({})).rejects.toThrow(MqError);
  expect(await names({})).toEqual(['refunds']);
});
