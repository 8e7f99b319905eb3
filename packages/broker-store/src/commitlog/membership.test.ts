import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import {
  encodeMembership,
  ENTRY_HEADER_SIZE_BYTES,
  entryType,
  sealEntry,
  type Entry,
  type Membership,
} from '@raftmq/raft';
import { makeEntries, makeEntriesBehind } from '../testing/entries.js';
import { LogFixture } from './testing/log-fixture.js';

let fixture: LogFixture;
beforeEach(() => {
  fixture = new LogFixture();
});
afterEach(() => fixture.remove());

/** An entry behind `last` that names replicas 0 to `count` - 1. */
function naming(last: Entry, count: number, before: Membership | null): Entry {
  const members = Array.from({ length: count }, (_, id) => ({
    id,
    voter: true,
    address: `h${id}`,
  }));
  const payload = encodeMembership({ members, removed: [9], before });
  return sealEntry(Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), payload]), {
    index: last.index + 1,
    term: last.term,
    position: last.position + last.frame.length,
    type: entryType.membership,
    storeTimestampMs: last.storeTimestampMs,
    recordCount: 0,
  });
}

describe('the group membership', () => {
  it('is known after a restart and when retention has deleted the entry, and after a snapshot install', async () => {
    const log = await fixture.open();
    expect(log.membership).toBeNull();
    const [first] = makeEntries({ count: 1 });
    const second = naming(first!, 3, null);
    await log.append([first!, second]);
    const rest = makeEntriesBehind(second, { count: 2_000 });
    await log.append(rest);
    const known = log.membership!;
    expect(known).toMatchObject({ index: 2, removed: [9], before: null });
    expect(known.members).toHaveLength(3);
    await log.close();

    const again = await fixture.open();
    expect(again.membership).toEqual(known);
    expect(again.base.membership).toBeNull();
    await again.compactThrough(1_500);
    expect(again.firstIndex).toBeGreaterThan(2);
    expect(again.membership).toEqual(known);
    const { base } = again;
    expect(base.membership).toEqual(known);
    await again.close();

    const shortened = await fixture.open();
    expect(shortened.membership).toEqual(known);
    await shortened.close();
    await fixture.begin(base);
    const installed = await fixture.open();
    expect(installed.membership).toEqual(known);
    await installed.close();
  });

  it('reverts when its entry is truncated, also after a restart and in an earlier file', async () => {
    const log = await fixture.open();
    const [first] = makeEntries({ count: 1 });
    const second = naming(first!, 3, null);
    await log.append([first!, second]);
    const before = log.membership;
    const third = naming(second, 4, before);
    await log.append([third, ...makeEntriesBehind(third, { count: 1_500 })]);
    expect(log.membership).toMatchObject({ index: 3, before: { index: 2 } });
    await log.close();
    const again = await fixture.open();
    expect(again.membership).toMatchObject({ index: 3 });
    await again.append(makeEntriesBehind(second, { count: 1, term: 2 }));
    expect(again.membership).toEqual(before);
    await again.append(makeEntriesBehind(first!, { count: 1, term: 3 }));
    expect(again.membership).toBeNull();
    await again.close();
  });
});
