import { expect, test } from '@jest/globals';
import { atOnce, createPrng, type Prng } from '@raftmq/base';
import { FileConsumeQueueStore, type FileConsumeQueueStoreOptions } from '@raftmq/broker-store';
import { SimDisk } from './disk.js';
import { World } from './world.js';

const SEEDS = 30;
const CRASHES_PER_SEED = 8;
const TIMES = { writeMinMs: 0.01, writeMaxMs: 0.1, syncMinMs: 0.1, syncMaxMs: 1 };
const TOPICS = ['A', 'B', 'C'];
const QUEUE_IDS = [0, 1];

/** The log positions of the messages of a topic, by queue ID and offset. */
type Positions = number[][];

function copyOf(topics: ReadonlyMap<string, Positions>): Map<string, Positions> {
  return new Map([...topics].map(([name, queues]) => [name, queues.map((one) => [...one])]));
}

/**
 * Appends, deletes topics and checkpoints concurrently, and crashes between two disk operations.
 * There is no log to repair the queues from, so the store alone must keep the last checkpoint.
 */
class Machine {
  readonly #random: Prng;
  readonly #world = new World(null);
  readonly #disk: SimDisk;
  readonly #options: Omit<FileConsumeQueueStoreOptions, 'disk'>;
  #store!: FileConsumeQueueStore;
  #topics = new Map<string, Positions>();
  #checkpoint = new Map<string, Positions>();
  #checkpointEnd = 0;
  #isSaving = false;
  #firstPosition = 0;
  #endPosition = 1;
  #isUpgraded = false;

  constructor(random: Prng) {
    this.#random = random;
    this.#disk = new SimDisk(this.#world, random.fork('disk'), TIMES);
    this.#options = {
      directory: '/queues',
      entriesPerFile: random.pick([3, 8, 1000]),
      openFilesMax: 2,
      journalLimits: {
        queueEntries: random.pick([2, 10, 1000]),
        totalEntries: random.pick([5, 1000]),
        slackBytes: random.pick([0, 100_000]),
      },
    };
  }

  async recover(): Promise<void> {
    const recovered = this.#open();
    await Promise.all([this.#world.run(() => false), recovered]);
    this.#topics = copyOf(this.#checkpoint);
    this.#isSaving = false;
    this.#expectQueues();
  }

  async workAndCrash(): Promise<void> {
    for (let left = this.#random.integer(1, 120); left > 0; left--) {
      this.#act();
      const lastStep = this.#world.steps + this.#random.integer(0, 4);
      await this.#world.run(() => this.#world.steps >= lastStep);
    }
    this.#expectQueues();
    this.#disk.processDied();
    if (this.#random.withProbability(0.7)) this.#disk.powerLoss();
  }

  async #open(): Promise<void> {
    const disk = this.#disk.attach({ node: 0, alive: true, pausedUntilMs: 0 });
    const store = await FileConsumeQueueStore.open({ ...this.#options, disk });
    for (const [topic, queueId] of [...store.queues()]) {
      const saved = this.#checkpoint.get(topic);
      if (saved === undefined) await store.deleteTopic(topic);
      else await store.truncate(topic, queueId, saved[queueId]!.length);
    }
    if (this.#isUpgraded) store.useJournal();
    this.#store = store;
  }

  #act(): void {
    const random = this.#random;
    const topic = random.pick(TOPICS);
    const action = random.integer(0, 99);
    if (action < 60) this.#append(topic, random.pick(QUEUE_IDS), random.pick([1, 1, 7]));
    else if (action < 90) this.#saveCheckpoint();
    else if (action < 92) {
      this.#topics.delete(topic);
      this.#checkpoint.delete(topic);
      void this.#store.deleteTopic(topic);
    } else if (action < 96) {
      this.#isUpgraded = true;
      this.#store.useJournal();
    } else if (!this.#isSaving && this.#isUpgraded) {
      this.#firstPosition = Math.max(this.#firstPosition, random.integer(0, this.#checkpointEnd));
      atOnce(this.#store.dropBelow(this.#firstPosition));
    }
  }

  #append(topic: string, queueId: number, count: number): void {
    if (!this.#topics.has(topic)) this.#topics.set(topic, [[], []]);
    const positions = this.#topics.get(topic)![queueId]!;
    for (let left = count; left > 0; left--) {
      this.#store.append(topic, queueId, positions.length, this.#endPosition, 1, 0);
      positions.push(this.#endPosition++);
    }
  }

  #saveCheckpoint(): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    const originals = new Map(this.#topics);
    const captured = copyOf(originals);
    const end = this.#endPosition;
    void this.#store.flush().then(() => {
      for (const [topic, positions] of originals)
        if (this.#topics.get(topic) !== positions) captured.delete(topic);
      this.#checkpoint = captured;
      this.#checkpointEnd = end;
      this.#isSaving = false;
    });
  }

  #expectQueues(): void {
    const isRetained = (position: number): boolean => position >= this.#firstPosition;
    const found = TOPICS.flatMap((topic) =>
      QUEUE_IDS.map((queueId) => [
        this.#store.maxOffset(topic, queueId),
        Array.from(this.#store.read(topic, queueId, 0, Infinity).positions).filter(isRetained),
      ]),
    );
    const expected = TOPICS.flatMap((topic) =>
      QUEUE_IDS.map((queueId) => {
        const positions = this.#topics.get(topic)?.[queueId] ?? [];
        return [positions.length, positions.filter(isRetained)];
      }),
    );
    expect(JSON.stringify(found)).toBe(JSON.stringify(expected));
  }
}

test('the ConsumeQueues keep the last checkpoint through kills and power losses', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const machine = new Machine(createPrng(seed));
    for (let crashes = 0; crashes < CRASHES_PER_SEED; crashes++) {
      await machine.recover();
      await machine.workAndCrash();
    }
    await machine.recover();
  }
});
