import { describe, expect, test } from '@jest/globals';
import { createPrng, defaultsOf, silentLogger, type Prng } from '@raftmq/base';
import { javaStringHashCode, prepareStoredMessage } from '@raftmq/protocol';
import { type DeliveryGrant } from './deliveries/delivery.js';
import { NextOffsets, RecordsProposal, type ProposedRecord } from '../leader/common/proposals.js';
import { Checkpoints } from './checkpoints.js';
import { type Command } from './commands/index.js';
import { openBrokerState } from './recovery.js';
import {
  ManualClock,
  MemoryLog,
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  SingleNode,
  unexpectedFatal,
} from '../testing/single-node.js';
import { stateSettings } from './settings.js';
import { type BrokerStateMachine } from './state-machine.js';

const settings = defaultsOf(stateSettings);

interface Replica {
  readonly consumeQueues: MemoryConsumeQueueStore;
  readonly stateStore: MemoryStateStore;
  readonly state: BrokerStateMachine;
  readonly checkpoints: Checkpoints;
}

async function open(
  log: MemoryLog,
  clock: ManualClock,
  consumeQueues = new MemoryConsumeQueueStore(),
  stateStore = new MemoryStateStore(),
): Promise<Replica> {
  const logger = silentLogger;
  const state = await openBrokerState({
    stateStore,
    consumeQueues,
    log,
    logger,
    onFatal: unexpectedFatal,
  });
  const checkpoints = new Checkpoints({
    state,
    consumeQueues,
    stateStore,
    log,
    clock,
    logger,
    settings,
    onFatal: unexpectedFatal,
  });
  return { consumeQueues, stateStore, state, checkpoints };
}

/** Applies what the log has behind the state. */
function catchUp(state: BrokerStateMachine, log: MemoryLog, throughIndex = log.lastIndex): void {
  for (const entry of log.read(state.appliedIndex + 1, throughIndex)) state.apply(entry, null);
}

function contents(index: MemoryConsumeQueueStore): string {
  const queues = [...index.entries].filter(([, entries]) => entries.length > 0);
  return JSON.stringify(queues.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The saved rows of a replica, as another one has taken them over. */
function given(saved: MemoryStateStore, log: MemoryLog): MemoryStateStore {
  const store = new MemoryStateStore();
  store.appliedIndex = saved.appliedIndex;
  for (const [key, row] of saved.rows) store.rows.set(key, row);
  for (const [key, row] of saved.cold) store.cold.set(key, row);
  const { term, storeTimestampMs } = log.read(saved.appliedIndex, saved.appliedIndex)[0]!;
  store.installed = { term, storeTimestampMs };
  return store;
}

class Load {
  readonly clock = new ManualClock();
  readonly node = new SingleNode(this.clock);
  readonly prng: Prng;
  readonly leader: Replica;
  readonly log: MemoryLog;
  readonly offsets: NextOffsets;
  readonly leases: {
    name: { group: string; topic: string; queueId: number };
    leaseId: number;
    offset: number;
  }[] = [];

  /** @param log as the leader's checkpoints know it; `node.log` has the entries */
  constructor(seed: number, leader: Replica, log: MemoryLog) {
    this.prng = createPrng(seed);
    this.leader = leader;
    this.log = log;
    this.offsets = new NextOffsets(leader.state.tables);
    this.node.machines.push(leader.state);
  }

  static async start(seed: number): Promise<Load> {
    const log = new MemoryLog();
    return new Load(seed, await open(log, new ManualClock()), log);
  }

  propose(...records: readonly ProposedRecord[]): readonly unknown[] {
    let response: readonly unknown[] | null = null;
    this.node.hold = true;
    this.node.propose(
      new RecordsProposal(
        records,
        this.offsets,
        (results) => (response = results),
        (error) => {
          throw error;
        },
      ),
    );
    this.node.commit();
    return response!;
  }

  command(command: Command): unknown {
    return this.propose({ command })[0];
  }

  messages(topic: string, queueId: number, count: number): ProposedRecord[] {
    return Array.from({ length: count }, () => {
      const tag = this.prng.pick(['A', 'B', null]);
      const message = {
        messageId: `m${this.prng.integer(0, 1e9)}`,
        body: Buffer.alloc(this.prng.integer(1, 60), 1),
        tag,
        keys: [],
        userProperties: [],
        messageGroup: null,
        traceContext: null,
        bornTimestampMs: 1,
        bornHost: '',
        gzip: false,
      };
      return { message: prepareStoredMessage(message, topic), queueId };
    });
  }

  step(): void {
    const { prng } = this;
    this.clock.nowMs += prng.integer(0, 500);
    const topic = prng.pick(['T', 'U']);
    const name = { group: prng.pick(['g', 'og']), topic, queueId: prng.integer(0, 1) };
    const draw = prng.next();
    const row = this.leader.state.tables.topics.get(topic);
    if (row === undefined || draw < 0.05) {
      const config = { name: topic, type: 'NORMAL' as const, queues: 2, permission: 6 };
      this.command({ kind: 'put-topic', topic: config, ifMissing: true });
    } else if (draw < 0.07) this.command({ kind: 'delete-topic', name: topic });
    else if (draw < 0.12) {
      const group = {
        name: name.group,
        fifo: name.group === 'og',
        maxAttempts: prng.integer(3, 17),
      };
      this.command({ kind: 'put-group', group, ifMissing: false });
    } else if (draw < 0.4) this.propose(...this.messages(topic, name.queueId, prng.integer(1, 5)));
    else if (draw < 0.6) {
      const state = this.leader.state.tables.delivery(name.group, topic, name.queueId)?.state;
      const fromOffset = Math.min(
        state?.kind === 'ordered' ? state.committedOffset : (state?.nextOffset ?? 0),
        row.queues[name.queueId]?.endOffset ?? 0,
      );
      const count = Math.min(
        prng.integer(0, 4),
        (row.queues[name.queueId]?.endOffset ?? 0) - fromOffset,
      );
      const order = {
        clientId: 'c',
        autoRenew: prng.withProbability(0.5),
        attemptId: null,
        invisibleMs: 1_000,
      };
      const runs = [{ fromOffset, count, dropped: false }];
      const command = { kind: 'deliver' as const, ...name, ...order, epoch: row.epoch, runs };
      const grant = this.command({ ...command, endOffset: fromOffset + count }) as DeliveryGrant;
      for (const offset of grant.offsets)
        this.leases.push({ name, leaseId: grant.leaseId, offset });
    } else if (this.leases.length > 0) {
      const lease = prng.pick(this.leases.slice(-10));
      const { leaseId, offset } = lease;
      if (draw < 0.85) this.command({ kind: 'ack', ...lease.name, targets: [{ offset, leaseId }] });
      else if (draw < 0.92) {
        this.command({
          kind: 'change-invisible',
          ...lease.name,
          offsets: [offset],
          leaseId,
          invisibleMs: 50,
          suspend: false,
        });
      } else if (draw < 0.96) this.command({ kind: 'dead-letter', ...lease.name, offset });
      else
        this.command({
          kind: 'renew-leases',
          ...lease.name,
          leaseIds: [leaseId],
          invisibleMs: 9_000,
          release: false,
          known: draw < 0.98,
        });
    }
  }
}

describe('the state machine', () => {
  test.each([11, 12, 13, 14])(
    'seed %i: a follower, a restart and a rebuild reach the same digest',
    async (seed) => {
      const load = await Load.start(seed);
      const { log } = load.node;
      for (let i = 0; i < 9; i++) load.step();
      load.command({ kind: 'open-metadata', brokerGroup: 'broker-a', joined: false });
      const follower = await open(log, load.clock);
      let restarted = await open(log, load.clock);
      const digests = new Set<string>();
      for (let i = 0; i < 400; i++) {
        load.step();
        catchUp(follower.state, log);
        expect(follower.state.digest()).toBe(load.leader.state.digest());
        digests.add(follower.state.digest());
        if (load.prng.withProbability(0.1)) {
          catchUp(restarted.state, log);
          await restarted.checkpoints.save();
        }
        if (load.prng.withProbability(0.1)) {
          // Killed somewhere behind its checkpoint.
          catchUp(restarted.state, log);
          restarted = await open(log, load.clock, restarted.consumeQueues, restarted.stateStore);
          expect(restarted.state.appliedIndex).toBe(restarted.stateStore.appliedIndex);
          catchUp(restarted.state, log);
          expect(restarted.state.digest()).toBe(load.leader.state.digest());
        }
      }
      const rebuilt = await open(log, load.clock);
      catchUp(rebuilt.state, log);
      expect(rebuilt.state.digest()).toBe(load.leader.state.digest());
      expect(contents(rebuilt.consumeQueues)).toBe(contents(load.leader.consumeQueues));
      catchUp(restarted.state, log);
      // Files of deleted topics go with the next checkpoint.
      await restarted.checkpoints.stop();
      await rebuilt.checkpoints.stop();
      expect(contents(restarted.consumeQueues)).toBe(contents(rebuilt.consumeQueues));
      // Every kind of change shows in the digest.
      expect(digests.size).toBeGreaterThan(200);
    },
  );

  test('the digest tells messages at other positions apart', async () => {
    const digestOf = async (bodySizeBytes: number): Promise<string> => {
      const load = await Load.start(1);
      const config = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
      load.command({ kind: 'put-topic', topic: config, ifMissing: false });
      const message = { ...baseMessage, body: Buffer.alloc(bodySizeBytes) };
      load.propose({ message: prepareStoredMessage(message, 'T'), queueId: 0 });
      return load.leader.state.digest();
    };
    expect(await digestOf(10)).toBe(await digestOf(10));
    expect(await digestOf(10)).not.toBe(await digestOf(11));
  });

  test('topic list versions are comparable between replicas, and route changes are reported', async () => {
    const load = await Load.start(1);
    const { state } = load.leader;
    let notifications = 0;
    state.onRoute.add(() => notifications++);
    const config = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
    load.command({ kind: 'put-topic', topic: config, ifMissing: false });
    const version = state.appliedIndex;
    load.propose(...load.messages('T', 0, 3));
    expect([state.topicChanges.version, notifications]).toEqual([version, 1]);
    // A replica that joins later, or restarts, never claims less than it knows.
    const follower = await open(load.node.log, load.clock);
    catchUp(follower.state, load.node.log);
    expect(follower.state.topicChanges.version).toBe(version);
    load.command({ kind: 'delete-topic', name: 'T' });
    expect([state.topicChanges.version, notifications]).toEqual([state.appliedIndex, 2]);
    state.roleChanged({ role: 'follower', term: 2, leaderId: 1, writable: false });
    expect(notifications).toBe(3);
  });

  test('messages are indexed with their place, size and tag', async () => {
    const load = await Load.start(2);
    load.command({
      kind: 'put-topic',
      topic: { name: 'T', type: 'NORMAL', queues: 1, permission: 6 },
      ifMissing: false,
    });
    const message = prepareStoredMessage({ ...baseMessage, tag: 'TagA' }, 'T');
    expect(load.propose({ message, queueId: 0 }, { message, queueId: 0 })).toEqual([0, 1]);
    const { log } = load.node;
    const slice = load.leader.consumeQueues.read('T', 0, 0, 10);
    expect([...slice.sizesBytes]).toEqual([message.sizeBytes, message.sizeBytes]);
    expect(slice.tagHashes[0]).toBe(javaStringHashCode('TagA'));
    const record = log.cachedRecord(slice.positions[1]!, message.sizeBytes)!;
    expect(record.readBigInt64BE(28)).toBe(BigInt(slice.positions[1]!));
  });

  test('missing queue files are rebuilt from the log', async () => {
    const load = await Load.start(21);
    for (let i = 0; i < 200; i++) load.step();
    const { log } = load.node;
    const replica = await open(log, load.clock);
    catchUp(replica.state, log);
    await replica.checkpoints.stop();
    const again = await open(log, load.clock, new MemoryConsumeQueueStore(), replica.stateStore);
    expect(contents(again.consumeQueues)).toBe(contents(replica.consumeQueues));
    expect(contents(again.consumeQueues)).not.toBe('[]');
  });

  test('missing queue files are rebuilt when a log that has lost its end gets it again', async () => {
    const load = await Load.start(21);
    for (let i = 0; i < 200; i++) load.step();
    const { log } = load.node;
    const replica = await open(log, load.clock);
    catchUp(replica.state, log);
    await replica.checkpoints.stop();
    const lost = log.entries.splice(-100);
    const again = await open(log, load.clock, new MemoryConsumeQueueStore(), replica.stateStore);
    log.entries.push(...lost);
    catchUp(again.state, log);
    expect(contents(again.consumeQueues)).toBe(contents(replica.consumeQueues));
  });

  test('a queue that has lost its first file is rebuilt from the log', async () => {
    const load = await Load.start(7);
    const topic = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
    load.command({ kind: 'put-topic', topic, ifMissing: false });
    load.propose(...load.messages('T', 0, 3));
    await load.leader.checkpoints.save();
    const { consumeQueues, stateStore } = load.leader;
    consumeQueues.entries.get('T/0')!.shift();
    consumeQueues.starts.set('T/0', 1);
    await open(load.node.log, load.clock, consumeQueues, stateStore);
    expect(consumeQueues.read('T', 0, 0, 9)).toMatchObject({ fromOffset: 0, count: 3 });
  });

  test('queue files ahead of the rows are truncated, and those of unknown topics are removed', async () => {
    const load = await Load.start(7);
    const config = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
    load.command({ kind: 'put-topic', topic: config, ifMissing: false });
    load.propose(...load.messages('T', 0, 2));
    await load.leader.checkpoints.save();
    const { consumeQueues, stateStore } = load.leader;
    consumeQueues.append('T', 0, 2, 12_345, 1, 0);
    consumeQueues.append('T', 1, 0, 12_345, 1, 0);
    consumeQueues.append('ghost', 0, 0, 12_345, 1, 0);
    await open(load.node.log, load.clock, consumeQueues, stateStore);
    expect([...consumeQueues.entries].map(([key, entries]) => [key, entries.length])).toEqual([
      ['T/0', 2],
      ['T/1', 0],
    ]);
  });

  test('concurrent requests share one digest, and a later request gets a new one', async () => {
    const load = await Load.start(1);
    const { state } = load.leader;
    const [first, second] = await Promise.all([state.sharedDigest(), state.sharedDigest()]);
    expect(second).toBe(first);
    for (let i = 0; i < 10; i++) load.step();
    expect((await state.sharedDigest()).hex).toBe(state.digest());
  });

  test.each([1, 2, 3])(
    'a digest taken while entries are applied is that of one entry, seed %i',
    async (seed) => {
      const load = await Load.start(seed);
      const { state } = load.leader;
      for (let i = 0; i < 40; i++) load.step();
      for (let i = 0; i < 300; i++) {
        const config = { name: `topic-${i}`, type: 'NORMAL' as const, queues: 1, permission: 6 };
        load.command({ kind: 'put-topic', topic: config, ifMissing: false });
      }
      const startIndex = state.appliedIndex;
      const steps = state.digestSteps();
      let step = steps.next();
      for (; step.done !== true; step = steps.next()) for (let i = 0; i < 20; i++) load.step();
      const { appliedIndex, hex } = step.value;
      expect(appliedIndex).toBeGreaterThan(startIndex);
      const other = await open(load.node.log, load.clock);
      catchUp(other.state, load.node.log, appliedIndex);
      expect(other.state.digest()).toBe(hex);
      catchUp(other.state, load.node.log);
      expect(other.state.digest()).toBe(state.digest());
    },
  );

  test('a checkpoint has the rows of a recreated topic, not those of its predecessor', async () => {
    const load = await Load.start(9);
    const config = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
    const name = { group: 'g', topic: 'T', queueId: 0 };
    load.command({
      kind: 'put-group',
      group: { name: 'g', fifo: false, maxAttempts: 3 },
      ifMissing: false,
    });
    const deliver = (): DeliveryGrant => {
      load.command({ kind: 'put-topic', topic: config, ifMissing: false });
      const epoch = load.leader.state.appliedIndex;
      load.propose(...load.messages('T', 0, 1));
      const runs = [{ fromOffset: 0, count: 1, dropped: false }];
      const order = { clientId: 'c', autoRenew: false, attemptId: null, invisibleMs: 1_000 };
      const command = { kind: 'deliver' as const, ...name, ...order, epoch, runs, endOffset: 1 };
      return load.command(command) as DeliveryGrant;
    };
    deliver();
    load.command({ kind: 'delete-topic', name: 'T' });
    const { leaseId } = deliver();
    load.command({ kind: 'ack', ...name, targets: [{ offset: 0, leaseId }] });
    const { state, checkpoints, consumeQueues, stateStore } = load.leader;
    await checkpoints.save();
    const restarted = await open(load.node.log, load.clock, consumeQueues, stateStore);
    expect(restarted.state.digest()).toBe(state.digest());
  });

  test('files of a deleted topic outlive it until the next checkpoint, so that a crash finds them', async () => {
    const load = await Load.start(3);
    const config = { name: 'T', type: 'NORMAL' as const, queues: 1, permission: 6 };
    load.command({ kind: 'put-topic', topic: config, ifMissing: false });
    load.propose(...load.messages('T', 0, 3));
    await load.leader.checkpoints.save();
    load.command({ kind: 'delete-topic', name: 'T' });
    expect(load.leader.consumeQueues.maxOffset('T', 0)).toBe(3);
    await load.leader.checkpoints.save();
    expect(load.leader.consumeQueues.maxOffset('T', 0)).toBe(0);
    expect([...load.leader.stateStore.rows.keys()].filter((key) => key.includes('/T'))).toEqual([]);
  });

  test('rows that are missing are an error when the log no longer has its beginning', async () => {
    const load = await Load.start(4);
    for (let i = 0; i < 20; i++) load.step();
    load.node.log.firstIndex = 5;
    await expect(open(load.node.log, load.clock)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
    // Unless there are others who can give theirs.
    const state = await openBrokerState({
      stateStore: new MemoryStateStore(),
      consumeQueues: new MemoryConsumeQueueStore(),
      log: load.node.log,
      logger: silentLogger,
      mayBeMissing: true,
      onFatal: unexpectedFatal,
    });
    expect([state.appliedIndex, state.tables.topics.size]).toEqual([0, 0]);
  });

  test('a snapshot takes effect at once, and retained messages are indexed from the log', async () => {
    let skipped = 0;
    for (let seed = 1; seed <= 20; seed++) {
      const load = await Load.start(seed);
      for (let i = 0; i < 150; i++) load.step();
      const { leader, node, prng, clock } = load;
      await leader.checkpoints.save();
      const throughIndex = node.log.lastIndex;
      const digest = leader.state.digest();
      const stateStore = given(leader.stateStore, node.log);
      for (let i = 0; i < 50; i++) load.step();
      node.log.firstIndex = prng.integer(2, throughIndex - 1);
      const replica = await open(node.log, clock, new MemoryConsumeQueueStore(), stateStore);
      const { state, consumeQueues, checkpoints } = replica;
      expect([state.tablesIndex, state.digest()]).toEqual([throughIndex, digest]);
      catchUp(state, node.log, prng.integer(node.log.firstIndex, throughIndex - 1));
      await checkpoints.save();
      expect((await stateStore.load()).installed).toBeDefined();
      catchUp(state, node.log);
      await checkpoints.save();
      expect((await stateStore.load()).installed).toBeUndefined();
      expect(state.digest()).toBe(leader.state.digest());
      for (const [topic, queueId] of leader.consumeQueues.queues()) {
        const from = consumeQueues.minOffset(topic, queueId);
        const end = consumeQueues.maxOffset(topic, queueId);
        expect(end).toBe(leader.consumeQueues.maxOffset(topic, queueId));
        const own = consumeQueues.read(topic, queueId, from, end);
        expect(own).toEqual(leader.consumeQueues.read(topic, queueId, from, end));
        skipped += from;
        // The missing messages precede its log.
        const gone = leader.consumeQueues.read(topic, queueId, 0, from).positions;
        const firstPosition = node.log.read(node.log.firstIndex, node.log.firstIndex)[0]!.position;
        expect(Math.max(-1, ...gone)).toBeLessThan(firstPosition);
      }
    }
    expect(skipped).toBeGreaterThan(0);
  });

  test('a snapshot is the whole state when the log starts right after it', async () => {
    const load = await Load.start(6);
    for (let i = 0; i < 100; i++) load.step();
    const { leader, node, clock } = load;
    await leader.checkpoints.save();
    const stateStore = given(leader.stateStore, node.log);
    node.log.firstIndex = node.log.lastIndex + 1;
    for (let i = 0; i < 50; i++) load.step();
    const { state, consumeQueues } = await open(
      node.log,
      clock,
      new MemoryConsumeQueueStore(),
      stateStore,
    );
    expect([state.appliedIndex, state.filling]).toEqual([node.log.firstIndex - 1, false]);
    catchUp(state, node.log);
    expect(state.digest()).toBe(leader.state.digest());
    for (const [topic, queueId] of leader.consumeQueues.queues())
      expect(consumeQueues.maxOffset(topic, queueId)).toBe(
        leader.consumeQueues.maxOffset(topic, queueId),
      );
  });

  test('a snapshot that belongs to another log is detected', async () => {
    const load = await Load.start(5);
    for (let i = 0; i < 20; i++) load.step();
    await load.leader.checkpoints.save();
    const { log } = load.node;
    const stateStore = given(load.leader.stateStore, log);
    stateStore.installed = { term: 77, storeTimestampMs: 0 };
    const { state } = await open(log, load.clock, new MemoryConsumeQueueStore(), stateStore);
    expect(() => catchUp(state, log)).toThrow('of term 77');
  });

  test('checkpoints are periodic, skipped without changes, and written at shutdown', async () => {
    const load = await Load.start(5);
    const { stateStore, checkpoints, consumeQueues } = load.leader;
    const clock = new ManualClock();
    const timed = new Checkpoints({
      state: load.leader.state,
      consumeQueues,
      stateStore,
      log: load.node.log,
      clock,
      logger: silentLogger,
      settings,
      onFatal: unexpectedFatal,
    });
    timed.start();
    load.step();
    await clock.advance(4_900);
    expect(stateStore.appliedIndex).toBe(0);
    await clock.advance(200);
    expect(stateStore.appliedIndex).toBe(1);
    const flushes = consumeQueues.flushes;
    await clock.advance(20_000);
    expect(consumeQueues.flushes).toBe(flushes);
    expect(timed.savedIndex).toBe(1);
    load.step();
    await clock.advance(5_000);
    expect([stateStore.appliedIndex, timed.savedIndex]).toEqual([2, 1]);
    // Nothing more is applied, and the earlier log is still released.
    await clock.advance(settings.stateFlushIntervalMs);
    expect(timed.savedIndex).toBe(2);
    const topic = { name: 'V', type: 'NORMAL' as const, queues: 1, permission: 6 };
    load.command({ kind: 'put-topic', topic, ifMissing: true });
    await timed.stop();
    expect(timed.savedIndex).toBe(3);
    expect(checkpoints.savedIndex).toBe(0);
  });

  test('rows are saved only after their log entries are durable', async () => {
    const load = await Load.start(7);
    load.step();
    const { stateStore, checkpoints } = load.leader;
    let durable!: () => void;
    load.log.makeDurable = () => new Promise((resolve) => (durable = resolve));
    const saved = checkpoints.save();
    for (let i = 0; i < 20; i++) await Promise.resolve();
    expect(stateStore.appliedIndex).toBe(0);
    durable();
    await saved;
    expect(stateStore.appliedIndex).toBe(1);
  });

  test('a checkpoint comes early when many rows have changed', async () => {
    const log = new MemoryLog();
    const { state, consumeQueues, stateStore } = await open(log, new ManualClock());
    const load = new Load(7, { state, consumeQueues, stateStore, checkpoints: null! }, log);
    new Checkpoints({
      state,
      consumeQueues,
      stateStore,
      log,
      clock: load.clock,
      logger: silentLogger,
      settings: { ...settings, maxCheckpointRows: 4 },
      onFatal: unexpectedFatal,
    });
    const put = (name: string): unknown =>
      load.command({
        kind: 'put-topic',
        topic: { name, type: 'NORMAL', queues: 1, permission: 6 },
        ifMissing: false,
      });
    // The first entry also changes the row of the terms.
    for (const name of ['A', 'B']) put(name);
    await settle();
    expect(stateStore.appliedIndex).toBe(0);
    put('C');
    await settle();
    expect(stateStore.appliedIndex).toBe(3);
    expect([...stateStore.rows.keys()].filter((key) => key.startsWith('topic/')).length).toBe(3);
    put('D');
    await settle();
    expect(stateStore.appliedIndex).toBe(3);
    expect(state.probe).toMatchObject({ checkpoints: 1, checkpointsEarly: 1 });
  });

  test('a record of a newer version stops the replica', async () => {
    const load = await Load.start(6);
    const record = Buffer.alloc(12);
    record.writeUInt32BE(12, 0);
    record.writeUInt32BE(0xdaa320ab, 4);
    const proposal = {
      sizeBytes: 12,
      recordCount: 1,
      write: (frame: Buffer, at: number) => at + record.copy(frame, at),
      committed: () => undefined,
      rejected: () => undefined,
    };
    load.node.hold = true;
    load.node.propose(proposal);
    expect(() => load.node.commit()).toThrow('newer version');
  });
});

const baseMessage = {
  messageId: 'm',
  body: Buffer.from('b'),
  tag: null,
  keys: [],
  userProperties: [],
  messageGroup: null,
  traceContext: null,
  bornTimestampMs: 1,
  bornHost: '',
  gzip: false,
};
