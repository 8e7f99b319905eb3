import { errorText, MqError, sleep } from '@raftmq/base';
import { isInBucket, type ArchiveFileInfo, type PositionRange } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { currentFollowers } from '../cluster/peers/current-followers.js';
import { firstEndingAfter } from '../state/combined-log.js';
import { shortfallOf } from './completeness.js';
import { neededFiles, overlaps } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';

/** How long a transfer or a removal waits for fetches. It must end before the client's timeout. */
const FETCH_WAIT_MS = 5_000;
const FETCH_POLL_MS = 200;

interface Unreadable {
  readonly files: readonly ArchiveFileInfo[];
  /** The replicas that did not respond. */
  readonly silent: readonly NodeId[];
}

/** Finds out which replicas can read which archived messages, and moves the leadership to them. */
export class ArchiveCopies {
  readonly #context: SyncContext;
  /** null while this replica follows, or can read everything. */
  #handOverAtMs: number | null = null;

  constructor(context: SyncContext) {
    this.#context = context;
  }

  /** See `ArchiveSync.gaps`. */
  gaps(): PositionRange[] {
    const { state, log } = this.#context;
    const gaps: PositionRange[] = [];
    const add = (fromPosition: number, endPosition: number): void => {
      if (gaps.at(-1)?.endPosition === fromPosition) ({ fromPosition } = gaps.pop()!);
      gaps.push({ fromPosition, endPosition });
    };
    for (const range of shortfallOf(this.#context)?.ranges ?? [])
      add(range.fromPosition, range.endPosition);
    const { endPosition } = state.tables.archive.catalog;
    add(Math.max(endPosition, log.endPosition), Number.MAX_SAFE_INTEGER);
    return gaps;
  }

  /** The listed files that none of these replicas can read, apart from those that do not respond. */
  async unreadableAt(nodeIds: readonly NodeId[]): Promise<Unreadable> {
    const { driver, peers } = this.#context;
    const files = neededFiles(this.#context);
    if (files.length === 0) return { files: [], silent: [] };
    const ownId = driver.status().id;
    const all = await Promise.all(
      nodeIds.map(async (id) => (id === ownId ? this.gaps() : peers.gaps(id))),
    );
    const from = Math.max(...all.map((gaps) => (gaps ? (gaps[0]?.fromPosition ?? Infinity) : 0)));
    return {
      files: files
        .slice(firstEndingAfter(files, from))
        .filter((file) => all.every((gaps) => gaps === null || overlaps(gaps, file))),
      silent: nodeIds.filter((_, i) => all[i] === null),
    };
  }

  /**
   * What a replica has yet to fetch of the files that this one lists.
   * @returns null if it does not respond
   */
  async lackedAt(nodeId: NodeId): Promise<{ files: number; sizeBytes: number } | null> {
    const { files, silent } = await this.unreadableAt([nodeId]);
    if (silent.length > 0) return null;
    let sizeBytes = 0;
    for (const file of files)
      sizeBytes += file.index.sizeBytes + (isInBucket(file) ? 0 : file.data.sizeBytes);
    return { files: files.length, sizeBytes };
  }

  /** The files that neither the bucket nor a responding member other than `nodeId` can provide. */
  async lostWithout(nodeId: NodeId | null): Promise<Unreadable> {
    const { id: ownId, members } = this.#context.driver.status();
    const isComplete = ownId !== nodeId && (await this.unreadableAt([ownId])).files.length === 0;
    if (isComplete) return { files: [], silent: [] };
    const ids = members.map(({ id }) => id).filter((id) => id !== nodeId);
    const { files, silent } = await this.unreadableAt(ids);
    return { files: files.filter((file) => !isInBucket(file)), silent };
  }

  /**
   * The target for a transfer of leadership; null lets Raft choose.
   * @throws MqError PRECONDITION_FAILED if the target would still hand the leadership back after 5 s
   */
  checkTarget(requested: NodeId | null): Promise<NodeId | null> {
    return this.#awaitFetches(() => this.#checkTarget(requested));
  }

  async #checkTarget(requested: NodeId | null): Promise<NodeId | null> {
    const target = requested ?? (await this.successor());
    if (target === null) return null;
    const { files, silent } = await this.unreadableAt([target]);
    const own = await this.unreadableAt([this.#context.driver.status().id]);
    if (silent.length > 0 || files.length <= own.files.length) return target;
    throw new MqError(
      'PRECONDITION_FAILED',
      `replica ${target} cannot read ${files.length} of the archive files yet: choose another replica, or wait until "raftmq doctor" no longer reports them`,
    );
  }

  /**
   * Call it before a replica is removed or replaced.
   * @returns why that can lose messages, if the operator allows it; otherwise ''
   * @throws MqError PRECONDITION_FAILED if the replica may still have the only copy of a file after 5 s
   */
  checkRemoval(nodeId: NodeId, allowsMessageLoss: boolean): Promise<string> {
    return this.#awaitFetches(async () => {
      const risk = await this.#riskOfRemoval(nodeId);
      if (risk === '') return '';
      if (allowsMessageLoss)
        return `${risk}: keep its "archive" directory, and run "raftmq doctor"`;
      throw new MqError(
        'PRECONDITION_FAILED',
        `${risk}: keep it running until "raftmq doctor" shows that the other replicas have fetched them. If it is lost, add --allow-message-loss`,
      );
    });
  }

  async #riskOfRemoval(nodeId: NodeId): Promise<string> {
    const { files } = await this.lostWithout(nodeId);
    if (files.length === 0) return '';
    const there = await this.unreadableAt([nodeId]);
    const isSilent = there.silent.length > 0;
    const alsoLost = new Set(isSilent ? [] : there.files.map(({ name }) => name));
    const count = files.filter(({ name }) => !alsoLost.has(name)).length;
    if (count === 0) return '';
    return `replica ${nodeId} ${isSilent ? 'may have' : 'has'} the only intact copy of ${count} of the archive files`;
  }

  /** Repeats a failing check, because a replica that installed a snapshot is still fetching files. */
  async #awaitFetches<T>(check: () => Promise<T>): Promise<T> {
    const { clock } = this.#context;
    const deadlineMs = clock.monotonicMs() + FETCH_WAIT_MS;
    for (;;) {
      try {
        return await check();
      } catch (error) {
        if (clock.monotonicMs() >= deadlineMs) throw error;
      }
      await sleep(clock, FETCH_POLL_MS);
    }
  }

  /** The follower that lacks the fewest files; null if they do not differ, so that Raft may choose. */
  async successor(): Promise<NodeId | null> {
    const ranked = await this.#rank();
    const followers = this.#context.driver.status().peers.length;
    const isEven = ranked.length === followers && ranked[0]?.count === ranked.at(-1)?.count;
    return isEven ? null : (ranked[0]?.id ?? null);
  }

  /** Call it regularly. A leader that cannot read some files hands over to one that lacks fewer. */
  check(unreadableCount: number): void {
    const { driver, clock, limits, logger } = this.#context;
    if (this.#handOverAtMs === Infinity) return;
    if (unreadableCount === 0 || !driver.status().writable) {
      this.#handOverAtMs = null;
      return;
    }
    // The repair of one file usually takes less time.
    this.#handOverAtMs ??= clock.monotonicMs() + 2 * limits.intervalMs;
    if (clock.monotonicMs() < this.#handOverAtMs) return;
    this.#handOverAtMs = Infinity;
    void this.#handOver(unreadableCount)
      .catch((error: unknown) => {
        logger.warn({ error: errorText(error) }, 'leadership could not be handed over');
      })
      .then(() => (this.#handOverAtMs = clock.monotonicMs() + limits.retryMaxMs));
  }

  async #handOver(unreadableCount: number): Promise<void> {
    const { driver, logger } = this.#context;
    const [best] = await this.#rank();
    if (best === undefined || best.count >= unreadableCount || !driver.status().writable) return;
    logger.warn(
      { to: best.id, files: unreadableCount },
      'transferring leadership to a replica that has the missing archive files',
    );
    await driver.transferLeadership(best.id);
  }

  /** The voters that can take over, each with the number of files that it cannot read, best first. */
  async #rank(): Promise<{ id: NodeId; count: number }[]> {
    const { driver, settings } = this.#context;
    if (neededFiles(this.#context).length === 0) return [];
    const status = driver.status();
    const slow = status.peers.filter(({ isSlow }) => isSlow).map(({ id }) => id);
    const counts = await Promise.all(
      currentFollowers(status, settings.maxReadyLagEntries)
        .filter(({ id, voter }) => voter && !slow.includes(id))
        .map(async ({ id }) => ({ id, count: (await this.unreadableAt([id])).files.length })),
    );
    return counts.sort((a, b) => a.count - b.count);
  }
}
