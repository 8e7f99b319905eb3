import { type Clock, type GroupMs } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type Tables } from '../../state/tables/tables.js';
import { capacityBytes } from './disk-levels.js';
import { type GroupDisks } from './group-disks.js';
import { type GroupLimits } from './group-limits.js';
import { RetentionGuard } from './retention-guard.js';

/** What the broker's settings and clocks mean for the age of messages. */
export interface AgePolicy {
  /** The age limit of a topic without its own. */
  readonly defaultMs: number;
  /** Whether that limit is enforced now. */
  readonly isDue: boolean;
  /** No message was stored before this time. */
  readonly oldestMs: GroupMs;
  /** See `findWaiting`. */
  readonly waitingSinceMs: GroupMs;
  /** The store time before which a message is known to be older than `ageMs`. */
  cutoffMs(ageMs: number): GroupMs;
}

interface AgePolicyOptions {
  readonly tables: Pick<Tables, 'archive' | 'clock'>;
  readonly log: Pick<CommitLog, 'oldestSegment' | 'lastStoreTimestampMs'>;
  readonly limits: Pick<GroupLimits, 'current'>;
  readonly disks: Pick<GroupDisks, 'all'>;
  /** May change at any time. */
  readonly settings: { readonly retentionHours: string };
  /** This machine's. */
  readonly clock: Clock;
  readonly groupClock: Pick<Clock<GroupMs>, 'wallMs'> & { readonly startOffsetMs?: number };
}

/** The minimum time that a message is kept after its redelivery is due. */
const WAITING_MIN_MS = 3_600_000;

/**
 * Call it at startup, before the log grows.
 * @returns a function for the current policy. Call that regularly on every replica; see `RetentionGuard`.
 */
export function brokerAgePolicy(options: AgePolicyOptions): () => AgePolicy {
  const { tables, log, limits, disks, settings, clock, groupClock } = options;
  const guard = new RetentionGuard(log.lastStoreTimestampMs, clock, groupClock.startOffsetMs);
  return () => {
    const nowMs = groupClock.wallMs();
    const { activeTimeMs, cutoffMs } = guard.read(nowMs);
    const { corrections } = tables.clock;
    const { retentionMs } = limits.current;
    const hours = settings.retentionHours;
    return {
      defaultMs: retentionMs,
      isDue:
        hours === '' ||
        hours.split(';').map(Number).includes(new Date(clock.wallMs()).getHours()) ||
        disks.all.some((one) => one.storeBytes >= capacityBytes(one, one.cleanupPercent)),
      oldestMs: tables.archive.catalog.files[0]?.fromMs ?? log.oldestSegment.firstStoreTimestampMs,
      waitingSinceMs: activeTimeMs - Math.max(retentionMs, WAITING_MIN_MS),
      // A start with a clock that was ahead has added time to the log that never passed.
      cutoffMs: (ageMs) =>
        Math.min(cutoffMs(ageMs), corrections.toGroupMs(nowMs + corrections.offsetMs - ageMs)),
    };
  };
}

/** For a service without a broker's settings: only the limits of topics apply. */
export function topicAgePolicy(clock: Pick<Clock<GroupMs>, 'wallMs'>): AgePolicy {
  const cutoffMs = (ageMs: number): GroupMs => clock.wallMs() - ageMs;
  return { defaultMs: Infinity, isDue: false, oldestMs: 0, waitingSinceMs: 0, cutoffMs };
}
