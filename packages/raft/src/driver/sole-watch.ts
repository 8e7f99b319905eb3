import { type Logger } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';
import { type RaftProbe } from './probe.js';

/** Logs and counts the times that a leader with a witness goes on without its follower (W2, W3). */
export class SoleWatch {
  readonly #logger: Logger;
  readonly #probe: RaftProbe;
  #wasSole = false;

  constructor(logger: Logger, probe: RaftProbe) {
    this.#logger = logger;
    this.#probe = probe;
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore): void {
    if (core.isSole === this.#wasSole) return;
    this.#wasSole = core.isSole;
    if (core.isSole) {
      this.#probe.followerExclusions++;
      this.#logger.warn({ cause: core.slowFollower?.cause ?? 'absent' }, 'follower is not in sync');
    } else if (core.role === 'leader') this.#logger.info({}, 'follower is in sync again');
  }
}
