import { type GroupMs, type WallMs } from '@raftmq/base';
import { CLOCKS_DIFFER_MS, type ClockCorrections } from '@raftmq/protocol';
import { type LeaderContext } from '../common/context.js';

/** Relates the time of this broker group to the times that users see (ADR 0104). */
export class GroupTime {
  readonly #options: LeaderContext;

  constructor(options: LeaderContext) {
    this.#options = options;
  }

  /** Group time in Unix milliseconds. Compare the times in the log with it, and never with the machine's clock. */
  get nowMs(): GroupMs {
    return this.#options.clock.wallMs();
  }

  /** Any replica can read them. */
  get corrections(): ClockCorrections {
    return this.#options.tables.clock.corrections;
  }

  /**
   * Makes the times that users see continue from `wallMs`.
   * @returns by how much they move; 0 for a difference that group time makes up for by itself
   */
  async correct(wallMs: WallMs, dryRun = false): Promise<number> {
    const { clock, proposer, leadership, logger } = this.#options;
    leadership.requireLeader();
    // eslint-disable-next-line raftmq/no-mixed-times -- the difference defines the correction
    const offsetMs = Math.round(wallMs - clock.wallMs());
    const stepMs = offsetMs - this.corrections.offsetMs;
    if (Math.abs(stepMs) < CLOCKS_DIFFER_MS) return 0;
    if (dryRun) return stepMs;
    await proposer.command({ kind: 'correct-clock', offsetMs });
    logger.warn({ stepMs }, 'clock of the broker group corrected');
    return stepMs;
  }
}
