import { LogRateLimiter } from '@raftmq/base';
import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type PositionRange,
} from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { firstEndingAfter } from '../state/combined-log.js';
import { overlaps } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';

/**
 * Tells whether a majority of the voters has the archive files for a segment. Until then, no replica
 * may delete it: a replica that needs a snapshot could find no intact copy of those files.
 */
export class FileQuorum {
  readonly #context: SyncContext;
  readonly #blocksFollowers: () => boolean;
  readonly #gaps = new Map<NodeId, Promise<readonly PositionRange[] | null>>();
  readonly #logLimiter = new LogRateLimiter(60_000);
  #waitsSinceMs: number | null = null;

  /** @param blocksFollowers whether damage in the log keeps followers from learning of the files */
  constructor(context: SyncContext, blocksFollowers: () => boolean) {
    this.#blocksFollowers = blocksFollowers;
    this.#context = context;
  }

  /** Forgets the responses of the other replicas. */
  reset(): void {
    this.#gaps.clear();
  }

  /** @param range this replica has its files */
  async has(catalog: ArchiveCatalog, range: PositionRange): Promise<boolean> {
    const { clock, limits, logger } = this.#context;
    const files = catalog.files
      .slice(firstEndingAfter(catalog.files, range.fromPosition))
      .filter((file) => !isInBucket(file) && overlaps([range], file));
    if (files.length === 0 || (await this.#hasMajority(files))) {
      this.#waitsSinceMs = null;
      return true;
    }
    const nowMs = clock.monotonicMs();
    this.#waitsSinceMs ??= nowMs;
    if (nowMs - this.#waitsSinceMs >= limits.overdueMs && this.#logLimiter.pass(nowMs) !== null)
      logger.warn(
        { file: files[0]!.name },
        'an archived log segment is kept until a majority has its archive files; check that the other replicas run, and that their gRPC ports are reachable',
      );
    return false;
  }

  /** Resolves as soon as enough replicas have confirmed. */
  #hasMajority(files: readonly ArchiveFileInfo[]): Promise<boolean> {
    const { id: ownId, members, peersConnected } = this.#context.driver.status();
    const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
    let count = 0;
    return new Promise((resolve, reject) => {
      const asked = voters.map(async (id) => {
        const holds =
          id === ownId || (peersConnected.includes(id) && (await this.#holds(id, files)));
        if (holds && ++count > voters.length / 2) resolve(true);
      });
      Promise.all(asked).then(() => resolve(false), reject);
    });
  }

  async #holds(id: NodeId, files: readonly ArchiveFileInfo[]): Promise<boolean> {
    if (!this.#gaps.has(id)) this.#gaps.set(id, this.#context.peers.gaps(id, true));
    const gaps = await this.#gaps.get(id)!;
    if (gaps === null) return false;
    if (!files.some((file) => overlaps(gaps, file))) return true;
    return this.#blocksFollowers() && (await this.#context.peers.hold(id, files)) === true;
  }
}
