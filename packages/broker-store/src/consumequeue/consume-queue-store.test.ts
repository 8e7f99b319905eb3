import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { atOnce, createPrng, nodeDisk } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  FileConsumeQueueStore,
  topicDirectory,
  type FileConsumeQueueStoreOptions,
} from './consume-queue-store.js';

let directory = '';
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-queues-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const open = (entriesPerFile = 8, openFilesMax = 2): Promise<FileConsumeQueueStore> =>
  FileConsumeQueueStore.open({
    disk: withFileRules(nodeDisk),
    directory,
    entriesPerFile,
    openFilesMax,
  });

test('a queue whose messages are all deleted keeps its offset across restarts', async () => {
  for (const offset of [1, 8, 9, 20]) {
    const index = await open();
    index.startAt(`T${offset}`, 0, offset);
    expect([index.minOffset(`T${offset}`, 0), index.maxOffset(`T${offset}`, 0)]).toEqual([
      offset,
      offset,
    ]);
    expect(index.read(`T${offset}`, 0, 0, 9).count).toBe(0);
    await index.flush();
    await index.close();
    const again = await open();
    atOnce(again.dropBelow(1));
    expect([again.minOffset(`T${offset}`, 0), again.maxOffset(`T${offset}`, 0)]).toEqual([
      offset,
      offset,
    ]);
    fill(again, `T${offset}`, 0, offset, offset + 9);
    expectEntries(again, `T${offset}`, 0, offset, 9);
    await again.close();
  }
});

/** Entry i of a queue is at position 1000 + 100 i. */
function fill(
  index: FileConsumeQueueStore,
  topic: string,
  queueId: number,
  fromOffset: number,
  endOffset: number,
): void {
  for (let i = fromOffset; i < endOffset; i++)
    index.append(topic, queueId, i, 1000 + 100 * i, 100 + i, (i % 3) - 1);
}

function expectEntries(
  index: FileConsumeQueueStore,
  topic: string,
  queueId: number,
  fromOffset: number,
  count: number,
): void {
  const slice = index.read(topic, queueId, fromOffset, count);
  expect(slice.count).toBe(count);
  for (let i = 0; i < count; i++) {
    const offset = fromOffset + i;
    expect(slice.positions[i]).toBe(1000 + 100 * offset);
    expect(slice.sizesBytes[i]).toBe(100 + offset);
    expect(slice.tagHashes[i]).toBe((offset % 3) - 1);
  }
}

describe('FileConsumeQueueStore', () => {
  test('reads across memory and several files, before and after flushes', async () => {
    const index = await open();
    fill(index, 'T', 0, 0, 20);
    await index.flush();
    fill(index, 'T', 0, 20, 37);
    expectEntries(index, 'T', 0, 0, 37);
    await index.flush();
    await index.flush();
    expect(index.tailSizeBytes()).toBe(0);
    expectEntries(index, 'T', 0, 5, 30);
    expect(index.read('T', 0, 30, 100).count).toBe(7);
    expect(index.read('unknown', 0, 0, 5).count).toBe(0);
    await index.close();
  });

  test('appends that arrive during a flush are neither lost nor written twice', async () => {
    const index = await open();
    fill(index, 'T', 1, 0, 11);
    const flushing = index.flush();
    fill(index, 'T', 1, 11, 29);
    await flushing;
    expectEntries(index, 'T', 1, 0, 29);
    await index.flush();
    await index.close();
    const reopened = await open();
    expect(reopened.maxOffset('T', 1)).toBe(29);
    expectEntries(reopened, 'T', 1, 0, 29);
    await reopened.close();
  });

  test('is truncated at recovery, and ignores entries that are replayed twice', async () => {
    const index = await open();
    fill(index, 'T', 0, 0, 30);
    await index.flush();
    await index.close();
    const reopened = await open();
    await reopened.truncate('T', 0, 13);
    expect(reopened.maxOffset('T', 0)).toBe(13);
    fill(reopened, 'T', 0, 10, 25);
    expectEntries(reopened, 'T', 0, 0, 25);
    await reopened.flush();
    await reopened.close();
    const again = await open();
    await again.truncate('T', 0, 25);
    expectEntries(again, 'T', 0, 0, 25);
    await again.close();
  });

  test('notices any flipped bit of an entry, zeros, and an entry in the place of another', async () => {
    const index = await open();
    fill(index, 'T', 0, 2, 8);
    await index.flush();
    await index.flush();
    const path = join(directory, topicDirectory('T'), '0', '0'.repeat(20));
    const good = readFileSync(path);
    const at = 32 + 2 * 20;
    const flipped = Array.from({ length: 160 }, (_, bit) => {
      const bytes = Buffer.from(good);
      bytes[at + (bit >> 3)]! ^= 1 << (bit & 7);
      return bytes;
    });
    const replaced = [0, good.subarray(at + 20)].map((by) =>
      Buffer.from(good).fill(by, at, at + 20),
    );
    for (const bytes of [...flipped, ...replaced]) {
      writeFileSync(path, bytes, { flag: 'r+' });
      expect(() => index.read('T', 0, 0, 8)).toThrow('offset 2 is damaged');
    }
    await index.close();
  });

  test('refuses a gap', async () => {
    const index = await open();
    fill(index, 'T', 0, 0, 3);
    expect(() => index.append('T', 0, 4, 1, 1, 0)).toThrow('dense');
    await index.close();
  });

  test('ignores data after a damaged file header or a torn entry', async () => {
    const index = await open();
    fill(index, 'T', 0, 0, 24);
    await index.flush();
    await index.close();
    const queue = join(directory, topicDirectory('T'), '0');
    const [, second, third] = readdirSync(queue).sort();
    truncateSync(join(queue, third!), 32 + 20 * 3 + 7);
    let reopened = await open();
    expect(reopened.maxOffset('T', 0)).toBe(19);
    await reopened.close();
    writeFileSync(join(queue, second!), Buffer.alloc(64));
    reopened = await open();
    expect(reopened.maxOffset('T', 0)).toBe(8);
    expectEntries(reopened, 'T', 0, 0, 8);
    await reopened.close();
  });

  test('reads the file that took the place of a damaged one, not the one it had open', async () => {
    const first = await open();
    fill(first, 'T', 0, 0, 16);
    await first.flush();
    await first.close();
    truncateSync(join(directory, topicDirectory('T'), '0', '00000000000000000008'), 10);
    const second = await open(8, 128);
    await second.deleteTopic('T');
    fill(second, 'T', 0, 0, 16);
    await second.flush();
    await second.flush();
    expectEntries(second, 'T', 0, 0, 16);
    await second.close();
  });

  test('a topic that is recreated before a flush has begun keeps its new files', async () => {
    const index = await open(8, 1);
    fill(index, 'T', 0, 0, 10);
    await index.flush();
    const flushed = index.flush();
    const deleted = index.deleteTopic('T');
    fill(index, 'T', 0, 0, 20);
    await Promise.all([flushed, deleted]);
    // The second one finds nothing new: what is read then comes from the files.
    await index.flush();
    await index.flush();
    expectEntries(index, 'T', 0, 0, 20);
    await index.close();
    const reopened = await open(8, 1);
    expectEntries(reopened, 'T', 0, 0, 20);
    await reopened.close();
  });

  test('drops offsets whose messages are gone, with their files', async () => {
    const index = await open();
    fill(index, 'T', 0, 0, 40);
    await index.flush();
    atOnce(index.dropBelow(1000 + 100 * 19 - 50));
    expect(index.minOffset('T', 0)).toBe(19);
    expect(index.read('T', 0, 0, 2).fromOffset).toBe(19);
    expectEntries(index, 'T', 0, 19, 21);
    expect(index.countTags('T', 0, 0, 99, new Set([-1, 0]))).toBe(14);
    expect(index.countTags('U', 0, 0, 99, new Set([-1, 0]))).toBe(0);
    await index.close();
    expect(readdirSync(join(directory, topicDirectory('T'), '0')).sort()[0]).toBe(
      '16'.padStart(20, '0'),
    );
  });

  test('an empty queue begins where the log begins', async () => {
    const index = await open();
    fill(index, 'T', 0, 1005, 1010);
    expect([index.minOffset('T', 0), index.maxOffset('T', 0)]).toEqual([1005, 1010]);
    await index.flush();
    expectEntries(index, 'T', 0, 1005, 5);
    await index.close();
  });

  test('keeps topics apart that differ only in case, and forgets a deleted one', async () => {
    const index = await open();
    fill(index, 'orders', 0, 0, 3);
    fill(index, 'Orders', 0, 0, 5);
    fill(index, '%DLQ%a|b', 2, 0, 2);
    await index.flush();
    await index.deleteTopic('Orders');
    await index.close();
    appendFileSync(join(directory, 'stray-file'), 'x');
    const reopened = await open();
    expect([...reopened.queues()].sort()).toEqual([
      ['%DLQ%a|b', 2],
      ['orders', 0],
    ]);
    await reopened.close();
  });

  test.each([1, 2, 3, 4])('behaves like a plain array under random use, seed %i', async (seed) => {
    const random = createPrng(seed);
    let index = await open(random.integer(1, 9), 1);
    const model: number[] = [];
    for (let step = 0; step < 300; step++) {
      const action = random.integer(0, 9);
      if (action < 6) {
        const position = step * 1000 + 1;
        index.append('T', 0, model.length, position, 1, step);
        model.push(position);
      } else if (action < 8) {
        await index.flush();
      } else {
        const from = random.integer(0, model.length);
        const count = random.integer(0, 12);
        expect(Array.from(index.read('T', 0, from, count).positions)).toEqual(
          model.slice(from, from + count),
        );
        // The tag hash of a message is its step, its position a thousand times that.
        const hashes = new Set(model.filter((_, i) => i % 3 === 0).map((at) => (at - 1) / 1000));
        expect(index.countTags('T', 0, from, from + count, hashes)).toBe(
          model.slice(from, from + count).filter((at) => hashes.has((at - 1) / 1000)).length,
        );
      }
    }
    await index.flush();
    await index.close();
    index = await open(random.integer(1, 9), 1);
    await index.close();
  });
});

describe('the journal', () => {
  const journalPath = (): string => `${directory}/journal`;
  const filePath = (topic: string, start: number): string =>
    `${directory}/${topicDirectory(topic)}/0/${String(start).padStart(20, '0')}`;

  async function openJournaled(
    options: Partial<FileConsumeQueueStoreOptions> = {},
  ): Promise<FileConsumeQueueStore> {
    const store = await FileConsumeQueueStore.open({
      disk: withFileRules(nodeDisk),
      directory,
      entriesPerFile: 8,
      journalLimits: { queueEntries: 10 },
      ...options,
    });
    store.useJournal();
    return store;
  }

  /** Topic `long` has three files and two entries in the journal; topic `short` has no file. */
  async function writeTwoTopics(): Promise<void> {
    const store = await openJournaled();
    fill(store, 'long', 0, 0, 20);
    fill(store, 'short', 0, 0, 3);
    await store.flush();
    fill(store, 'long', 0, 20, 22);
    await store.flush();
    await store.close();
  }

  test('is not written before it is switched on', async () => {
    const store = await open();
    fill(store, 'T', 0, 0, 3);
    await store.flush();
    expect(readdirSync(directory)).toEqual([topicDirectory('T')]);
    store.useJournal();
    fill(store, 'T', 0, 3, 5);
    await store.flush();
    await store.close();
    const reopened = await open();
    expectEntries(reopened, 'T', 0, 0, 5);
    expect(statSync(filePath('T', 0)).size).toBe(32 + 3 * 20);
    await reopened.close();
  });

  test('is the only file that a flush of many queues writes', async () => {
    const store = await openJournaled();
    for (let queueId = 0; queueId < 5000; queueId++) fill(store, 'T', queueId, 0, 2);
    await store.flush();
    await store.close();
    expect(readdirSync(directory)).toEqual(['journal']);
    const reopened = await openJournaled();
    expect([...reopened.queues()]).toHaveLength(5000);
    expectEntries(reopened, 'T', 4999, 0, 2);
    await reopened.close();
  });

  test('lets a start skip the files of the queues', async () => {
    await writeTwoTopics();
    const openSync = jest.fn((path: string) => nodeDisk.openSync(path));
    const store = await openJournaled({ disk: { ...nodeDisk, openSync } });
    expect([store.maxOffset('long', 0), store.mayLackFirstFile('long', 0)]).toEqual([22, false]);
    expect(openSync).not.toHaveBeenCalled();
    expectEntries(store, 'long', 0, 0, 22);
    await store.close();
  });

  test('stays within its limits, as does the memory', async () => {
    const journalLimits = { queueEntries: 1000, totalEntries: 40, slackBytes: 500 };
    const store = await openJournaled({ entriesPerFile: 1000, journalLimits });
    const baseBytesMax = 32 + 4 * 39 + 40 * 20;
    const checkpointBytes = 8 + 4 * (39 + 3 * 20);
    for (let offset = 0; offset < 90; offset += 3) {
      for (let queueId = 0; queueId < 4; queueId++) fill(store, 'T', queueId, offset, offset + 3);
      await store.flush();
      expect(statSync(journalPath()).size).toBe(store.journalSizeBytes);
      expect(store.journalSizeBytes).toBeLessThan(2 * baseBytesMax + 500 + checkpointBytes);
      expect(store.tailSizeBytes()).toBeLessThan(2 * (40 + 4 * 8) * 20);
    }
    expect(store.counters.journalRewrites).toBeLessThan(10);
    expect(store.counters.queueWrites).toBeLessThan(30);
    await store.close();
  });

  test('yields shorter queues, never wrong entries, whichever byte is damaged', async () => {
    await writeTwoTopics();
    const good = readFileSync(journalPath());
    const copy = mkdtempSync(join(tmpdir(), 'raftmq-queues-'));
    try {
      for (let at = 0; at < good.length; at += 7) {
        cpSync(directory, copy, { recursive: true });
        writeFileSync(join(copy, 'journal'), Buffer.from(good).fill(good[at]! ^ 4, at, at + 1));
        const store = await openJournaled({ directory: copy });
        expect(store.maxOffset('long', 0)).toBeLessThan(22);
        for (const topic of ['long', 'short'])
          expectEntries(store, topic, 0, 0, store.maxOffset(topic, 0));
        await store.close();
      }
    } finally {
      rmSync(copy, { recursive: true });
    }
  });

  test.each([
    [0, { minOffset: 8, maxOffset: 22, mayLackFirstFile: true }],
    [8, { minOffset: 0, maxOffset: 8, mayLackFirstFile: false }],
    [16, { minOffset: 0, maxOffset: 16, mayLackFirstFile: false }],
  ])('lets a start notice that the file from offset %i is missing', async (start, expected) => {
    await writeTwoTopics();
    rmSync(filePath('long', start));
    const store = await openJournaled();
    expect({
      minOffset: store.minOffset('long', 0),
      maxOffset: store.maxOffset('long', 0),
      mayLackFirstFile: store.mayLackFirstFile('long', 0),
    }).toEqual(expected);
    await store.close();
  });

  test('a file that is too short is reported by a read, and not written again', async () => {
    await writeTwoTopics();
    truncateSync(filePath('long', 16), 32 + 20);
    const store = await openJournaled({ onReadFailure: ({ path }) => rmSync(path) });
    expect(() => store.read('long', 0, 0, 22)).toThrow('offset 17 is damaged');
    fill(store, 'long', 0, 22, 40);
    await store.flush();
    await store.close();
    const reopened = await openJournaled();
    expect([reopened.maxOffset('long', 0), reopened.maxOffset('short', 0)]).toEqual([16, 3]);
    await reopened.close();
  });

  test.each([
    ['EIO: i/o error', true],
    ['EMFILE: too many open files', false],
  ])('a read that fails with %s is reported', async (message, isDamage) => {
    await writeTwoTopics();
    const reported: unknown[] = [];
    const openSync = (): never => {
      throw new Error(message);
    };
    const onReadFailure = (failure: unknown): void => void reported.push(failure);
    const store = await openJournaled({ disk: { ...nodeDisk, openSync }, onReadFailure });
    expect(() => store.read('long', 0, 0, 1)).toThrow(message);
    expect(reported).toMatchObject([{ store: 'queues', path: filePath('long', 0), isDamage }]);
    await store.close();
  });

  test('reports that it is damaged', async () => {
    await writeTwoTopics();
    truncateSync(journalPath(), 10);
    const reported: unknown[] = [];
    await (await openJournaled({ onReadFailure: (one) => void reported.push(one) })).close();
    expect(reported).toMatchObject([{ path: journalPath(), isDamage: true }]);
  });

  test('keeps the offset of a queue whose messages have all expired', async () => {
    const store = await openJournaled();
    store.startAt('T', 0, 21);
    await store.flush();
    await store.close();
    const reopened = await openJournaled();
    expect([reopened.minOffset('T', 0), reopened.maxOffset('T', 0)]).toEqual([21, 21]);
    fill(reopened, 'T', 0, 21, 40);
    await reopened.flush();
    await reopened.flush();
    expectEntries(reopened, 'T', 0, 21, 19);
    await reopened.close();
  });
});
