import { type GroupMs, type ShareUser } from '@raftmq/base';
import { type GroupQueue } from '../../messaging.js';
import { LOCKS_FORMAT_VERSION, type QueueClaim } from '../../state/commands/index.js';
import { type LeaderContext } from '../common/context.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { type QueueDivision } from './queue-division.js';

interface LockKeeperOptions extends LeaderContext {
  readonly consumerTable: ConsumerTable;
  readonly division: QueueDivision;
  /** The timestamp of the last entry that the log had when this replica started. */
  readonly lastEntryAtMs: GroupMs;
}

/** Writes queue locks to the log, and copies them into the `ConsumerTable` of every replica. */
export class LockKeeper {
  readonly #options: LockKeeperOptions;

  constructor(options: LockKeeperOptions) {
    this.#options = options;
    const { tables, lastEntryAtMs } = options;
    // After a start, the clock may be ahead by any amount, so only entries show that time has passed.
    const remainingMs = (untilMs: number): number =>
      untilMs - Math.max(lastEntryAtMs, tables.appliedAtMs);
    for (const { group, queue, grant } of tables.locks.rows()) {
      const claim = { group, clientId: grant.clientId, queues: [queue] };
      this.note(claim, grant.user, remainingMs(grant.untilMs));
    }
    tables.locks.onChange.add((claim, untilMs) =>
      this.note(claim, claim.user, untilMs === null ? 0 : remainingMs(untilMs)),
    );
  }

  /** Whether the format version of the broker group allows {@link propose}. */
  get usesLog(): boolean {
    return this.#options.tables.shared.formatVersion >= LOCKS_FORMAT_VERSION;
  }

  /**
   * Locks queues for `ownedMs`, or unlocks them with 0.
   * @returns the queues that the client owns now, or that are free after an unlock
   * @throws MqError see `RecordsProposer.command` and `LockQueues`
   */
  async propose(claim: QueueClaim, user: ShareUser, ownedMs: number): Promise<readonly string[]> {
    const command = { kind: 'lock-queues', ...claim, user, ownedMs } as const;
    return (await this.#options.proposer.command(command)) as readonly string[];
  }

  /** Records that a client owns queues for `ownedMs`. Without time left, it no longer owns them. */
  note(
    { group, clientId, queues }: Omit<QueueClaim, 'requestId'>,
    user: ShareUser,
    ownedMs: number,
  ): void {
    const { consumerTable, division } = this.#options;
    const released: GroupQueue[] = [];
    let isAwaited = false;
    for (const name of queues) {
      const queue = queueOf(group, name);
      const lock = consumerTable.lockOf(queue);
      if (ownedMs <= 0 && lock?.clientId !== clientId) continue;
      division.used(queue);
      if (ownedMs > 0) consumerTable.lock(queue, clientId, user, ownedMs);
      else {
        consumerTable.unlock(queue);
        released.push(queue);
        isAwaited ||= lock!.isContended;
      }
    }
    if (released.length === 0) return;
    // A woken poll may propose, which it must not do during apply.
    queueMicrotask(() => {
      for (const queue of released) division.unlocked(queue);
      // The Java client 4.9 asks for a refused lock again only at its next rebalance, after up to 20 s.
      if (isAwaited) division.onChange.emit(group);
    });
  }
}

/** @param name `topic/queueId` */
export function queueOf(group: string, name: string): GroupQueue {
  const [topic = '', queueId] = name.split('/');
  return { group, topic, queueId: Number(queueId) };
}
