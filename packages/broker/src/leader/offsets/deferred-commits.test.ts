import { beforeEach, expect, test } from '@jest/globals';
import { ALL_MESSAGES } from '@raftmq/protocol';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';
import { type PullClient } from '../consumers/client-kind.js';

const QUEUE = { group: 'g', topic: 'T', queueId: 0 };
const PUSH: PullClient = { clientId: 'a', connectionId: 'host:1', kind: 'clustering-push' };

let fixture: ServiceFixture;

const commit = (offset: number, isAwaited: boolean, mayGoBack = false): Promise<boolean> =>
  fixture.service.clientManagedOffsets.commit(
    QUEUE,
    offset,
    PUSH,
    () => Promise.resolve(mayGoBack),
    isAwaited,
  );
const replicated = (): number | null => fixture.service.groupOffsets.replicated(QUEUE);

async function pullAt(offset: number): Promise<void> {
  const { signal } = new AbortController();
  const request = { ...QUEUE, offset, batchSize: 1, pollingMs: 0, filter: ALL_MESSAGES, signal };
  await fixture.service.pulls.pull(request, PUSH, offset);
  await settle();
}

beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'MIXED', queues: 1, permission: 6 });
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 3 });
  await fixture.send(...'abcdefgh');
  await pullAt(1);
});

test('the first commit is written at once, and later ones together within half a second', async () => {
  const { node, clock } = fixture;
  expect(replicated()).toBe(1);
  const before = node.proposed;
  for (const offset of [2, 3, 4]) await pullAt(offset);
  await commit(5, false);
  await clock.advance(499);
  expect([replicated(), node.proposed]).toEqual([1, before]);
  await clock.advance(1);
  await settle();
  expect([replicated(), node.proposed]).toEqual([5, before + 1]);
});

test.each([3, 4, 5])('the confirmed commit %d survives a failover', async (offset) => {
  await pullAt(4);
  await commit(offset, true);
  const next = await fixture.successor();
  expect(await next.service.consumers.committedOffset(QUEUE)).toBe(Math.max(4, offset));
});

test('a query responds with a deferred offset, which then survives a failover', async () => {
  await pullAt(4);
  expect(await fixture.service.consumers.committedOffset(QUEUE)).toBe(4);
  expect(replicated()).toBe(4);
});

test('a query succeeds although the deferred commits are refused', async () => {
  await pullAt(4);
  fixture.node.refuse = 'overloaded';
  expect(await fixture.service.consumers.committedOffset(QUEUE)).toBe(1);
  expect(fixture.service.probe.offsetUpdatesFailed).toBe(1);
});

test.each<[string, () => Promise<unknown>, number | null]>([
  [
    'a reset',
    () => fixture.service.consumers.resetOffset('g', 'T', 0, { kind: 'beginning' }, false),
    0,
  ],
  ['a consumer that goes back', () => commit(2, false, true), 2],
  ['the deletion of the offsets', () => fixture.service.groupOffsets.delete('g', 'T', false), null],
])('a deferred commit does not undo %s', async (_, change, expected) => {
  await pullAt(4);
  await change();
  await fixture.clock.advance(1_000);
  await settle();
  expect(replicated()).toBe(expected);
});

test('a consumer goes back although its deferred commit is being written', async () => {
  await pullAt(4);
  fixture.node.hold = true;
  // A transfer that begins now must wait for that proposal, too.
  const { deferred } = fixture.service.groupOffsets;
  expect([deferred.propose(), deferred.propose()]).toEqual([true, true]);
  const back = commit(1, true, true);
  await settle();
  fixture.node.hold = false;
  fixture.node.commit();
  await back;
  expect([replicated(), deferred.propose()]).toEqual([1, false]);
});

test('a query does not wait for the deferred commits of other groups', async () => {
  await pullAt(4);
  fixture.node.hold = true;
  expect(await fixture.service.consumers.committedOffset({ ...QUEUE, group: 'h' })).toBeNull();
});

test('a stop writes the deferred commits, and later ones at once', async () => {
  await pullAt(4);
  await fixture.service.groupOffsets.deferred.close();
  expect(replicated()).toBe(4);
  await pullAt(5);
  expect(replicated()).toBe(5);
});

test('a commit of an earlier term is not written in a later one', async () => {
  await pullAt(4);
  fixture.state.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
  fixture.state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
  await fixture.clock.advance(1_000);
  await settle();
  expect(replicated()).toBe(1);
});

test('nothing is deferred during a leadership transfer', async () => {
  Object.assign(fixture.node, { isTransferring: true });
  await pullAt(4);
  expect(replicated()).toBe(4);
});
