/*
 * Shares a NameServer's credential checks among callers whose users are not known yet. A check takes
 * a slot of its connection, then of its IP address, then of the NameServer. Each level is served in
 * order of arrival, so a busy caller mostly waits behind its own requests.
 */

import { sourceIpOf } from '@raftmq/auth';
import { type ShareReport } from './share-report.js';

interface Limits {
  readonly slots: number;
  /** The size of the requests that hold a slot or wait for one. */
  readonly bytesMax: number;
}

interface Share {
  running: number;
  sizeBytes: number;
  readonly waiting: (() => void)[];
}

const MIB = 1024 * 1024;
export const CHECKS_MAX = 32;
const CONNECTION: Limits = { slots: 4, bytesMax: MIB };
const HOST: Limits = { slots: CHECKS_MAX / 2, bytesMax: 8 * MIB };
const TOTAL: Limits = { slots: CHECKS_MAX, bytesMax: 32 * MIB };
/** What a waiting request costs besides its frame. */
const OVERHEAD_BYTES = 4_096;

export class CheckQueue {
  readonly #shares = new Map<string, Share>();
  readonly #refused: ShareReport['refused'];

  constructor(refused: ShareReport['refused']) {
    this.#refused = refused;
  }

  /**
   * @param address `host:port` of the caller
   * @param finish runs after the check, and holds only the slot of the connection
   * @returns null if too many requests wait
   */
  run<T>(
    address: string,
    frameBytes: number,
    check: () => Promise<T | null>,
    finish: (result: T | null) => Promise<void>,
  ): Promise<T | null> {
    const sizeBytes = frameBytes + OVERHEAD_BYTES;
    const levels = [
      [`connection ${address}`, CONNECTION],
      [`host ${sourceIpOf(address)}`, HOST],
      ['total', TOTAL],
    ] as const;
    const usedBytes = (key: string): number => this.#shares.get(key)?.sizeBytes ?? 0;
    const [connection, host, total] = levels;
    const full = levels.find(([key, { bytesMax }]) => usedBytes(key) + sizeBytes > bytesMax);
    if (full === connection || full === host)
      this.#refused(
        'credential_check_bytes',
        sourceIpOf(address),
        usedBytes(host[0]),
        TOTAL.bytesMax,
      );
    if (full !== undefined) return Promise.resolve(null);
    for (const [key] of levels) this.#count(key, sizeBytes);
    return this.#inSlot(...connection, async () => {
      const result = await this.#inSlot(...host, () => this.#inSlot(...total, check));
      await finish(result);
      return result;
    }).finally(() => {
      for (const [key] of levels) this.#count(key, -sizeBytes);
    });
  }

  #count(key: string, sizeBytes: number): void {
    const share = this.#shares.get(key) ?? { running: 0, sizeBytes: 0, waiting: [] };
    share.sizeBytes += sizeBytes;
    if (share.sizeBytes > 0) this.#shares.set(key, share);
    else this.#shares.delete(key);
  }

  async #inSlot<T>(key: string, { slots }: Limits, work: () => Promise<T>): Promise<T> {
    const share = this.#shares.get(key)!;
    if (share.running < slots) share.running++;
    else await new Promise<void>((resolve) => share.waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = share.waiting.shift();
      if (next === undefined) share.running--;
      else next();
    }
  }
}
