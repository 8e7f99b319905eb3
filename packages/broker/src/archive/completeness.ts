/*
 * The one definition of a complete replica: it can read every message of its history from its own
 * disk or from the bucket, and its log can follow the leader's.
 *
 * Readiness, `may-stop` and the choice of a leader use `Completeness.awaited`, and a promotion uses
 * `shortfallOf`. A replica that installs a snapshot, or was the master, is complete by the same test.
 */

import { type PositionRange } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { lackedFiles, overlaps } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';

/** Why a replica is not complete. */
export interface Shortfall {
  /** `behind`: it has all of its own history, but must install a snapshot to get what followed. */
  readonly kind: 'behind' | 'missing' | 'damaged';
  /** Continues a sentence that starts with the replica. */
  readonly detail: string;
  /** What it cannot read, in log order; empty for `behind`. */
  readonly ranges: readonly PositionRange[];
}

/** @returns null if this replica is complete */
export function shortfallOf(context: SyncContext): Shortfall | null {
  const { state, log } = context;
  const { endPosition } = state.tables.archive.catalog;
  // Lookups go to a damaged index until it is rebuilt, although older files may have the messages.
  const files = lackedFiles(context).filter(
    ({ file, parts, isDamaged, isReadable }) =>
      !isReadable ||
      (isDamaged && parts.includes('index') && file.fromPosition < log.firstPosition),
  );
  // Earlier damage is either covered by a file, or makes that file unreadable.
  const damage: PositionRange[] = log.damage
    .filter((range) => range.endPosition > endPosition)
    .map((range) => ({ ...range, fromPosition: Math.max(range.fromPosition, endPosition) }));
  // The start has truncated a damaged end of the log.
  if (state.appliedIndex > log.lastIndex)
    damage.push({ fromPosition: log.endPosition, endPosition: log.endPosition + 1 });
  const ranges = [...files.map(({ file }) => file), ...damage];
  if (damage.length > 0) return { kind: 'damaged', detail: 'has damaged log entries', ranges };
  if (files.length > 0)
    return {
      kind: files.some(({ isDamaged }) => isDamaged) ? 'damaged' : 'missing',
      detail: `cannot read ${files.length} of the archive files`,
      ranges,
    };
  const detail = context.installWait();
  return detail === null ? null : { kind: 'behind', detail, ranges };
}

/** Tells whether waiting can make this replica complete. */
export class Completeness {
  readonly #context: SyncContext;
  /** What the other members cannot read; null if one did not respond. Empty while complete. */
  #gaps = new Map<NodeId, readonly PositionRange[] | null>();
  #isAsking = false;

  constructor(context: SyncContext) {
    this.#context = context;
  }

  get isComplete(): boolean {
    return shortfallOf(this.#context) === null;
  }

  /**
   * The shortfall, unless no other replica can supply any of it. Data that is lost everywhere must
   * not take the broker group out of service, and neither must a stopped follower: the leader does
   * not wait for one.
   */
  awaited(): Shortfall | null {
    const shortfall = shortfallOf(this.#context);
    if (shortfall === null || this.#context.installWait() !== null) return shortfall;
    const { id: ownId, members, peersConnected, role } = this.#context.driver.status();
    const maySupply = (id: NodeId): boolean => {
      const gaps = this.#gaps.get(id) ?? null;
      if (gaps === null) return role !== 'leader' || peersConnected.includes(id);
      return shortfall.ranges.some((range) => !overlaps(gaps, range));
    };
    return members.some(({ id }) => id !== ownId && maySupply(id)) ? shortfall : null;
  }

  /** Call it regularly. It asks the other members only while this replica is incomplete. */
  check(): void {
    const { driver, peers, onFatal } = this.#context;
    if (this.isComplete) return this.#gaps.clear();
    if (this.#isAsking) return;
    this.#isAsking = true;
    const { id: ownId, members } = driver.status();
    const others = members.filter(({ id }) => id !== ownId);
    Promise.all(others.map(async ({ id }) => [id, await peers.gaps(id)] as const)).then((all) => {
      this.#gaps = new Map(all);
      this.#isAsking = false;
    }, onFatal);
  }
}
