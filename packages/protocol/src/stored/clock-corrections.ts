/*
 * Converts between group time, which is in the log and never jumps, and the times that users see
 * (ADR 0104). A time is converted only where it enters or leaves its broker group, so a correction ends
 * no lease, fires no timer and deletes no message.
 *
 * Invariant: `toWallMs` never decreases, so a search by time remains a binary search.
 */

import { type GroupMs, type WallMs } from '@raftmq/base';
import { stampStoredMessage } from './stored-copy.js';
import { storedPhysicalOffset, storedStoreTimestampMs } from './stored-fields.js';

/** Beyond this limit, the oldest correction is forgotten. */
const CORRECTIONS_MAX = 256;

/** At the group time `groupMs`, the right time was `wallMs`. Both are Unix milliseconds. */
interface Correction {
  readonly groupMs: GroupMs;
  readonly wallMs: WallMs;
  /** The log index of the correction. */
  readonly index: number;
}

/** The corrections of one broker group. Immutable. */
export class ClockCorrections {
  static readonly NONE = new ClockCorrections([]);
  /** Oldest first. */
  readonly list: readonly Correction[];

  private constructor(list: readonly Correction[]) {
    this.list = list;
  }

  with(correction: Correction): ClockCorrections {
    return new ClockCorrections([...this.list, correction].slice(-CORRECTIONS_MAX));
  }

  /** How far the right time is now ahead of group time. */
  get offsetMs(): number {
    const last = this.list.at(-1);
    return last === undefined ? 0 : last.wallMs - last.groupMs;
  }

  /** A time before a correction stays as it was, unless it would be later than that correction. */
  toWallMs(timeMs: GroupMs): WallMs {
    let shownMs: number = timeMs;
    for (const { groupMs, wallMs } of this.list)
      shownMs = timeMs >= groupMs ? timeMs - groupMs + wallMs : Math.min(shownMs, wallMs);
    return shownMs;
  }

  /** The first group time that users see as `timeMs` or later. */
  toGroupMs(timeMs: WallMs): GroupMs {
    let firstMs: number = timeMs;
    for (const { groupMs, wallMs } of this.list)
      firstMs = timeMs > wallMs ? timeMs - wallMs + groupMs : Math.min(firstMs, groupMs);
    return firstMs;
  }

  /**
   * As {@link toGroupMs}, for a time that was stored at a log index. It may be from a clock that was
   * corrected later, so this is the earliest group time that it has meant since then.
   */
  earliestGroupMs(timeMs: WallMs, storedAtIndex: number): GroupMs {
    const before = this.list.flatMap(({ index }, at) =>
      index < storedAtIndex ? [] : new ClockCorrections(this.list.slice(0, at)).toGroupMs(timeMs),
    );
    return Math.min(this.toGroupMs(timeMs), ...before);
  }

  /** The last group time that users see as `timeMs` or earlier. */
  throughGroupMs(timeMs: WallMs): GroupMs {
    return this.toGroupMs(timeMs + 1) - 1;
  }

  /** A stored message with the store time that users see. It is a copy only if that differs. */
  shownRecord(record: Buffer): Buffer {
    const storedMs = storedStoreTimestampMs(record);
    const shownMs: number = this.toWallMs(storedMs);
    if (shownMs === storedMs) return record;
    const copy = Buffer.from(record);
    stampStoredMessage(copy, shownMs, storedPhysicalOffset(record));
    return copy;
  }
}
