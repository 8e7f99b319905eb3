import { beforeEach, describe, expect, test } from '@jest/globals';
import { METADATA } from '@raftmq/broker-store/schema';
import { ALL_MESSAGES, fifoBrokerGroup, storedBody } from '@raftmq/protocol';
import { METADATA_BUCKETS } from '../../state/tables/metadata-table.js';
import { joinCluster, codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';
import { ClusterDeletions } from '../metadata/cluster-deletions.js';
import { type PullClient } from '../consumers/client-kind.js';

const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
const TOPIC = { name: 'T', type: 'MIXED', queues: 1, permission: 6 } as const;
const GROUP = { name: 'g', fifo: false, maxAttempts: 3 };
const PUSH: PullClient = { clientId: 'a', connectionId: 'host:1', kind: 'clustering-push' };
const BROADCASTING: PullClient = { ...PUSH, kind: 'broadcasting-push' };
const LITE_PULL: PullClient = { ...PUSH, kind: 'clustering-pull' };
const TOOL: PullClient = { clientId: '', connectionId: 'tool:1', kind: 'tool' };
const DAY_MS = 24 * 3_600_000;
const SEND = { idleMs: 0, isSent: true };

let a: ServiceFixture;
let term: number;

async function brokerGroup(name: string, options = {}): Promise<ServiceFixture> {
  const fixture = await ServiceFixture.start(options);
  await fixture.service.cluster.open(name, true);
  await fixture.service.cluster.put(`broker/${name}`, METADATA.encode('broker', []));
  return fixture;
}

beforeEach(async () => {
  a = await brokerGroup('broker-a');
  term = 1;
  await a.service.metadata.putTopic(TOPIC);
  await a.service.metadata.putGroup(GROUP);
});

/** The bodies, or `moved to N` for PULL_OFFSET_MOVED, or `continue at N` for an empty response. */
async function pull(client: PullClient, offset: number, { at = a, queueId = 0 } = {}) {
  const { signal } = new AbortController();
  const request = { ...QUEUE, queueId, offset, batchSize: 8, pollingMs: 0, filter: ALL_MESSAGES };
  const result = await at.service.pulls.pull({ ...request, signal }, client, null);
  if (result.records.length > 0) return result.records.map((one) => storedBody(one)).join('');
  return `${result.misplaced === null ? 'continue at' : 'moved to'} ${result.nextOffset}`;
}

async function failOver(): Promise<void> {
  await settle();
  a.state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
  a.state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
  await settle();
}

async function recreate(...bodies: string[]): Promise<void> {
  await a.service.metadata.deleteTopic('T');
  await a.service.metadata.putTopic(TOPIC);
  await a.send(...bodies);
}

const reset = (kind: 'beginning' | 'end'): Promise<unknown> =>
  a.service.consumers.resetOffset('g', 'T', null, { kind }, false);

async function exchange(...all: readonly ServiceFixture[]): Promise<void> {
  for (let round = 0; round < 3; round++) {
    for (const from of all) {
      from.service.fences.sweep();
      await from.clock.advance(100);
      const { table } = from.service.cluster;
      const records = Array.from({ length: METADATA_BUCKETS }, (_, at) => [...table.inBucket(at)]);
      for (const to of all) await to.service.cluster.merge(records.flat(), 0);
    }
  }
}

test('a leader that never saw a consumer still corrects it in a recreated topic', async () => {
  await recreate('x', 'y', 'z');
  await a.service.clientManagedOffsets.commit(QUEUE, 2, PUSH);
  expect(await a.service.consumers.committedOffset(QUEUE)).toBeNull();
  expect(await pull(PUSH, 2)).toBe('moved to 0');
  expect(await pull({ ...BROADCASTING, clientId: 'b', connectionId: 'b:1' }, 9)).toBe('moved to 0');
});

describe('a recreated topic whose first messages are deleted', () => {
  async function recreateAndPurge(): Promise<void> {
    await recreate('w', 'x');
    await a.service.retention.purge('T', Infinity, false);
  }

  async function commitAhead(): Promise<number | null> {
    await a.send('y', 'z');
    await a.service.consumers.updateOffset(QUEUE, 3);
    a = await a.successor();
    await a.service.clientManagedOffsets.commit(QUEUE, 4, PUSH);
    return a.service.consumers.committedOffset(QUEUE);
  }

  test('still refuses the commit of an unknown consumer that is ahead of its group', async () => {
    await recreateAndPurge();
    expect(await commitAhead()).toBe(3);
  });

  test('accepts that commit a day later, also after a restart', async () => {
    await recreateAndPurge();
    await a.clock.advance(DAY_MS);
    expect(await commitAhead()).toBe(4);
  });
});

test('a topic counts as recreated although a concurrent update replaced its tombstone', async () => {
  const { cluster } = a.service;
  const { record } = cluster.table.row('topic/T')!;
  const others = { exist: () => true, send: () => Promise.resolve([]) };
  await new ClusterDeletions(cluster, others).delete('topic', 'T', false);
  const counter = cluster.table.lastDeletion('topic/T')!.counter + 1;
  await cluster.merge([{ ...record, version: { counter, brokerGroup: 'broker-b' } }], 0);
  await cluster.follow();
  expect(cluster.table.lastDeletion('topic/T')).toBeNull();
  await a.send('x');
  expect(await pull(BROADCASTING, 9)).toBe('moved to 0');
});

test('a pull consumer may seek in a recreated topic, and after it learned of a reset', async () => {
  await recreate('x', 'y', 'z');
  expect(await pull(LITE_PULL, 1)).toBe('yz');
  await reset('beginning');
  expect([await pull(LITE_PULL, 3), await pull(LITE_PULL, 3)]).toEqual([
    'moved to 0',
    'moved to 0',
  ]);
  expect(await pull(LITE_PULL, 2)).toBe('z');
});

test('a broadcasting consumer that loses the moved offset is led there, and only once', async () => {
  await a.send('a', 'b');
  await pull(BROADCASTING, 0);
  await reset('beginning');
  await failOver();
  expect(await codeOf(pull({ ...BROADCASTING, clientId: '', kind: 'unknown' }, 2))).toBe(
    'PRECONDITION_FAILED',
  );
  expect(await pull(BROADCASTING, 2)).toBe('moved to 0');
  expect(await pull(BROADCASTING, 2)).toBe('continue at 0');
  expect(await pull(BROADCASTING, 0)).toBe('ab');
  await failOver();
  expect(await pull(BROADCASTING, 2)).toBe('continue at 2');
});

test('a stuck consumer is notified by the next leader, and again if it ignores that', async () => {
  const { clientManagedOffsets } = a.service;
  await a.send('a', 'b', 'c');
  await clientManagedOffsets.commit(QUEUE, 1, PUSH);
  await reset('end');
  await failOver();
  const notifications = [];
  for (const waitMs of [0, 5_000, 45_000]) {
    await a.clock.advance(waitMs);
    await clientManagedOffsets.commit(QUEUE, 1, PUSH, () => Promise.resolve(true));
    notifications.push(
      clientManagedOffsets.unannounced(QUEUE, PUSH, SEND).map(({ offset }) => offset),
    );
  }
  expect(notifications).toEqual([[3], [], [3]]);
});

test('the record of stale consumers expires after a day', async () => {
  await pull(BROADCASTING, 0);
  await reset('end');
  const record = (): Buffer | null => a.service.cluster.table.value('cursors/T/g/broker-a');
  expect(record()).not.toBeNull();
  await a.clock.advance(24 * 3_600_000);
  await failOver();
  // A new leader first waits for broadcasting consumers.
  await a.clock.advance(120_000);
  await a.service.clientManagedOffsets.commit(QUEUE, 0);
  await a.send('next');
  expect(record()).toBeNull();
});

test('a waiting receive call of a group that consumes from the last offset reads all of a recreated topic', async () => {
  await a.service.metadata.putGroup({ ...GROUP, consumeFrom: { kind: 'last' } });
  const waiting = codeOf(a.receive({ pollingMs: 10_000 }));
  await settle();
  await recreate('x');
  expect(await waiting).toBe('TOPIC_NOT_FOUND');
  expect(await a.receive()).toMatchObject([{ body: 'x' }]);
});

test('only a group that locks its queues waits in a new queue', async () => {
  await a.clock.advance(30_000);
  await a.send('a');
  await a.service.metadata.putTopic({ ...TOPIC, queues: 2 });
  await a.service.sends.send('T', [{ ...testMessage('b'), chosenQueueId: 1 }]);
  expect(await pull(PUSH, 0, { queueId: 1 })).toBe('b');
  a.service.consumerTable.lock(QUEUE, 'a');
  expect(await pull(PUSH, 0, { queueId: 1 })).toBe('continue at 0');
  await a.service.clientManagedOffsets.commit(QUEUE, 1, PUSH);
  expect(await pull(PUSH, 0, { queueId: 1 })).toBe('b');
});

test('an orderly consumer waits for the messages that a message group left at another broker group', async () => {
  const moves = (name: string): boolean =>
    fifoBrokerGroup(name, ['broker-a', 'broker-b']) === 'broker-b';
  const messageGroup = [...'abcdefghij'].find(moves)!;
  await a.publish(testMessage('1', { messageGroup }));
  const b = await brokerGroup('broker-b');
  await exchange(a, b);
  await joinCluster(b);
  await exchange(a, b);
  await b.publish(testMessage('2', { messageGroup }));
  for (const { service, clock } of [a, b]) {
    await clock.advance(30_000);
    service.consumerTable.lock(QUEUE, 'a');
  }
  expect(await pull(PUSH, 0, { at: b })).toBe('continue at 0');
  await a.service.clientManagedOffsets.commit(QUEUE, 1, PUSH);
  await exchange(a, b);
  expect(await pull(PUSH, 0, { at: b })).toBe('2');
});

test('deleting a group deletes its retry topic at a broker group that alone had it', async () => {
  const b = await brokerGroup('broker-b');
  await exchange(a, b);
  await b.service.metadata.putTopic({ ...TOPIC, name: '%RETRY%g', type: 'NORMAL' });
  await b.publish(testMessage('retry'), '%RETRY%g');
  await a.service.metadata.deleteGroup('g');
  await a.service.metadata.putGroup(GROUP);
  await exchange(a, b);
  expect(b.state.tables.topics.get('%RETRY%g')?.queues[0]?.endOffset ?? 0).toBe(0);
});

test.each([
  ['its topic was recreated', () => recreate('x', 'y', 'z')],
  ['a reset', () => a.service.consumers.resetOffset('g', 'T', null, { kind: 'beginning' }, false)],
])(
  'an unknown consumer skips nothing after %s, even if another member made progress',
  async (_, change) => {
    const { consumers, clientManagedOffsets } = a.service;
    await a.send('x', 'y', 'z');
    await change();
    await consumers.updateOffset(QUEUE, 1);
    await failOver();

    await clientManagedOffsets.commit(QUEUE, 3, PUSH);
    expect(await consumers.committedOffset(QUEUE)).toBe(1);
    // A harmless commit does not show where the consumer pulls.
    const other = { ...PUSH, clientId: 'b', connectionId: 'host:2' };
    await clientManagedOffsets.commit(QUEUE, 1, other);
    expect(await pull(other, 2)).toBe('moved to 1');
    expect(await pull({ ...PUSH, clientId: 'c', connectionId: 'host:3' }, 1)).toBe('yz');
  },
);

test.each([-5, Number.MAX_SAFE_INTEGER])('a reset follows a pull at offset %d', async (offset) => {
  await a.send('a');
  await pull(LITE_PULL, 0);
  await reset('beginning');
  expect(await pull(LITE_PULL, offset)).toBe('moved to 0');
  await reset('end');
  await failOver();
  expect(await pull(LITE_PULL, 0)).toBe('moved to 1');
});

describe.each([
  ['a reset', () => reset('beginning')],
  ['a recreation', () => recreate('d', 'e', 'f')],
])('after %s', (_, change) => {
  const setByTool = (offset: number, queue = QUEUE): Promise<boolean> =>
    a.service.clientManagedOffsets.commit(queue, offset, TOOL, () => Promise.resolve(true));
  const commitOverGrpc = (offset: number): boolean =>
    a.service.clientManagedOffsets.admitsCommit(QUEUE, offset, 'c');

  beforeEach(() => a.send('a', 'b', 'c'));

  test.each([TOOL, LITE_PULL, PUSH])(
    'a $kind client that reconnects and reads the offset commits only what it pulls again',
    async (old) => {
      const { clientManagedOffsets, consumers } = a.service;
      const client = { ...old, clientId: old.clientId && 'b', connectionId: 'host:2' };
      await pull(old, 0);
      await change();
      expect(await clientManagedOffsets.start(QUEUE, client)).toBe(0);
      expect(await clientManagedOffsets.commit(QUEUE, 3, client)).toBe(false);
      expect(await pull(client, 0)).toHaveLength(3);
      await a.send('x');
      expect(await clientManagedOffsets.commit(QUEUE, 4, client)).toBe(false);
      expect(await clientManagedOffsets.commit(QUEUE, 3, client)).toBe(true);
      expect(await consumers.committedOffset(QUEUE)).toBe(3);
    },
  );

  test('a consumer that has gone back still commits all that it has pulled', async () => {
    await change();
    await pull(TOOL, 0);
    const { signal } = new AbortController();
    const one = { ...QUEUE, offset: 0, batchSize: 1, pollingMs: 0, filter: ALL_MESSAGES, signal };
    await a.service.pulls.pull(one, TOOL, null);
    expect(await setByTool(3)).toBe(true);
  });

  test('a connector that never pulls commits again after a day', async () => {
    const { clientManagedOffsets } = a.service;
    expect(await clientManagedOffsets.commit(QUEUE, 1, LITE_PULL)).toBe(true);
    await change();
    await a.service.consumers.updateOffset(QUEUE, 1);
    await clientManagedOffsets.start(QUEUE, LITE_PULL);
    await a.clock.advance(DAY_MS - 60_000);
    expect(await clientManagedOffsets.commit(QUEUE, 2, LITE_PULL)).toBe(false);
    await a.clock.advance(120_000);
    expect(await clientManagedOffsets.commit(QUEUE, 2, LITE_PULL)).toBe(true);
  });

  test('an unknown client cannot commit for a day, also at the next leader', async () => {
    await change();
    await failOver();
    await a.clock.advance(DAY_MS - 60_000);
    expect([await setByTool(2), commitOverGrpc(2)]).toEqual([false, false]);
    // A consumer that keeps running does not extend that time.
    await pull(PUSH, 0);
    await a.clock.advance(120_000);
    await pull(PUSH, 0);
    expect([commitOverGrpc(2), await setByTool(2)]).toEqual([true, true]);
  });

  test('a new consumer restores its checkpoint and commits, even if a commit came first', async () => {
    await change();
    expect([await setByTool(2), commitOverGrpc(2)]).toEqual([false, false]);
    expect(await pull(TOOL, 2)).toHaveLength(1);
    expect(await pull({ clientId: 'c', connectionId: '', kind: 'grpc-pull' }, 2)).toHaveLength(1);
    expect([commitOverGrpc(3), await setByTool(3)]).toEqual([true, true]);
  });

  describe('a commit on another connection than the pulls', () => {
    const VIP: PullClient = { clientId: '', connectionId: 'host:2/x', kind: 'unknown' };
    const ANONYMOUS_DRIVER: PullClient = { ...VIP, connectionId: 'driver:1/x' };
    const DRIVER: PullClient = { ...ANONYMOUS_DRIVER, clientId: 'd', kind: 'clustering-pull' };
    const EXECUTOR: PullClient = { clientId: 'e', connectionId: 'e:1/x', kind: 'clustering-pull' };
    const commit = (client: PullClient, offset: number): Promise<boolean> =>
      a.service.clientManagedOffsets.commit(QUEUE, offset, client, () => Promise.resolve(true));
    const committed = (): Promise<number | null> => a.service.consumers.committedOffset(QUEUE);

    test.each([DRIVER, ANONYMOUS_DRIVER, TOOL])(
      'by a $kind client that ran before is valid for what its group was served since',
      async (driver) => {
        await pull({ ...EXECUTOR, clientId: 'old', connectionId: 'old:1/x' }, 0);
        expect(await commit(driver, 2)).toBe(true);
        await change();
        expect(await commit(driver, 2)).toBe(false);
        await pull({ ...BROADCASTING, clientId: 'b', connectionId: 'b:1/x' }, 0);
        expect(await commit(driver, 2)).toBe(false);
        await pull(EXECUTOR, 0);
        await a.send('x');
        expect([await commit(driver, 4), await commit(driver, 3)]).toEqual([false, true]);
        expect([await commit(driver, 2), await committed()]).toEqual([false, 3]);
      },
    );

    test('is not valid for a message that the pulls have skipped', async () => {
      await change();
      await pull(EXECUTOR, 2);
      expect([await commit(DRIVER, 2), commitOverGrpc(2)]).toEqual([false, false]);
      expect([commitOverGrpc(3), await commit(DRIVER, 3)]).toEqual([true, true]);
    });

    test.each([
      ['another change', change],
      ['a failover', failOver],
    ])('needs a new pull after %s', async (_, event) => {
      await change();
      await pull(EXECUTOR, 0);
      await event();
      expect(await commit(DRIVER, 3)).toBe(false);
      await pull({ ...EXECUTOR, clientId: 'f', connectionId: 'f:1/x' }, 0);
      expect(await commit(DRIVER, 3)).toBe(true);
    });

    test.each([PUSH, LITE_PULL])(
      'is refused for an outdated $kind member, also at the VIP port, until it has moved',
      async (member) => {
        await pull(member, 0);
        await commit(VIP, 1);
        await change();
        a.service.consumerTable.seen('a', 'g');
        await pull(EXECUTOR, 0);
        expect([await commit(member, 3), await commit(VIP, 3)]).toEqual([false, false]);
        expect([await pull(member, 3), await pull(member, 0)]).toEqual([
          'moved to 0',
          expect.stringMatching(/^(abc|def)$/),
        ]);
        expect([await commit(VIP, 3), await committed()]).toEqual([true, 3]);
      },
    );

    test('is refused for a push consumer that has not pulled', async () => {
      await change();
      await pull(EXECUTOR, 0);
      expect(await commit(PUSH, 3)).toBe(false);
    });

    test('from another host does not pass the messages that a push consumer has pulled', async () => {
      const away: PullClient = { ...PUSH, clientId: 'away', connectionId: 'away:1/x' };
      const reconnected: PullClient = { ...VIP, connectionId: 'away:2/x' };
      await pull(away, 0);
      a.service.consumerTable.remove('away', 'g');
      await change();
      await pull(PUSH, 0);
      expect([await commit(reconnected, 3), commitOverGrpc(3)]).toEqual([false, false]);
      expect(await pull({ ...away, connectionId: 'away:2/x' }, 3)).toBe('moved to 0');
      expect([await commit(VIP, 1), await commit({ ...VIP, kind: 'tool' }, 2)]).toEqual([
        true,
        true,
      ]);
      await a.clock.advance(1);
      await pull(EXECUTOR, 2);
      expect(await commit(DRIVER, 3)).toBe(true);
    });

    test.each([
      ['the same host', { ...PUSH, clientId: 'b', connectionId: 'host:3/x' }],
      ['another host', EXECUTOR],
    ])(
      'is refused at the old position of a consumer that returns, after a pull from %s',
      async (_, successor) => {
        await pull(PUSH, 0);
        await commit(PUSH, 2);
        a.service.consumerTable.remove('a', 'g');
        await change();
        await pull(successor, 0);
        expect([await commit(VIP, 2), await commit(VIP, 3)]).toEqual([false, false]);
        expect(await pull({ ...PUSH, connectionId: VIP.connectionId }, 3)).toBe('moved to 0');
      },
    );

    test('is valid at the old position of a consumer that has restarted', async () => {
      await pull(LITE_PULL, 0);
      await commit(VIP, 3);
      a.service.consumerTable.remove('a', 'g');
      await change();
      const restartedVip = { ...VIP, connectionId: 'host:4/x' };
      await a.service.clientManagedOffsets.start(QUEUE, { ...restartedVip, kind: 'tool' });
      await pull({ ...LITE_PULL, clientId: 'b', connectionId: 'host:3/x' }, 0);
      expect([await commit(VIP, 3), await commit(restartedVip, 3)]).toEqual([false, true]);
    });

    test('is not refused because of a consumer of its host that has left', async () => {
      await pull(LITE_PULL, 0);
      a.service.consumerTable.remove('a', 'g');
      await change();
      await pull(EXECUTOR, 0);
      expect(await commit(VIP, 3)).toBe(true);
    });

    test('at the VIP port follows the pull of its client at the next leader', async () => {
      await change();
      await pull(LITE_PULL, 0);
      await failOver();
      expect(await pull(LITE_PULL, 3)).toBe('continue at 3');
      expect(await commit(ANONYMOUS_DRIVER, 3)).toBe(false);
      expect(await commit({ ...VIP, connectionId: 'host:3/x', user: 'other' }, 3)).toBe(false);
      expect(await commit(VIP, 3)).toBe(true);
    });
  });

  test('a tool commits at once for a group that did not exist', async () => {
    await change();
    const queue = { ...QUEUE, group: 'clone' };
    expect([await setByTool(1, queue), await setByTool(2, queue)]).toEqual([true, true]);
  });

  test('a commit that a consumer left at a slave is dropped', async () => {
    await change();
    const baseOffset = (await a.service.consumers.committedOffset(QUEUE)) ?? -1;
    const topicEpoch = a.state.tables.topics.get('T')!.epoch;
    const left = { ...QUEUE, offset: 2, baseOffset, topicEpoch };
    await a.service.clientManagedOffsets.commitFromSlave([left]);
    expect((await a.service.consumers.committedOffset(QUEUE)) ?? -1).toBe(baseOffset);
  });
});

test('an unknown client cannot commit in a recreated topic whose group was recreated too', async () => {
  await recreate('x', 'y');
  await a.service.metadata.deleteGroup('g');
  await a.service.metadata.putGroup(GROUP);
  expect(await a.service.clientManagedOffsets.commit(QUEUE, 2, TOOL)).toBe(false);
});

describe('the VIP connection', () => {
  const VIP: PullClient = { clientId: '', connectionId: 'host:2/x', kind: 'unknown' };
  const commit = (offset: number): Promise<boolean> =>
    a.service.clientManagedOffsets.commit(QUEUE, offset, VIP, () => Promise.resolve(true));

  beforeEach(() => a.send(...'abcdefghijkl'));

  test('of an outdated client does not undo a forward reset through another client of its host', async () => {
    await pull(PUSH, 0);
    await reset('end');
    await pull({ ...LITE_PULL, clientId: 'b', connectionId: 'host:3/x' }, 12);
    expect([await commit(8), await a.service.consumers.committedOffset(QUEUE)]).toEqual([
      false,
      12,
    ]);
  });

  test('commits a lower offset after its client has gone back', async () => {
    await reset('end');
    await pull(LITE_PULL, 0);
    expect([await commit(8), await a.service.consumers.committedOffset(QUEUE)]).toEqual([true, 8]);
  });

  test('shows that a stuck consumer still has its queue, so it is sent a reset', async () => {
    await pull(PUSH, 0);
    await a.clock.advance(60_000);
    a.service.consumerTable.seen('a', 'g');
    await commit(0);
    await reset('end');
    const places = a.service.clientManagedOffsets.unannounced(QUEUE, PUSH, SEND);
    expect(places).toEqual([{ queueId: 0, offset: 12 }]);
  });
});

test('a commit that may not go back is reported as ignored, unless a push consumer sent it', async () => {
  const { clientManagedOffsets } = a.service;
  await a.send('a', 'b');
  await clientManagedOffsets.commit(QUEUE, 2);
  const commits = [TOOL, LITE_PULL, PUSH].map((client) =>
    clientManagedOffsets.commit(QUEUE, 1, client, () => Promise.resolve(false)),
  );
  expect(await Promise.all(commits)).toEqual([false, false, true]);
});

test('a commit that goes back stops at the first retained message', async () => {
  await a.send('a', 'b');
  await a.service.retention.purge('T', Infinity, false);
  await a.send('c');
  await a.service.clientManagedOffsets.commit(QUEUE, 3);
  await a.service.clientManagedOffsets.commit(QUEUE, 0, undefined, async () => true);
  expect(await a.service.consumers.committedOffset(QUEUE)).toBe(2);
});

test('at the limit on cursors, a new consumer is refused and known consumers continue', async () => {
  await a.send('a');
  expect(await pull(PUSH, 0)).toBe('a');
  for (let i = 1; i < 200_000; i++)
    a.service.clientManagedOffsets.addBroadcasting('g', 'T', `c${i}`, '');
  const late = { ...BROADCASTING, clientId: 'late', connectionId: 'late:1' };
  expect(await codeOf(pull(late, 0))).toBe('TOO_MANY_REQUESTS');
  expect(await pull(PUSH, 0)).toBe('a');

  // Absent consumers give up their cursors, and still follow a reset.
  await a.clock.advance(11 * 60_000);
  await pull(PUSH, 0);
  await a.clock.advance(1_000);
  expect(await pull(late, 0)).toBe('a');
  await a.clock.advance(5 * 60_000);
  await reset('beginning');
  expect(await pull({ ...late, clientId: 'c1', connectionId: 'c1:1' }, 1)).toBe('moved to 0');
});

test('the next leader corrects stale consumers that did not fit into the record', async () => {
  await a.send('a', 'b');
  const clients = Array.from({ length: 400 }, (_, i) => {
    return { ...BROADCASTING, clientId: String(i).padStart(200, 'c'), connectionId: `host:${i}` };
  });
  for (const client of clients) await pull(client, 0);
  await reset('beginning');
  await failOver();
  expect(await pull(clients[399]!, 2)).toBe('moved to 0');
  expect(await pull(clients[399]!, 0)).toBe('ab');
  await failOver();
  expect(await pull(clients[398]!, 2)).toBe('moved to 0');
});

test('a broadcasting consumer holds the messages of a reset that it has not followed yet', async () => {
  await a.send('a', 'b');
  await pull(BROADCASTING, 2);
  await reset('beginning');
  expect([...a.service.cursors.uncommitted()]).toContainEqual({ ...QUEUE, offset: 0 });
});

test.each([
  ['broadcasting', BROADCASTING],
  ['clustering', PUSH],
])('a refused reset moves no %s consumer, also after a failover', async (_, client) => {
  await a.send(...'abcdef');
  await pull(client, 0);
  a.node.refuse = 'overloaded';
  expect(await codeOf(reset('end'))).toBe('TOO_MANY_REQUESTS');
  a.node.refuse = null;
  expect(await pull(client, 2)).toBe('cdef');
  await failOver();
  expect(await pull(client, 2)).toBe('cdef');
});

test('consumers wait for a reset whose outcome is unknown, and follow it once it commits', async () => {
  await a.send(...'abc');
  await pull(PUSH, 0);
  a.node.hold = true;
  const code = codeOf(reset('beginning'));
  await settle();
  a.node.expire();
  expect(await code).toBe('REQUEST_TIMEOUT');
  const requests = Promise.all([
    pull(PUSH, 3),
    a.service.clientManagedOffsets.commit(QUEUE, 3, PUSH),
  ]);
  await settle();
  a.node.hold = false;
  a.node.commit();
  expect(await requests).toEqual(['moved to 0', false]);
});

test('consumers stop waiting for a reset when the leader steps down, and stay if it is lost', async () => {
  await a.send(...'abc');
  await pull(BROADCASTING, 0);
  await settle();
  a.node.hold = true;
  const code = codeOf(reset('end'));
  await settle();
  a.node.expire();
  await code;
  const waiting = codeOf(pull(BROADCASTING, 1));
  a.node.loseAll();
  a.node.hold = false;
  a.state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
  expect(await waiting).toBe('HA_NOT_AVAILABLE');
  await failOver();
  expect(await pull(BROADCASTING, 1)).toBe('bc');
});

test('a gRPC member holds what it has not been sent for as long as it subscribes to the topic', async () => {
  const { cursors, pulls, subscriptions } = a.service;
  const held = () => [...cursors.uncommitted()].filter(Boolean);
  await a.send('a', 'b');
  subscriptions.declared('c', 'g', new Map([['T', '*']]));
  const { signal } = new AbortController();
  const request = { ...QUEUE, offset: 0, batchSize: 8, pollingMs: 0, filter: ALL_MESSAGES, signal };
  await pulls.pullAs(request, 'c', (result) => ({ ...result, nextOffset: 1 }));
  subscriptions.declared('c', 'g', new Map(Object.entries({ T: '*', U: '*' })));
  a.clock.nowMs += 11 * 60_000;
  subscriptions.seen('c', 'g');
  await a.clock.advance(60_000);
  expect(held()).toEqual([{ ...QUEUE, offset: 1 }]);
  subscriptions.declared('c', 'g', new Map([['U', '*']]));
  expect(held()).toEqual([]);
});
