import { isMqError } from '@raftmq/base';
import { type Entry } from '../core/entry.js';
import { type RepairRequest, type RepairResponse } from '../core/types.js';
import { type DamagedRange, type LogStorage, type RepairableLog } from '../ports.js';

/** The most that one response carries, whatever the request allows. */
const RESPONSE_BYTES_MAX = 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);

type Result = Pick<RepairResponse, 'outcome' | 'nextIndex' | 'body'>;

/** Serves copies of entries to replicas that repair their logs (R39). */
export class RepairSource {
  readonly #log: LogStorage & RepairableLog;
  /** The entry that is being sent in parts, which saves reading it again for each part. */
  #large: Entry | null = null;

  constructor(log: LogStorage & RepairableLog) {
    this.#log = log;
  }

  /** @param isVerified whether the log has every entry that this replica has acknowledged */
  serve(request: RepairRequest, isVerified: boolean): Result {
    const log = this.#log;
    const { fromIndex, offset } = request;
    if (fromIndex < log.firstIndex) return without('deleted', log.firstIndex);
    const index = this.#lastShared(request);
    if (index === 0) {
      if (this.#contradicts(request)) return without('absent', 0);
      const mayHideAnchor = log.damage.some(
        (range) => range.throughIndex >= fromIndex && range.fromIndex <= request.anchorIndex,
      );
      return without(isVerified && !(log.isIncomplete && mayHideAnchor) ? 'absent' : 'unknown', 0);
    }
    const sizeBytesMax = Math.min(request.sizeBytesMax, RESPONSE_BYTES_MAX);
    const throughIndex = Math.min(request.throughIndex, index);
    const entries =
      offset > 0 && this.#large?.index === fromIndex
        ? [this.#large]
        : this.#read(fromIndex, throughIndex, sizeBytesMax);
    if (entries === null) {
      const range = damageAt(log, fromIndex);
      // This replica may discard its log at earlier damage.
      const isReliable = isVerified && !log.isIncomplete && range === log.damage[0];
      return without(isReliable ? 'damaged' : 'unknown', (range?.throughIndex ?? fromIndex) + 1);
    }
    const [first] = entries;
    const bytes =
      entries.length === 1 ? first!.frame : Buffer.concat(entries.map((one) => one.frame));
    this.#large = offset + sizeBytesMax < bytes.length ? first! : null;
    return {
      outcome: 'entries',
      nextIndex: 0,
      body: bytes.subarray(offset, offset + sizeBytesMax),
    };
  }

  /**
   * Finds the last entry up to the anchor that has the anchor's term. One leader wrote both, so the
   * requester's log equals this log through that entry.
   * @returns 0 if none is known from `fromIndex` on
   */
  #lastShared(request: RepairRequest): number {
    const log = this.#log;
    for (let index = Math.min(request.anchorIndex, log.lastIndex); index >= request.fromIndex;) {
      const term = log.termAt(index);
      if (term < request.anchorTerm) break;
      if (term > request.anchorTerm) index = log.firstIndexOfTermAt(index) - 1;
      else if (log.nextKnownIndex(index) === index) return index;
      else index = (damageAt(log, index)?.fromIndex ?? index) - 1;
    }
    return 0;
  }

  /**
   * Whether this log has an entry that a log with the anchor cannot have. No leader replaces a
   * committed entry, so this replica did not help to commit the anchor, whatever it has lost.
   */
  #contradicts({ anchorIndex, anchorTerm }: RepairRequest): boolean {
    const log = this.#log;
    const index = Math.min(anchorIndex, log.lastIndex);
    if (index < log.firstIndex || log.nextKnownIndex(index) !== index) return false;
    const term = log.termAt(index);
    return term > anchorTerm || (index === anchorIndex && term < anchorTerm);
  }

  /** @returns null if the first entry is damaged */
  #read(fromIndex: number, throughIndex: number, bytesMax: number): readonly Entry[] | null {
    try {
      return this.#log.read(fromIndex, throughIndex, bytesMax);
    } catch (error) {
      if (isMqError(error) && error.code === 'LOG_CORRUPTED') return null;
      throw error;
    }
  }
}

/** Returns the damaged range that contains `index`. */
export function damageAt({ damage }: RepairableLog, index: number): DamagedRange | undefined {
  return damage.find((range) => range.fromIndex <= index && index <= range.throughIndex);
}

function without(outcome: Result['outcome'], nextIndex: number): Result {
  return { outcome, nextIndex, body: NO_BYTES };
}
