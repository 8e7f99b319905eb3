import { deepStrictEqual as same, ok } from 'node:assert';
import { test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import {
  keyTerm,
  messageIdTerm,
  queueRangeTerm,
  STRIPE_SIZE_BYTES,
} from '../messageindex/term-collector.js';
import { isUnavailable } from './local-part.js';
import { type ArchiveFileInfo } from './ports.js';
import { ArchiveFixture, type LoggedRecord } from './testing/archive-fixture.js';

const SEEDS = 8;
const TOPICS = ['a', 'b', 'rare'];
const EVERYTHING = { fromPosition: 0, endPosition: Infinity, ascending: true, countMax: 10_000 };
const stripeOf = (position: number): number => Math.floor(position / STRIPE_SIZE_BYTES);

/** Changes an archive at random, and compares every kind of read with the records of the log. */
class Model {
  /** Positions cross a multiple of 2^32, and with it the start of a stripe. */
  readonly f = new ArchiveFixture(2 ** 33 - 30_000);
  readonly lost = new Set<LoggedRecord>();
  readonly below: (end: number) => number;
  readonly pageRows: number;

  constructor(seed: number) {
    const prng = createPrng(seed);
    this.below = (end) => Math.floor(prng.next() * end);
    this.pageRows = this.pick([1, 5, 64]);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }

  live(): LoggedRecord[] {
    return [...this.f.records.values()].filter((record) => this.f.isLive(record));
  }

  async open(): Promise<void> {
    const cacheBytes = this.pick([20_000, 1_000_000]);
    await this.f.open({
      limits: {
        blockCacheBytes: cacheBytes,
        pageCacheBytes: cacheBytes,
        openFilesMax: 3,
        pageRows: this.pageRows,
      },
    });
  }

  async grow(): Promise<void> {
    const { f, below } = this;
    f.limits = {
      blockBytes: this.pick([500, 4000]),
      pageRows: this.pageRows,
      bufferBytes: this.pick([1, 1e6]),
      codec: this.pick(['none', 'deflate'] as const),
    };
    for (let entries = 1 + below(10); entries > 0; entries--) {
      const topic = TOPICS[below(9) >> 2]!;
      const queueId = below(3);
      const plans = Array.from({ length: below(7) }, () => ({
        topic,
        queueId: below(5) === 0 ? -1 : queueId,
        key: `k${below(3)}`,
        body: Buffer.alloc(1 + below(below(10) === 0 ? 5000 : 100), 'body'),
      }));
      const isTombstone = below(20) === 0;
      for (const record of f.append(plans, isTombstone)) if (isTombstone) this.lost.add(record);
      if (below(8) === 0) f.roll();
    }
    const files = below(4) === 0 ? f.catalog.files.slice(-1) : [];
    await f.archive({ files, endPosition: f.endPosition });
  }

  trim(): void {
    const { topic, topicEpoch, queueId, offset, position } =
      this.pick([...this.f.records.values()]) ?? {};
    const live = this.f.topics.get(topic);
    if (live === undefined || live.epoch !== topicEpoch) return;
    const startOffsets = [0, 1, 2].map((id) =>
      Math.max(live.startOffsets[id] ?? 0, id === queueId ? offset + 1 : 0),
    );
    const commandsFromPosition = Math.max(live.commandsFromPosition, position);
    if (this.below(8) === 0) this.f.setTopic(topic, { epoch: topicEpoch + 1, startOffsets: [] });
    else this.f.setTopic(topic, { startOffsets, commandsFromPosition });
  }

  async merge(): Promise<void> {
    const { f, below } = this;
    const from = below(f.catalog.files.length);
    const file = await f.write({ files: f.catalog.files.slice(from, from + 1 + below(3)) });
    f.list(file);
    await this.removeUnlisted((position) => position < file.fromPosition);
    // The older files serve the reads until the replica holds the new one.
    if (below(2) === 0) await this.check();
    await f.store.add(file);
    for (const record of f.records.values()) {
      const { position, queueId, messageId } = record;
      if (f.isLive(record) || queueId < 0) continue;
      if (position < file.fromPosition || position >= file.endPosition) continue;
      same(await f.store.recordAt(position), null);
      same((await f.store.find(messageIdTerm(messageId), EVERYTHING)).positions, []);
    }
  }

  async removeUnlisted(startsAt: (position: number) => boolean = () => true): Promise<void> {
    const { store, catalog } = this.f;
    for (const { name, info } of store.local())
      if (startsAt(info?.fromPosition ?? 0) && !catalog.files.some((file) => file.name === name))
        await store.remove(name);
  }

  /** Damage makes reads fail, never wrong. An index part is rebuilt, and a job loses only what cannot be read. */
  async damage(): Promise<void> {
    const { f } = this;
    await this.removeUnlisted();
    const file = this.pick(f.catalog.files);
    const part = this.pick(['data', 'index'] as const);
    const at = this.below(file[part].sizeBytes);
    f.flipBit(f.path(file, part), at);
    await this.open();
    const unreadable: LoggedRecord[] = [];
    for (const record of this.live()) {
      await this.checkRecord(record).catch((error: unknown) => {
        if (!isUnavailable(error)) throw error;
        unreadable.push(record);
      });
    }
    if (unreadable.length > 0) ok(f.store.isDamaged(file.name));
    if (part === 'index') return this.rebuildIndex(file);
    for (const record of unreadable) this.lost.add(record);
    await f.combine([file], { acceptsLoss: unreadable.length > 0 });
    await this.removeUnlisted();
  }

  /** The store refuses an index part that differs from the one that the job wrote. */
  async rebuildIndex(file: ArchiveFileInfo): Promise<void> {
    const { repair } = this.f.store;
    await repair.assemble(file, 'index', await repair.localCopies(file.name, 'data'));
  }

  async checkRecord(logged: LoggedRecord): Promise<void> {
    const { store } = this.f;
    const { record, position, storeTimestampMs, entryPosition, offset, tagHash } = logged;
    const isLost = this.lost.has(logged);
    same(
      await store.recordAt(position),
      isLost ? null : { record, position, storeTimestampMs, entryPosition },
    );
    if (logged.queueId < 0) return;
    const { positions, sizesBytes, tagHashes } = store.readQueue(logged, offset, 1);
    same(await store.readRecord(positions[0]!, sizesBytes[0]!), isLost ? null : record);
    if (isLost) return;
    same(tagHashes, [tagHash]);
    same(store.cachedRecord(position, record.length), record);
  }

  checkQueue(queue: readonly LoggedRecord[]): void {
    const { store } = this.f;
    const [first] = queue;
    if (first === undefined) return;
    const positions: number[] = [];
    while (positions.length < queue.length)
      positions.push(
        ...store.readQueue(first, first.offset + positions.length, 1 + this.below(9)).positions,
      );
    same(
      positions,
      queue.map((r, i) => (this.lost.has(r) ? positions[i] : r.position)),
    );
    same(
      positions,
      positions.toSorted((a, b) => a - b),
    );
    const timeMs = this.pick(queue).storeTimestampMs + this.below(2);
    const last = queue.findLast((r) => r.storeTimestampMs < timeMs && !this.lost.has(r));
    same(
      Math.max(first.offset, store.offsetAt(first, timeMs)),
      last ? last.offset + 1 : first.offset,
    );
  }

  async checkSearches(topic: string, records: readonly LoggedRecord[]): Promise<void> {
    const { f, below } = this;
    const isLive = (position: number): boolean => f.isLive(f.records.get(position)!);
    const fromPosition = f.catalog.startPosition + below(f.endPosition - f.catalog.startPosition);
    const range = { ...EVERYTHING, fromPosition, endPosition: fromPosition + below(40_000) };
    const inRange = records.filter(
      (r) => r.entryPosition >= fromPosition && r.entryPosition < range.endPosition,
    );
    const { positions } = await f.store.find(keyTerm(topic, 'k0'), range);
    same(
      positions.filter(isLive),
      inRange.filter((r) => r.queueId >= 0 && r.key === 'k0').map((r) => r.position),
    );
    same(await f.store.find(keyTerm(topic, 'k0'), { ...range, ascending: false, countMax: 3 }), {
      positions: positions.toReversed().slice(0, 3),
      missingBytes: 0,
    });
    for (const filter of [topic, null]) {
      const commands: number[] = [];
      for await (const { position } of f.store.commands(filter, range))
        if (filter !== null || f.records.get(position)!.topic === topic) commands.push(position);
      same(
        commands.filter(isLive),
        inRange.filter((r) => r.queueId < 0).map((r) => r.position),
      );
    }
    // A lost command takes the term of its stripe with it.
    if ([...this.lost].some((r) => r.topic === topic && r.queueId < 0)) return;
    const stripes = (await f.store.find(queueRangeTerm(topic, 0, 0), EVERYTHING)).positions;
    for (const { entryPosition } of records.filter((r) => r.queueId < 0))
      ok(stripes.some((at) => at <= entryPosition && stripeOf(at) === stripeOf(entryPosition)));
  }

  async check(): Promise<void> {
    for (const topic of TOPICS) {
      const records = this.live().filter((r) => r.topic === topic);
      for (const record of records) await this.checkRecord(record);
      for (const id of [0, 1, 2]) this.checkQueue(records.filter((r) => r.queueId === id));
      await this.checkSearches(
        topic,
        records.filter((r) => !this.lost.has(r)),
      );
    }
  }
}

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  'the archive returns what the log had, seed %i',
  async (seed) => {
    const model = new Model(seed);
    try {
      await model.open();
      await model.grow();
      for (let step = 0; step < 24; step++)
        await model[
          model.pick(['grow', 'grow', 'grow', 'trim', 'trim', 'merge', 'damage', 'open'] as const)
        ]();
      for (const file of model.f.catalog.files) await model.rebuildIndex(file);
      await model.check();
    } finally {
      await model.f.remove();
    }
  },
);
