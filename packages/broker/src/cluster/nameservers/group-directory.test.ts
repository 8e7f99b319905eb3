import dns from 'node:dns/promises';
import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { silentLogger, type HostPort } from '@raftmq/base';
import { ApiFixture } from '../../testing/api-fixture.js';
import { type RemoteGroupRoute } from './group-directory.js';
import { settle } from '../../testing/single-node.js';

const route = (group: string, leaderId: number, topic = 'orders'): RemoteGroupRoute => ({
  brokerGroup: group,
  leaderId,
  replicas: [
    { nodeId: 1, grpcAddress: '10.1.0.1:81' },
    { nodeId: 0, grpcAddress: '10.1.0.0:80' },
  ],
  topic: { name: topic, type: 'FIFO', readQueues: 4, writeQueues: 2, permission: 6 },
});

let api: ApiFixture;
let queried: string[];
let respond: () => Promise<readonly RemoteGroupRoute[]>;
async function make(): Promise<void> {
  queried = [];
  api = await ApiFixture.start({
    lookup: (topic) => {
      queried.push(topic);
      return respond();
    },
  });
}
const names = async () =>
  (await api.services.directory.groupsOf('orders')).map((group) => group.group);

describe('the groups of a topic', () => {
  it('are this group and those that a NameServer knows, in a stable order', async () => {
    await make();
    api.addTopic({ name: 'orders' });
    respond = () => Promise.resolve([route('broker-b', 1), route('broker-a', 2), route('aaa', 0)]);
    expect(await names()).toEqual(['aaa', 'broker-a', 'broker-b']);
    const [, , other] = await api.services.directory.groupsOf('orders');
    expect(other).toEqual({
      group: 'broker-b',
      leaderId: 1,
      replicas: [
        { nodeId: 0, host: '10.1.0.0', port: 80 },
        { nodeId: 1, host: '10.1.0.1', port: 81 },
      ],
      topic: { name: 'orders', type: 'FIFO', queues: 2, permission: 6 },
      readQueues: 4,
    });
    expect(api.services.directory.leaderAddress('broker-b')).toBe('10.1.0.1:81');
    expect(queried).toEqual(['orders']);
  });

  it('are complete for a caller that arrives during the first lookup', async () => {
    await make();
    api.addTopic({ name: 'orders' });
    respond = () => Promise.resolve([route('broker-b', 1)]);
    expect(await Promise.all([names(), names()])).toEqual(Array(2).fill(['broker-a', 'broker-b']));
    expect(queried).toEqual(['orders']);
  });

  it('must not advertise one address: the log says so', async () => {
    const errorLog = jest.spyOn(silentLogger, 'error');
    await make();
    api.addTopic({ name: 'orders' });
    respond = () => Promise.resolve([route('broker-b', 1)]);
    await names();
    expect(errorLog).not.toHaveBeenCalled();
    const [own] = (await api.services.directory.groupsOf('orders'))[0]!.replicas;
    const shared = { nodeId: 0, grpcAddress: `${own!.host}:${own!.port}` };
    respond = () => Promise.resolve([{ ...route('broker-b', 1), replicas: [shared] }]);
    await api.clock.advance(5_001);
    await names();
    await settle();
    expect(errorLog).toHaveBeenCalledWith(
      { address: shared.grpcAddress, brokerGroup: 'broker-b' },
      expect.stringContaining('advertises the address of this one'),
    );
    errorLog.mockRestore();
  });

  it('come from the cache, which is refreshed in the background when it is old', async () => {
    await make();
    respond = () => Promise.resolve([route('broker-b', 0)]);
    expect(await names()).toEqual(['broker-b']);
    await api.clock.advance(5_001);
    respond = () => Promise.resolve([route('broker-c', 0)]);
    expect(await names()).toEqual(['broker-b']);
    await settle();
    expect(await names()).toEqual(['broker-c']);
    expect(queried).toHaveLength(2);
  });

  it('have only internal addresses inside, also if a newer route omits a replica', async () => {
    await make();
    const { directory } = api.services;
    const replicas = [0, 1].map((nodeId) => ({
      nodeId,
      grpcAddress: `203.0.113.${nodeId}:80`,
      internalAddress: `10.1.0.${nodeId}:80`,
    }));
    respond = () => Promise.resolve([{ ...route('broker-b', 0), replicas }]);
    await names();
    respond = () =>
      Promise.resolve([{ ...route('broker-b', 0, 'other'), replicas: replicas.slice(0, 1) }]);
    await directory.groupsOf('other');
    const [cached] = await directory.groupsOf('orders');
    expect(directory.atInternalAddresses(cached!).replicas).toMatchObject([{ host: '10.1.0.0' }]);
  });

  describe('need not include a broker group whose address a client names', () => {
    const internal = (nodeId: number) => ({ nodeId, host: `10.1.0.${nodeId}`, port: 80 });
    const behindNat = (nodeId: number) => ({
      nodeId,
      grpcAddress: `192.0.2.${nodeId}:80`,
      internalAddress: `10.1.0.${nodeId}:80`,
    });
    let registered: Promise<RemoteGroupRoute['replicas']>;
    const isInside = (...endpoints: HostPort[]): Promise<boolean> =>
      api.services.directory.namesInternalAddress(endpoints);

    beforeEach(async () => {
      await make();
      api.addTopic({ name: 'orders' });
      registered = Promise.resolve([behindNat(0)]);
      Object.assign(api.services.nameservers!, {
        cluster: async () => [{ ...route('broker-b', 0), replicas: await registered }],
      });
      jest
        .spyOn(api.messaging.metadata, 'brokerGroups')
        .mockReturnValue([{ name: 'broker-b', replicas: [internal(0), internal(1)] }]);
      respond = () => Promise.resolve([]);
    });

    it('and its network is recognized', async () => {
      expect(await names()).toEqual(['broker-a']);
      expect(await isInside(internal(0))).toBe(true);
      expect(await isInside({ host: '192.0.2.0', port: 80 })).toBe(false);
    });

    it('and a replica with one address does not decide the network', async () => {
      await names();
      const [own] = api.services.directory.own('orders')!.replicas;
      expect([await isInside(own!), await isInside(own!, internal(0))]).toEqual([false, true]);
    });

    it('and a host name counts as the address that it has here', async () => {
      const known: Record<string, string> = { inside: '10.1.0.0', outside: '192.0.2.0' };
      const lookup = jest
        .spyOn(dns, 'lookup')
        .mockImplementation(((name: string) =>
          name in known
            ? Promise.resolve([{ address: known[name] }])
            : new Promise(() => undefined)) as never);
      await names();
      const isNamed = (host: string): Promise<boolean> => isInside({ host, port: 80 });
      expect(await Promise.all(['inside', 'outside', 'inside'].map(isNamed))).toEqual([
        true,
        false,
        true,
      ]);
      // A lookup that hangs delays a route briefly, and no further lookup starts.
      const slow = Promise.all(['slow', 'slower', 'inside'].map(isNamed));
      await settle();
      await api.clock.advance(500);
      expect([await slow, lookup.mock.calls.length]).toEqual([[false, false, true], 3]);
      lookup.mockRestore();
    });

    it('and concurrent first lookups wait for its addresses', async () => {
      registered = new Promise((resolve) => api.clock.setTimer(100, () => resolve([behindNat(0)])));
      const lookups = ['orders', 'other'].map((topic) =>
        api.services.directory.groupsOf(topic).then(() => isInside(internal(0))),
      );
      await settle();
      await api.clock.advance(100);
      expect(await Promise.all(lookups)).toEqual([true, true]);
    });

    it('and a replica that registers later is recognized', async () => {
      await names();
      registered = Promise.resolve([behindNat(0), behindNat(1)]);
      await api.clock.advance(5_001);
      await names();
      await settle();
      expect(await isInside(internal(1))).toBe(true);
    });
  });

  it('are kept when a restarted NameServer has no routes yet, unless they are really gone', async () => {
    await make();
    api.addTopic({ name: 'orders', queues: 4 });
    const replicas = [{ nodeId: 0, host: '10.1.0.0', port: 80 }];
    const { metadata } = api.messaging;
    const everywhere = { topic: metadata.topic('orders')!, brokerGroups: null };
    jest.spyOn(metadata, 'clusterTopic').mockReturnValue(everywhere);
    jest.spyOn(metadata, 'brokerGroups').mockReturnValue([
      { name: 'broker-a', replicas },
      { name: 'broker-b', replicas },
    ]);
    respond = () => Promise.resolve([]);
    expect(await names()).toEqual(['broker-a', 'broker-b']);
    expect(api.services.directory.leaderAddress('broker-b')).toBe('10.1.0.0:80');
    await api.clock.advance(40_000);
    await names();
    await settle();
    expect(await names()).toEqual(['broker-a']);
  });

  it('are kept while the NameServers are down', async () => {
    await make();
    respond = () => Promise.resolve([route('broker-b', 0)]);
    await names();
    respond = () => Promise.reject(new Error('gone'));
    await api.clock.advance(60_000);
    expect(await names()).toEqual(['broker-b']);
    await settle();
    expect(await names()).toEqual(['broker-b']);
  });

  it('are queried again soon while the topic is unknown everywhere', async () => {
    await make();
    respond = () => Promise.resolve([]);
    expect(await names()).toEqual([]);
    expect(await names()).toEqual([]);
    expect(queried).toHaveLength(1);
    await api.clock.advance(300);
    respond = () => Promise.resolve([route('broker-b', 0)]);
    expect(await names()).toEqual(['broker-b']);
  });

  it('omit unusable entries', async () => {
    await make();
    const broken = { ...route('broker-c', 0), replicas: [{ nodeId: 0, grpcAddress: 'nonsense' }] };
    const unknownType = {
      ...route('broker-d', 0),
      topic: { ...route('x', 0).topic!, type: 'NEW' },
    };
    respond = () =>
      Promise.resolve([broken, unknownType, { ...route('broker-e', -1), topic: null }]);
    expect(await names()).toEqual([]);
  });
});

describe('the route of a topic that two broker groups have', () => {
  const BOTH = ['broker-a', 'broker-b'];
  const replicas = [{ nodeId: 0, host: '10.1.0.0', port: 80 }];
  const never = (): Promise<never> => new Promise(() => undefined);
  let registered: RemoteGroupRoute[];
  let clusterQueries: number;

  /** The names in a route, or null if it takes more than `waitMs`. */
  async function routed(waitMs = 0): Promise<string[] | null> {
    let found: string[] | null = null;
    void api.services.directory.routeOf('orders').then((groups) => {
      found = groups.map(({ group }) => group);
    });
    await settle();
    for (let ms = 0; ms < waitMs; ms += 20) await api.clock.advance(20);
    await settle();
    return found;
  }

  function create(brokerGroups: string[] | null = null): void {
    const topic = { name: 'orders', type: 'NORMAL', queues: 2, permission: 6 } as const;
    if (brokerGroups === null) api.addTopic(topic);
    jest.spyOn(api.messaging.metadata, 'clusterTopic').mockReturnValue({ topic, brokerGroups });
  }

  /** Lets the NameServers omit broker-b for so long that it counts as down. */
  async function loseGroup(): Promise<void> {
    create();
    await routed();
    await api.clock.advance(40_000);
    await names();
    await settle();
    expect(await routed()).toEqual(['broker-a']);
  }

  beforeEach(async () => {
    await make();
    respond = () => Promise.resolve([]);
    registered = [];
    clusterQueries = 0;
    Object.assign(api.services.nameservers!, {
      cluster: () => (clusterQueries++, Promise.resolve(registered)),
    });
    const groups = BOTH.map((name) => ({ name, replicas }));
    jest.spyOn(api.messaging.metadata, 'brokerGroups').mockReturnValue(groups);
    jest.spyOn(api.messaging.metadata, 'otherMembers').mockReturnValue(groups.slice(1));
  });

  it.each([
    ['know it', () => Promise.resolve([route('broker-b', 0)]), 0],
    ['do not know it yet', () => Promise.resolve([]), 0],
    ['are down', () => Promise.reject(new Error('gone')), 0],
    ['hang', never, 500],
  ])('has both after a query before its creation, if the NameServers %s', async (_, after, ms) => {
    expect(await routed()).toEqual([]);
    create();
    respond = after;
    expect(await routed(ms)).toEqual(BOTH);
    expect([await routed(), await names(), queried.length]).toEqual([BOTH, BOTH, 2]);
  });

  it('has both if the NameServers were down at the first query', async () => {
    create();
    respond = () => Promise.reject(new Error('gone'));
    expect(await routed()).toEqual(BOTH);
  });

  it('has a broker group that has returned at the first query', async () => {
    await loseGroup();
    await api.clock.advance(300);
    respond = () => Promise.resolve([route('broker-b', 0)]);
    expect(await routed()).toEqual(BOTH);
  });

  it.each([
    ['has a broker group with a leader', 0, BOTH],
    ['omits a broker group without a leader', -1, ['broker-a']],
  ])('%s that has yet to register the topic', async (_, leaderId, expected) => {
    await loseGroup();
    await api.clock.advance(5_000);
    registered = [{ ...route('broker-b', leaderId), topic: null }];
    expect(await routed()).toEqual(expected);
  });

  it('waits for this broker group, if the other one has created it first', async () => {
    respond = () => Promise.resolve([route('broker-b', 0)]);
    api.clock.setTimer(100, () => create());
    expect(await routed(120)).toEqual(BOTH);
  });

  it('waits no longer than 500 ms for that, and not for a topic of the other one alone', async () => {
    respond = () => Promise.resolve([route('broker-b', 0)]);
    expect(await routed(500)).toEqual(['broker-b']);
    create(['broker-b']);
    expect(await routed()).toEqual(['broker-b']);
  });

  it('waits at most 500 ms while a broker group is down and the NameServers hang', async () => {
    await loseGroup();
    await api.clock.advance(300);
    respond = never;
    expect([await routed(500), await routed(500)]).toEqual([['broker-a'], ['broker-a']]);
    // Sends and receives do not wait.
    expect(await names()).toEqual(['broker-a']);
  });

  it.each([
    ['is unknown', routed],
    ['lacks a broker group that is down', loseGroup],
  ])('is looked up at most four times a second while it %s', async (_, prepare) => {
    await prepare();
    [queried, clusterQueries] = [[], 0];
    for (let i = 0; i < 100; i++) await Promise.all([routed(), routed(), routed(20)]);
    expect(queried.length).toBeLessThanOrEqual(8);
    expect(clusterQueries).toBe(0);
  });
});

describe('leaders', () => {
  it('of this group come from its Raft state; the last known leader stays first in routes', async () => {
    await make();
    api.addTopic({ name: 'orders' });
    expect(api.services.directory.leaderAddress('broker-a')).toBe('10.0.0.1:8081');
    expect(api.services.directory.own('orders')?.leaderId).toBe(0);
    api.follow(null);
    expect(api.services.directory.leaderAddress('broker-a')).toBeNull();
    expect(api.services.directory.own('orders')?.leaderId).toBe(0);
  });

  it('of other groups are queried again after a failed call, at a limited rate', async () => {
    await make();
    respond = () => Promise.resolve([route('broker-b', 0)]);
    await names();
    respond = () => Promise.resolve([route('broker-b', 1)]);
    api.services.directory.suspect('broker-b');
    api.services.directory.suspect('broker-b');
    api.services.directory.suspect('unheard-of');
    await settle();
    expect(queried).toHaveLength(2);
    expect(api.services.directory.leaderAddress('broker-b')).toBe('10.1.0.1:81');
    expect([
      api.services.directory.knows('broker-b'),
      api.services.directory.knows('broker-a'),
      api.services.directory.knows('x'),
    ]).toEqual([true, true, false]);
  });
});

it('a disconnected leader is still tried briefly, but not in a later term', async () => {
  await make();
  const leaderIn = (term: number, leaderId: number | null): string | null => {
    api.follow(leaderId, term);
    return api.services.directory.leaderAddress('broker-a');
  };
  const address = leaderIn(5, 0);
  expect(address).not.toBeNull();
  expect(leaderIn(5, null)).toBe(address);
  await api.clock.advance(200);
  expect(leaderIn(5, null)).toBeNull();
  leaderIn(5, 0);
  expect(leaderIn(6, null)).toBeNull();
});

it('a client that names one floating address gets those of all broker groups', async () => {
  await make();
  respond = () =>
    Promise.resolve([
      { ...route('broker-b', 0), floatingAddress: '10.9.0.1:10911' },
      { ...route('broker-c', 0), floatingAddress: '10.9.0.2:10911' },
      route('broker-d', 0),
    ]);
  const { directory } = api.services;
  const groups = await directory.groupsOf('orders');
  const hostsFor = async (host: string): Promise<string[]> => {
    const shown = await directory.atFloatingAddresses(groups, [{ host, port: 80 }]);
    return shown.map(({ replicas }) => replicas[0]!.host);
  };
  expect(await hostsFor('10.9.0.1')).toEqual(['10.9.0.1', '10.9.0.2', '10.1.0.0']);
  expect(await hostsFor('10.9.0.2')).toEqual(await hostsFor('10.9.0.1'));
  expect(await hostsFor('10.1.0.0')).toEqual(Array(3).fill('10.1.0.0'));
});

it.each([
  ['until push consumers have asked again', true, [4_000, 3_000, 0]],
  ['for no time without push consumers', false, [0, 0, 0]],
])('a new broker group is unassigned %s', async (_, hasConsumers, expected) => {
  await make();
  const { directory, messaging } = api.services;
  const members = jest.spyOn(messaging.metadata, 'memberGroups').mockReturnValue(['broker-a']);
  if (hasConsumers) directory.noteAssignment();
  members.mockReturnValue(['broker-a', 'broker-b']);
  respond = () => Promise.resolve([route('broker-b', 0)]);
  await names();
  const waitsMs = [];
  for (const stepMs of [1_000, 1_000, 3_000]) {
    await api.clock.advance(stepMs);
    waitsMs.push(directory.unassignedForMs('broker-b'));
    directory.noteAssignment();
  }
  expect(waitsMs).toEqual(expected);
  expect(['broker-a', 'unknown'].map((name) => directory.unassignedForMs(name))).toEqual([0, 0]);
});
