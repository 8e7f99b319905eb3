import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ALL_MESSAGES, tagFilter } from '@raftmq/protocol';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';

let fixture: ServiceFixture;
beforeEach(async () => {
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
});
afterEach(() => fixture.service.stop());

async function nextLeader(): Promise<void> {
  const { state } = fixture;
  state.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
  state.roleChanged({ role: 'leader', term: 3, leaderId: 0, writable: true });
  await settle();
}

const bodies = async (filter = ALL_MESSAGES): Promise<readonly string[]> =>
  (await fixture.receive({ filter })).map(({ body }) => body);

test.each([false, true])(
  'skipped messages stay skipped with another filter and a new leader (in order: %s)',
  async (fifo) => {
    await fixture.service.metadata.putGroup({ name: 'g', fifo, maxAttempts: 17 });
    await fixture.sendTagged(['a1', 'a'], ['b1', 'b'], ['b2', 'b']);
    const [first] = await fixture.receive({ filter: tagFilter(['a']) });
    await fixture.ack('g', first!.handle);
    expect(await bodies(tagFilter(['a']))).toEqual([]);
    await fixture.clock.advance(5_000);
    await nextLeader();
    await fixture.sendTagged(['b3', 'b']);
    expect(await bodies()).toEqual(['b3']);
  },
);

test('progress is written once, and only where messages were skipped', async () => {
  // The first call makes the group known in the topic, which is an entry of its own.
  await bodies(tagFilter(['a']));
  await fixture.sendTagged(['b1', 'b']);
  await bodies(tagFilter(['a']));
  await fixture.clock.advance(5_000);
  const { lastIndex } = fixture.node.log;
  for (let i = 0; i < 5; i++) {
    await bodies(tagFilter(['a']));
    await fixture.clock.advance(5_000);
  }
  expect(fixture.node.log.lastIndex).toBe(lastIndex);
});

test('a call that waits in the meantime gets new messages', async () => {
  await fixture.sendTagged(['b1', 'b']);
  const waiting = fixture.receive({ filter: tagFilter(['a']), pollingMs: 20_000 });
  fixture.node.hold = true;
  await fixture.clock.advance(5_000);
  const sent = fixture.sendTagged(['a1', 'a']);
  fixture.node.hold = false;
  fixture.node.commit();
  await sent;
  expect(await waiting).toMatchObject([{ body: 'a1' }]);
});
