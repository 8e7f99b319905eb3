/* A model test: a replica that stages every entry must be indistinguishable from one that does not. */
import { expect, test } from '@jest/globals';
import { atOnce, createPrng, silentLogger, Slicer, type Prng } from '@raftmq/base';
import { messageType } from '@raftmq/protocol';
import { READ_WRITE } from '../../messaging.js';
import { Checkpoints } from '../../state/checkpoints.js';
import { RecentSends } from '../../state/recent-sends.js';
import { openBrokerState } from '../../state/recovery.js';
import { SendHistory } from '../../state/rebuild-dedup-window.js';
import { nameSalt } from '../../state/tables/id-table.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import {
  MemoryConsumeQueueStore,
  MemoryStateStore,
  settle,
  unexpectedFatal,
} from '../../testing/single-node.js';

const TYPES = ['NORMAL', 'LITE', 'DELAY'] as const;
const SETTINGS = {
  checkpointIntervalMs: 1e9,
  checkpointLogBytes: 1e9,
  maxCheckpointRows: 1e9,
  stateFlushIntervalMs: 0,
};

/** Fills a log with sends of each type, some of them to a topic that the entry before has deleted. */
async function leaderWithLog(random: Prng): Promise<ServiceFixture> {
  const fixture = await ServiceFixture.start();
  const { node, service, clock } = fixture;
  for (let round = 0; round < 15; round++) {
    const type = TYPES[round % TYPES.length]!;
    await service.metadata.putTopic({ name: type, type, queues: 1, permission: READ_WRITE });
    node.hold = true;
    const calls = round % 4 === 3 ? [codeOf(service.metadata.deleteTopic(type))] : [];
    await settle();
    node.seal();
    for (let call = random.integer(1, 2); call > 0; call--) {
      const messages = Array.from(
        { length: type === 'DELAY' ? 3 : random.integer(33, 60) },
        (_, i) => ({
          ...testMessage(`${round}-${call}-${i}`),
          body: Buffer.alloc(2_000),
          tag: random.pick([null, 'a']),
          keys: random.pick([[], ['k'], ['k1', 'k2']]),
          messageType: messageType[type],
          liteTopic: type === 'LITE' ? `l${call}` : null,
          delayMs: type === 'DELAY' ? 1_000 : 0,
        }),
      );
      calls.push(codeOf(service.sends.send(type, messages, '', new Slicer(clock))));
    }
    await settle();
    node.hold = false;
    node.commit();
    await Promise.all(calls);
  }
  return fixture;
}

async function openReplica(
  { node: { log }, clock }: ServiceFixture,
  stores = { stateStore: new MemoryStateStore(), consumeQueues: new MemoryConsumeQueueStore() },
) {
  const limits = { sendDedupWindowMs: 120_000, maxSendDedupEntries: 8192 };
  const recentSends = new RecentSends(limits, Buffer.from('01234567'));
  const parts = { ...stores, log, logger: silentLogger, onFatal: unexpectedFatal };
  const state = await openBrokerState({ ...parts, recentSends, sendDedupRebuildBytes: 1e9 });
  const terms: number[] = [];
  const add = (...term: unknown[]): void => void terms.push(term.at(-1) as number);
  state.setTermSink({ message: add, hashed: add, messageId: add, queueRange: add, applied: add });
  const checkpoints = new Checkpoints({ ...parts, state, clock, settings: SETTINGS });
  const visible = (): string =>
    JSON.stringify([
      atOnce(state.digestSteps()),
      [...state.tables.topics.keys()]
        .sort()
        .map((name) => stores.consumeQueues.read(name, 0, 0, 1e6)),
    ]);
  const placesOf = (topic: string, messageId: string): number[] => {
    const { high, low } = recentSends.hashOf(nameSalt(topic), messageId);
    return recentSends.places(high, low, clock.wallMs());
  };
  return { stores, state, terms, checkpoints, visible, placesOf };
}

test.each([1, 2, 3])(
  'no crash, checkpoint or role change sees a part of an entry (seed %i)',
  async (seed) => {
    const random = createPrng(seed);
    const leader = await leaderWithLog(random);
    const { entries } = leader.node.log;
    const model = await openReplica(leader);
    let replica = await openReplica(leader);
    let crashes = 0;
    for (const entry of entries) {
      const before = model.visible();
      for (let steps = replica.state.stage(entry); steps.next().done !== true;) {
        const event = random.integer(0, entry.recordCount > 60 ? 200 : 8);
        if (event === 0) await replica.checkpoints.save();
        else if (event === 1) {
          const role = random.pick(['leader', 'follower'] as const);
          replica.state.roleChanged({ role, term: entry.index, leaderId: 0, writable: false });
        } else if (event === 2) {
          crashes++;
          replica = await openReplica(leader, replica.stores);
          for (const old of entries.slice(replica.state.appliedIndex, entry.index - 1))
            replica.state.apply(old, null);
          replica.terms.length = 0;
          steps = replica.state.stage(entry);
        }
        if (event < 8) expect(replica.visible()).toBe(before);
      }
      const [expected, actual] = [model, replica].map(({ state, terms, visible }) => {
        const results: unknown[] = [];
        state.apply(entry, results);
        return [results, [...new Set(terms.splice(0))], visible()];
      });
      expect(actual).toEqual(expected);
    }
    expect(crashes).toBeGreaterThan(0);
    expect(model.state.probe.messagesDropped).toBeGreaterThan(0);
    for (const [topic, id] of [
      ['NORMAL', 'id-12-1-32'],
      ['LITE', 'id-13-1-32'],
    ] as const) {
      expect(model.placesOf(topic, id)).toHaveLength(2);
      expect(replica.placesOf(topic, id)).toEqual(model.placesOf(topic, id));
    }
  },
);

test('staged messages that miss the queue of their lite topic are no originals for a retry', async () => {
  const leader = await leaderWithLog(createPrng(1));
  const { state, placesOf } = await openReplica(leader);
  const { entries } = leader.node.log;
  const entry = entries.find(({ frame }) => frame.includes('id-1-1-0'))!;
  for (const old of entries.slice(0, entry.index - 1)) state.apply(old, null);
  for (const name of ['l1', 'l2']) state.tables.lite.open('LITE', 1_024, name, 0);
  atOnce(state.stage(entry));
  state.apply(entry, null);
  // A restart reads the entry again.
  new SendHistory(state.recentSends!, state.tables).take(entry);
  expect([...placesOf('LITE', 'id-1-1-0'), ...placesOf('LITE', 'id-1-2-0')]).toEqual([]);
});
