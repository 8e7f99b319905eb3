import { type Member } from '../core/membership.js';
import { type RaftCore } from '../core/raft-core.js';
import { type RecoveryKind } from '../core/types.js';
import { type RaftDriverOptions } from './raft-driver-options.js';

type MemberWatchOptions = Pick<RaftDriverOptions, 'transport' | 'logger' | 'onMembers'>;

/** Notifies the transport and the driver's owner of membership changes (R13). */
export class MemberWatch {
  readonly #options: MemberWatchOptions;
  #members: readonly Member[] | null = null;
  #committed = false;
  #recovery: RecoveryKind = 'none';

  constructor(options: MemberWatchOptions) {
    this.#options = options;
  }

  /** Call at startup, and after each step before its messages are sent. */
  update(core: RaftCore, roleChanged: boolean): void {
    const { members, membersCommitted, recovery } = core;
    const membersChanged = members !== this.#members;
    const isSame = membersCommitted === this.#committed && recovery === this.#recovery;
    if (!membersChanged && isSame && !roleChanged) return;
    const { transport, logger, onMembers } = this.#options;
    if (membersChanged && this.#members !== null)
      logger.info({ index: core.membership?.index ?? 0, members }, 'group membership changed');
    this.#members = members;
    this.#committed = membersCommitted;
    this.#recovery = recovery;
    transport.follow?.(core);
    onMembers?.(members);
  }
}
