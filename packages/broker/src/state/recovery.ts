import {
  atOnce,
  isMqError,
  MqError,
  Slicer,
  type Logger,
  type SchedulingClock,
} from '@raftmq/base';
import {
  ReadFailure,
  type CommitLogReader,
  type ConsumeQueueStore,
  type StateStore,
} from '@raftmq/broker-store';
import { type LogStorage } from '@raftmq/raft';
import { resumeEmptyQueues, QueueFill, QueueRebuild, type QueueFillOptions } from './queue-fill.js';
import { type RecentSends } from './recent-sends.js';
import { rebuildDedupWindow } from './rebuild-dedup-window.js';
import { BrokerStateMachine } from './state-machine.js';
import { type QueueRow } from './tables/table-rows.js';
import { Tables } from './tables/tables.js';

export interface RecoveryOptions {
  readonly stateStore: StateStore;
  readonly consumeQueues: ConsumeQueueStore;
  readonly log: Pick<CommitLogReader, keyof LogStorage | 'firstPosition'>;
  readonly logger: Logger;
  /** An empty deduplication window, to be filled from the end of the log; null disables it. */
  readonly recentSends?: RecentSends | null;
  /** The maximum number of log bytes read to fill `recentSends`. */
  readonly sendDedupRebuildBytes?: number;
  /** Whether missing state can be replaced by another replica's snapshot. Default false. */
  readonly mayBeMissing?: boolean;
  /** With a clock, the rows are loaded in slices. By default, they are loaded at once. */
  readonly clock?: SchedulingClock;
  /** Called if a ConsumeQueue fails after recovery. The process must then stop. */
  readonly onFatal: (error: unknown) => void;
}

const REPAIR_READ_BYTES = 4 * 1024 * 1024;

/**
 * Crash recovery: loads the last checkpoint and makes the ConsumeQueues match it exactly. The Raft
 * driver then replays the log from there.
 *
 * ConsumeQueues that are shorter than their row (lost, or removed with a topic deleted after the
 * checkpoint) are refilled from the log. Without a checkpoint, everything is rebuilt from the first
 * log entry. If the refill meets a damaged entry, or the log has lost its end, a {@link QueueFill}
 * takes over, so that the replica runs and can get those entries.
 *
 * An installed snapshot covers messages that this replica's log has yet to receive; see {@link
 * QueueFill}. If the log starts after the first entry that the checkpoint lacks, the state is
 * *missing*: the tables stay empty at index 0, and the driver requests a snapshot from the leader.
 * @throws MqError LOG_CORRUPTED if the state is missing and there is no other replica
 */
export async function openBrokerState(options: RecoveryOptions): Promise<BrokerStateMachine> {
  const { stateStore, consumeQueues, log, logger, onFatal } = options;
  const saved = await stateStore.load();
  const { appliedIndex, installed } = saved;
  const recentSends = options.recentSends ?? null;
  const tables = new Tables(stateStore);
  if (appliedIndex + 1 < log.firstIndex) {
    if (options.mayBeMissing !== true) throw stateMissing(appliedIndex, log.firstIndex);
    logger.warn(
      { appliedIndex, firstIndex: log.firstIndex },
      'state is missing and the start of the log was deleted; waiting for a snapshot from the leader',
    );
    await cutQueues(tables, consumeQueues);
    return new BrokerStateMachine(tables, consumeQueues, 0, onFatal, recentSends);
  }
  if (options.clock === undefined) tables.load(saved.rows);
  else await new Slicer(options.clock).run(tables.loadSteps(saved.rows));
  const filling = async (at: QueueFillOptions['at']): Promise<BrokerStateMachine> => {
    const fill = await beginFill(tables, options, { throughIndex: appliedIndex, at });
    const fromIndex = log.firstIndex;
    return new BrokerStateMachine(tables, consumeQueues, fromIndex - 1, onFatal, recentSends, fill);
  };
  if (installed !== undefined) return filling(installed);
  await cutQueues(tables, consumeQueues);
  if (!(await fillShortQueues(tables, options, appliedIndex)))
    return filling({ term: 0, storeTimestampMs: log.lastStoreTimestampMs });
  if (recentSends !== null) {
    const bytesMax = options.sendDedupRebuildBytes ?? 0;
    rebuildDedupWindow(recentSends, { tables, log, logger, throughIndex: appliedIndex, bytesMax });
  }
  logger.info(
    { appliedIndex, topics: tables.topics.size, groups: tables.groups.size },
    'state loaded',
  );
  return new BrokerStateMachine(tables, consumeQueues, appliedIndex, onFatal, recentSends);
}

function stateMissing(appliedIndex: number, firstIndex: number): MqError {
  const found =
    appliedIndex === 0 ? 'there is no state' : `the last checkpoint is at entry ${appliedIndex}`;
  return stateLost(`${found}, and the log begins at entry ${firstIndex}`);
}

/** The error of a single replica that has lost both its state store and its local snapshot. */
export function stateLost(reason: string): MqError {
  return new MqError(
    'LOG_CORRUPTED',
    `the state cannot be rebuilt (${reason}): the local snapshot is damaged or missing too, and ` +
      'this broker group has no other replica. Keep this data directory. Copy its messages into a ' +
      'running cluster with "raftmq restore topic --from-archive", or restore a backup with "raftmq restore"',
  );
}

/**
 * Empties the ConsumeQueues.
 * @returns the fill that rebuilds them; null if the log starts after `rows.throughIndex`
 */
async function beginFill(
  tables: Tables,
  { consumeQueues, log, logger, recentSends = null }: RecoveryOptions,
  rows: Pick<QueueFillOptions, 'throughIndex' | 'at'>,
): Promise<QueueFill | null> {
  for (const [topic] of [...consumeQueues.queues()]) await consumeQueues.deleteTopic(topic);
  const { throughIndex } = rows;
  if (throughIndex < log.firstIndex) {
    atOnce(resumeEmptyQueues(tables, consumeQueues));
    return null;
  }
  const fromIndex = log.firstIndex;
  logger.info({ fromIndex, throughIndex }, 'rebuilding ConsumeQueues while the log is applied');
  return new QueueFill({ tables, consumeQueues, recentSends, ...rows });
}

/** @returns false if the log has a damaged or missing entry, so that the queues are still short */
async function fillShortQueues(
  tables: Tables,
  { log, logger, consumeQueues }: RecoveryOptions,
  appliedIndex: number,
): Promise<boolean> {
  const lacksEnd = (topic: string, { queueId, endOffset }: QueueRow): boolean =>
    consumeQueues.maxOffset(topic, queueId) < endOffset;
  // The first file may be lost, and the log may still hold earlier messages.
  const lacksStart = (topic: string, { queueId }: QueueRow): boolean =>
    consumeQueues.mayLackFirstFile(topic, queueId) &&
    (consumeQueues.read(topic, queueId, 0, 1).positions[0] ?? -1) >= log.firstPosition;
  const short = queuesWhere(
    tables,
    (topic, queue) => lacksEnd(topic, queue) || lacksStart(topic, queue),
  );
  if (short.size === 0) return true;
  logger.warn(
    { queues: [...short] },
    'ConsumeQueues are shorter than the checkpoint; rebuilding them from the log',
  );
  if (log.lastIndex < appliedIndex) return false;
  let hasLost: boolean;
  try {
    hasLost = await refillQueues(short, tables, log, consumeQueues, appliedIndex);
  } catch (error) {
    const isOfLog = isMqError(error) && !(error instanceof ReadFailure);
    if (isOfLog && error.code === 'LOG_CORRUPTED') return false;
    throw error;
  }
  if (log.firstIndex > 1 || hasLost) atOnce(resumeEmptyQueues(tables, consumeQueues));
  const left = queuesWhere(tables, lacksEnd);
  if (left.size > 0)
    logger.error(
      { queues: [...left] },
      'ConsumeQueues remain incomplete: their messages are no longer in the log',
    );
  return true;
}

/** Truncates every ConsumeQueue to its row's end offset, and deletes those of unknown topics. */
async function cutQueues(tables: Tables, consumeQueues: ConsumeQueueStore): Promise<void> {
  for (const [name, queueId] of [...consumeQueues.queues()]) {
    const topic = tables.topics.get(name);
    const endOffset = topic?.queues[queueId]?.endOffset ?? 0;
    if (topic === undefined) await consumeQueues.deleteTopic(name);
    else if (consumeQueues.maxOffset(name, queueId) > endOffset)
      await consumeQueues.truncate(name, queueId, endOffset);
  }
}

/** Returns the keys of the queues that match. */
function queuesWhere(
  tables: Tables,
  matches: (topic: string, queue: QueueRow) => boolean,
): Set<string> {
  const keys = new Set<string>();
  for (const [name, topic] of tables.topics) {
    for (const queue of topic.queues)
      if (queue !== undefined && matches(name, queue)) keys.add(queue.key);
  }
  return keys;
}

/**
 * Reads the log through `throughIndex` once and appends the messages of `short` again.
 * @returns whether the log has a tombstone
 */
async function refillQueues(
  short: ReadonlySet<string>,
  tables: Tables,
  log: Pick<CommitLogReader, keyof LogStorage>,
  consumeQueues: ConsumeQueueStore,
  throughIndex: number,
): Promise<boolean> {
  const topics = new Set([...short].map((key) => key.split('/')[1]!));
  for (const topic of topics) await consumeQueues.deleteTopic(topic);
  const rebuild = new QueueRebuild(tables, consumeQueues, topics);
  let index = log.firstIndex;
  while (index <= throughIndex) {
    const entries = log.read(index, throughIndex, REPAIR_READ_BYTES);
    for (const entry of entries) rebuild.take(entry);
    index += entries.length;
  }
  rebuild.end();
  return rebuild.hasTombstone;
}
