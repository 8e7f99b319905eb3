import { describe, expect, it } from '@jest/globals';
import { Group, NarrowLink, TestProposal, type Member } from './testing/group.js';

const LEASE_MS = 900;

/** A group whose links all carry `bytesPerMs`. */
async function narrowGroup(bytesPerMs: number): Promise<{ group: Group; leader: Member }> {
  const group = new Group(3);
  for (const from of [0, 1, 2])
    for (const to of [0, 1, 2]) group.links.set(`${from}>${to}`, new NarrowLink(bytesPerMs));
  return { group, leader: await group.startAndElect() };
}

/** Keeps `senders` proposals in flight for a while; returns the bytes that were committed. */
async function produce(
  group: Group,
  leader: Member,
  { senders, sizeBytes, lengthMs }: { senders: number; sizeBytes: number; lengthMs: number },
): Promise<number> {
  const endMs = group.nowMs + lengthMs;
  let committedBytes = 0;
  const waiting = new Set<TestProposal>();
  while (group.nowMs < endMs) {
    for (const proposal of waiting) {
      if (proposal.outcome === 'open') continue;
      expect(proposal.outcome).toBe('committed');
      waiting.delete(proposal);
      committedBytes += sizeBytes;
    }
    while (waiting.size < senders) {
      const proposal = new TestProposal(sizeBytes);
      waiting.add(proposal);
      leader.driver.propose(proposal);
    }
    await group.pass(20);
  }
  return committedBytes;
}

describe('links that carry less than producers send', () => {
  it.each([
    ['64 messages of 256 KiB at a time on 100 Mbit/s', 12_500, 64, 262_144],
    ['messages of 4 MB, one after the other, on 20 Mbit/s', 2_500, 1, 4_000_000],
    ['messages of 1 MB, one after the other, on 2 Mbit/s', 250, 1, 1_000_000],
  ])('keep their leader and make progress: %s', async (_, bytesPerMs, senders, sizeBytes) => {
    const { group, leader } = await narrowGroup(bytesPerMs);
    const { term } = leader.driver.role;
    const lengthMs = 12_000;
    const committedBytes = await produce(group, leader, { senders, sizeBytes, lengthMs });
    expect(group.leader()).toBe(leader);
    expect(leader.driver.role.term).toBe(term);
    // The last message may be on its way, and the first ones find out what the link carries.
    expect(committedBytes + sizeBytes).toBeGreaterThan(0.8 * bytesPerMs * lengthMs);
  });

  it('limit the backlog of a follower whose link stalls, while the others continue', async () => {
    const { group, leader } = await narrowGroup(12_500);
    const load = { senders: 8, sizeBytes: 262_144, lengthMs: 3_000 };
    await produce(group, leader, load);
    const id = group.members.indexOf(leader);
    const stalled = group.links.get(`${id}>${(id + 1) % 3}`)!;
    stalled.bytesPerMs = 0.001;
    stalled.pendingBytesMax = 0;
    const committedBytes = await produce(group, leader, load);
    expect(group.leader()).toBe(leader);
    expect(committedBytes).toBeGreaterThan(12_500 * 2_000);
    // What the link carried within a share of the lease before it stalled.
    expect(stalled.pendingBytesMax).toBeLessThan(12_500 * (LEASE_MS / 2));
  });
});
