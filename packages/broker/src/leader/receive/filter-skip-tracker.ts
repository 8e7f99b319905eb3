import { type ProposedRecord } from '../common/proposals.js';
import { type PollRegistry } from './poll-registry.js';
import { type QueueLock } from './queue-locks.js';
import { type LeaderContext } from '../common/context.js';
import { SWEEP_INTERVAL_MS } from '../consumers/timings.js';

/** The maximum number of queues in one proposal. */
const QUEUES_MAX = 256;

interface Place {
  readonly group: string;
  readonly topic: string;
}

export interface FilterSkipTrackerOptions extends LeaderContext {
  readonly polls: PollRegistry;
}

/**
 * Replicates the progress made by skipping filtered messages.
 *
 * A message that the filter skips counts as consumed, but only this leader knows that until a later
 * message is delivered. The progress is written to the log every few seconds, so that the next
 * leader continues from there even if the filter has changed.
 */
export class FilterSkipTracker {
  readonly #options: FilterSkipTrackerOptions;
  #places = new Map<QueueLock, Place>();
  #isArmed = false;

  constructor(options: FilterSkipTrackerOptions) {
    this.#options = options;
  }

  /** Called when the queue's `scanFrom` has advanced. */
  moved(lock: QueueLock, { group, topic }: Place): void {
    // Lite topics are too numerous to track, and only their own subscribers scan them.
    if (lock.lite) return;
    this.#places.set(lock, { group, topic });
    if (this.#isArmed) return;
    this.#isArmed = true;
    this.#options.clock.setTimer(SWEEP_INTERVAL_MS, () => {
      this.#isArmed = false;
      void this.#write();
    });
  }

  /** Drops the unwritten progress when leadership changes. */
  clear(): void {
    this.#places.clear();
  }

  async #write(): Promise<void> {
    const { proposer, polls } = this.#options;
    const places = this.#places;
    this.#places = new Map();
    const locks: QueueLock[] = [];
    const records: ProposedRecord[] = [];
    for (const [lock, place] of places) {
      if (records.length === QUEUES_MAX || lock.locked) this.moved(lock, place);
      else if (this.#hasUnwrittenProgress(lock, place)) {
        records.push(skipRecord(lock, place));
        locks.push(lock);
      }
    }
    if (records.length === 0) return;
    // Lock the queues: a delivery planned meanwhile could include the skipped messages.
    for (const lock of locks) lock.locked = true;
    try {
      await proposer.propose(records);
    } catch {
      // Safe to ignore. If the proposal commits late, after a delivery was planned, the messages
      // are scanned again.
    }
    for (const lock of locks) {
      lock.locked = false;
      const { group, topic } = places.get(lock)!;
      polls.wake(topic, group);
    }
  }

  #hasUnwrittenProgress({ queueId, scanFrom }: QueueLock, { group, topic }: Place): boolean {
    const state = this.#options.tables.delivery(group, topic, queueId)?.state;
    if (state === undefined) return scanFrom > 0;
    // A FIFO queue restarts at its first unacknowledged message.
    if (state.kind === 'ordered' && !state.quiet) return false;
    return scanFrom > state.nextOffset;
  }
}

/** Creates an empty delivery that marks all offsets below `scanFrom` as scanned. */
function skipRecord(lock: QueueLock, place: Place): ProposedRecord {
  const { queueId, epoch, scanFrom: endOffset } = lock;
  const noClient = { clientId: '', autoRenew: false, invisibleMs: 0, attemptId: null };
  return {
    command: { kind: 'deliver', ...place, queueId, epoch, runs: [], endOffset, ...noClient },
  };
}
