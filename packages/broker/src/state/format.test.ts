import { expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX, FORMAT_VERSION_MIN, FORMAT_VERSION_UNSET } from '@raftmq/base';
import { RecordsProposer, NextOffsets } from '../leader/common/proposals.js';
import { ServiceFixture } from '../testing/service-fixture.js';
import { MemoryStateStore } from '../testing/single-node.js';
import { advanceCopyKind } from './commands/copies.js';
import { type Command } from './commands/index.js';
import { Tables } from './tables/tables.js';

advanceCopyKind.needs = () => ({ version: FORMAT_VERSION_MAX, action: 'copy messages' });

async function startAt(
  initialFormatVersion: number,
): Promise<ServiceFixture & { propose: (command: Command) => Promise<unknown> }> {
  const f = await ServiceFixture.start({ initialFormatVersion });
  await f.service.metadata.putTopic({ name: 'T', type: 'DELAY', queues: 1, permission: 6 });
  const { tables } = f.state;
  const proposer = new RecordsProposer(f.node, new NextOffsets(tables), tables);
  return Object.assign(f, { propose: (command: Command) => proposer.command(command) });
}

/** The tables of a replica that has restarted. */
function reloaded(tables: Tables): Tables {
  const copy = new Tables(new MemoryStateStore());
  copy.load(new Map([...tables.rows()].map((row) => [row.key, row.encode()])));
  return copy;
}

test('a command of a newer format is refused, with the remedy, until the version is raised', async () => {
  const f = await startAt(FORMAT_VERSION_MIN);
  const names = { topic: 'T', name: 'n', source: 's', note: '' };
  const command = { kind: 'advance-copy', ...names, nextOffset: 1, count: 0 } as const;
  const { appliedIndex } = f.state;
  await expect(f.propose(command)).rejects.toThrow('run "raftmq cluster upgrade finalize"');
  expect(f.state.appliedIndex).toBe(appliedIndex);
  await f.service.format.raise(FORMAT_VERSION_MAX);
  await expect(f.propose(command)).resolves.toMatchObject({ nextOffset: 1 });
});

test('the version never falls, and survives a restart', async () => {
  const f = await startAt(FORMAT_VERSION_MIN);
  await f.propose({ kind: 'set-format', version: FORMAT_VERSION_MAX });
  await f.propose({ kind: 'set-format', version: FORMAT_VERSION_MIN });
  expect(reloaded(f.state.tables).shared.formatVersion).toBe(FORMAT_VERSION_MAX);
});

test('a feature without a command can require a version', async () => {
  const { format } = (await startAt(FORMAT_VERSION_MIN)).service;
  const use = (): void => format.require(FORMAT_VERSION_MAX, 'use the feature');
  expect(use).toThrow('cannot use the feature before the upgrade is finalized');
  await format.raise(FORMAT_VERSION_MAX);
  expect(use).not.toThrow();
});

test('a topic stores its creation time, which is not before the first version of its broker group', async () => {
  const f = await startAt(FORMAT_VERSION_UNSET);
  await f.clock.advance(1_000);
  const joinedAtMs = f.clock.wallMs();
  await f.service.format.raise(FORMAT_VERSION_MIN);
  await f.clock.advance(1_000);
  await f.service.metadata.putTopic({ name: 'U', type: 'FIFO', queues: 1, permission: 6 });
  await f.clock.advance(1_000);
  await f.service.metadata.putTopic({ name: 'U', type: 'FIFO', queues: 2, permission: 6 });
  await f.service.format.raise(FORMAT_VERSION_MAX);
  const times = [...reloaded(f.state.tables).topics.values()].map(({ createdAtMs }) => createdAtMs);
  expect(times).toEqual([joinedAtMs, joinedAtMs + 1_000]);
});

test('a checkpoint from before the first version loads, also with a topic that has no creation time', async () => {
  const { tables } = (await startAt(FORMAT_VERSION_UNSET)).state;
  const topic = tables.topics.get('T')!;
  topic.createdAtMs = 0;
  const rows = new Map([
    [tables.shared.key, tables.shared.encode()],
    // Without the queue changes, the discarded dead letters and the creation time.
    [topic.key, topic.encode().subarray(0, -3)],
  ]);
  const loaded = new Tables(new MemoryStateStore());
  loaded.load(rows);
  expect(loaded.shared.formatVersion).toBe(FORMAT_VERSION_UNSET);
  expect(loaded.topics.get('T')!.encode()).toEqual(topic.encode());
});

test('a state of a newer format is refused before any other row is read', () => {
  const rows = new Map([
    ['topic/T', Buffer.from('unreadable')],
    ['shared/values', Buffer.from([FORMAT_VERSION_MAX + 1, 0, 0])],
  ]);
  expect(() => new Tables(new MemoryStateStore()).load(rows)).toThrow('start the newer version');
});
