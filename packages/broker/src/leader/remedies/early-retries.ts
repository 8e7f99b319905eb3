import { type GroupMs, MqError, Slicer } from '@raftmq/base';
import { timerKeyFrom, timerOfKey } from '@raftmq/broker-store/schema';
import {
  copyStoredMessage,
  retryTopic,
  storedQueueOffset,
  storedReconsumeTimes,
  storedStoreTimestampMs,
  storedTopic,
} from '@raftmq/protocol';
import { type Command } from '../../state/commands/index.js';
import { type DeliveryRow } from '../../state/tables/tables.js';
import { type LeaderContext } from '../common/context.js';
import { notLeading } from '../common/leadership.js';
import { groupGone } from '../metadata/group-behavior.js';
import { type TimerService } from '../timers/timer-service.js';
import { proposedCopy } from '../dead-letters/failed-copies.js';

export interface EarlyRetriesOptions extends LeaderContext {
  readonly timers: Pick<TimerService, 'replace'>;
  readonly isDiskFull: () => boolean;
  /** Ends the long polls of a consumer group, whose next calls read its retry topic. */
  readonly endPolls: (group: string) => void;
}

/** The result of one call of {@link EarlyRetries.release}. */
interface Released {
  readonly count: number;
  /** For the next call; '' at the end. */
  readonly cursor: string;
}

/** The limit on the retries of one call. */
export const RELEASED_MAX = 256;
/** The timers that one call reads. They are in the order of their due times, whatever their topic. */
const PAGE = { rowsMax: 1_024, bytesMax: 1024 * 1024 } as const;
const END_KEY = timerKeyFrom(Number.MAX_SAFE_INTEGER);
/** The start time, then the key of the next timer once the leases are done. */
const CURSOR = /^(\d{1,16})(?: (timer\/[\da-f/]{16,33}~?))?$/;

/**
 * Makes the waiting retries of a consumer group due. The early delivery repeats the number of the
 * attempt that failed, so it uses up none. A retry waits in a lease, or as a timer of the retry topic.
 */
export class EarlyRetries {
  readonly #options: EarlyRetriesOptions;

  constructor(options: EarlyRetriesOptions) {
    this.#options = options;
  }

  /**
   * Releases the next retries. A call can be repeated, also at another leader.
   * @param cursor '' for the first call. Messages that fail after that call keep their wait.
   * @throws MqError CONSUMER_GROUP_NOT_FOUND, DISK_FULL, BAD_REQUEST for an invalid cursor
   */
  async release(group: string, cursor: string, countMax = RELEASED_MAX): Promise<Released> {
    const { tables, leadership, probe } = this.#options;
    leadership.requireLeader();
    if (!tables.groups.has(group)) throw groupGone(group);
    const [, started, fromKey] = CURSOR.exec(cursor || String(this.#nowMs())) ?? [];
    if (started === undefined)
      throw new MqError('BAD_REQUEST', 'the cursor is invalid; use that of the last response');
    const startedAtMs = Number(started);
    if (fromKey === undefined) {
      const count = await this.#releaseLeases(group, startedAtMs, countMax);
      probe.retriesReleased += count;
      if (count > 0) return { count, cursor: started };
    }
    const firstKey = fromKey ?? timerKeyFrom(0);
    const { count, nextKey } = await this.#releaseTimers(group, startedAtMs, countMax, firstKey);
    probe.retriesReleased += count;
    return { count, cursor: nextKey === null ? '' : `${started} ${nextKey}` };
  }

  async #releaseLeases(group: string, startedAtMs: number, countMax: number): Promise<number> {
    const { tables, proposer, clock } = this.#options;
    const slicer = new Slicer(clock);
    const commands: Command[] = [];
    let count = 0;
    for (const row of [...(tables.groups.get(group)?.deliveries.active() ?? [])]) {
      if (count === countMax) break;
      if (slicer.isDue) await slicer.pause();
      const offsets = this.#waitingIn(row, startedAtMs, countMax - count);
      if (offsets.length === 0) continue;
      count += offsets.length;
      // A message that is delivered in the meantime gets a higher lease ID, and so keeps its lease.
      const lease = { leaseId: tables.shared.lastLeaseId, invisibleMs: 0, suspend: true };
      const { topic, queueId } = row;
      commands.push({ kind: 'change-invisible', group, topic, queueId, offsets, ...lease });
    }
    if (count > 0) await proposer.propose(commands.map((command) => ({ command })));
    return count;
  }

  #waitingIn({ state }: DeliveryRow, startedAtMs: number, countMax: number): number[] {
    const nowMs = this.#nowMs();
    const offsets: number[] = [];
    for (const { offset, isRetrying, visibleAtMs, lastAtMs } of state.openDeliveries(nowMs)) {
      if (offsets.length === countMax) break;
      if (isRetrying && visibleAtMs > nowMs && lastAtMs <= startedAtMs) offsets.push(offset);
    }
    return offsets;
  }

  /** @returns in `nextKey` null after the last timer */
  async #releaseTimers(
    group: string,
    startedAtMs: number,
    countMax: number,
    fromKey: string,
  ): Promise<{ count: number; nextKey: string | null }> {
    const { tables, leadership, timers, isDiskFull, endPolls } = this.#options;
    const { term } = leadership;
    const topic = tables.topics.get(retryTopic(group));
    if (topic === undefined) return { count: 0, nextKey: null };
    const rows = await tables.cold.range(fromKey, END_KEY, PAGE.rowsMax, PAGE.bytesMax);
    if (term.aborted) throw notLeading();
    // While a message is pending, its queue offset field holds the epoch of its topic.
    const own = rows.filter(
      ({ value }) =>
        storedTopic(value) === topic.config.name &&
        storedQueueOffset(value) === topic.epoch &&
        storedStoreTimestampMs(value) <= startedAtMs,
    );
    const last = own.length > countMax ? own[countMax - 1] : rows.at(-1);
    if (own.length > 0 && isDiskFull())
      throw new MqError('DISK_FULL', 'the disk has no space for the retries; free some first');
    const names = own.slice(0, countMax).map(({ key }) => timerOfKey(key));
    const count = await timers.replace(names, (record) => {
      const reconsumeTimes = Math.max(0, storedReconsumeTimes(record) - 1);
      return proposedCopy(copyStoredMessage(record, { reconsumeTimes }));
    });
    if (count > 0) endPolls(group);
    return { count, nextKey: last === undefined ? null : `${last.key}~` };
  }

  #nowMs(): GroupMs {
    return Math.max(Math.floor(this.#options.clock.wallMs()), this.#options.tables.appliedAtMs);
  }
}
