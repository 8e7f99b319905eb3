/*
 * Converts between group time, which is in the log and never jumps, and the times that users see
 * (ADR 0104). Only requests and responses are converted, so a correction ends no lease, fires no timer
 * and deletes no message.
 *
 * Invariant: `toWallMs` never decreases, so a search by time remains a binary search.
 */

import { stampStoredMessage, storedPhysicalOffset, storedStoreTimestampMs } from '@raftmq/protocol';
import { BinaryReader, BinaryWriter } from '../common/binary.js';

export const CLOCK_CORRECTION_KIND = 'clock-correction';
/** Beyond this limit, the oldest correction is forgotten. */
const CORRECTIONS_MAX = 256;

/** At the group time `groupMs`, the right time was `wallMs`. Both are Unix milliseconds. */
interface Correction {
  readonly groupMs: number;
  readonly wallMs: number;
}

/** The corrections of one broker group. Immutable. */
export class ClockCorrections {
  static readonly NONE = new ClockCorrections([]);
  /** Oldest first. */
  readonly #list: readonly Correction[];

  private constructor(list: readonly Correction[]) {
    this.#list = list;
  }

  /** @throws MqError if the value is malformed */
  static decode(value: Buffer): ClockCorrections {
    const reader = new BinaryReader(value, 0, value.length, 'clock corrections');
    const read = (): Correction => ({ groupMs: reader.varint(), wallMs: reader.varint() });
    return new ClockCorrections(Array.from({ length: reader.count(2) }, read));
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.varint(this.#list.length);
    for (const { groupMs, wallMs } of this.#list)
      for (const ms of [groupMs, wallMs]) writer.varint(ms);
    return writer.finish();
  }

  with(correction: Correction): ClockCorrections {
    return new ClockCorrections([...this.#list, correction].slice(-CORRECTIONS_MAX));
  }

  /** How far the right time is now ahead of group time. */
  get offsetMs(): number {
    const last = this.#list.at(-1);
    return last === undefined ? 0 : last.wallMs - last.groupMs;
  }

  /** A time before a correction stays as it was, unless it would be later than that correction. */
  toWallMs(timeMs: number): number {
    let shownMs = timeMs;
    for (const { groupMs, wallMs } of this.#list)
      shownMs = timeMs >= groupMs ? timeMs - groupMs + wallMs : Math.min(shownMs, wallMs);
    return shownMs;
  }

  /** The first group time that users see as `timeMs` or later. */
  toGroupMs(timeMs: number): number {
    let firstMs = timeMs;
    for (const { groupMs, wallMs } of this.#list)
      firstMs = timeMs > wallMs ? timeMs - wallMs + groupMs : Math.min(firstMs, groupMs);
    return firstMs;
  }

  /** The last group time that users see as `timeMs` or earlier. */
  throughGroupMs(timeMs: number): number {
    return this.toGroupMs(timeMs + 1) - 1;
  }

  /** A stored message with the store time that users see. It is a copy only if that differs. */
  shownRecord(record: Buffer): Buffer {
    const storedMs = storedStoreTimestampMs(record);
    const shownMs = this.toWallMs(storedMs);
    if (shownMs === storedMs) return record;
    const copy = Buffer.from(record);
    stampStoredMessage(copy, shownMs, storedPhysicalOffset(record));
    return copy;
  }
}
