import { type Logger, type Prng } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';
import { type Effects, type StateMessage } from '../core/types.js';
import { type StateInbox, type StateSource } from '../ports.js';
import { SnapshotReceiver } from './snapshot-receiver.js';
import { SnapshotSender } from './snapshot-sender.js';
import { type StateTransferOptions } from './state-transfer-options.js';

/** What a driver needs to bring replicas back that no log can bring up to date (R14). */
export interface InstallSnapshotParts {
  readonly source: StateSource;
  readonly inbox: StateInbox;
  /**
   * The inbox has another replica's state: stop this driver, and open everything on the data directory anew. Called
   * once.
   */
  readonly received: () => void;
}

export interface InstallSnapshotOptions extends StateTransferOptions {
  readonly parts: InstallSnapshotParts;
  /** The state machine has no state that the log could go on from. */
  readonly stateMissing: boolean;
  readonly logger: Logger;
  readonly random: Prng;
}

/**
 * Brings back replicas that no log can bring up to date (R14), by the state of another one: `docs/adr/0011-install-snapshot.md`.
 * One whose log was outrun goes on as it is until the new state is there. One whose state is missing votes and
 * acknowledges, so that the group can have a leader to ask; should it be elected itself, it hands over.
 */
export class InstallSnapshot {
  readonly #options: InstallSnapshotOptions;
  #handsOverAtMs = -Infinity;
  readonly #receiver: SnapshotReceiver;
  readonly #sender: SnapshotSender;

  constructor(options: InstallSnapshotOptions) {
    const { parts, random } = options;
    this.#options = options;
    this.#sender = new SnapshotSender({ ...options, source: parts.source });
    this.#receiver = new SnapshotReceiver({
      ...options,
      inbox: parts.inbox,
      drawNumber: () => random.integer(1, 2 ** 32 - 1),
      received: parts.received,
    });
  }

  /** See {@link SnapshotReceiver.receivedBytes}. */
  get receivedBytes(): number | null {
    return this.#receiver.receivedBytes;
  }

  /** See {@link SnapshotReceiver.obstacle}. */
  get obstacle(): string | null {
    return this.#receiver.obstacle;
  }

  /** After each step of the core. */
  stepped(
    { id, leaderId }: Pick<RaftCore, 'id' | 'leaderId'>,
    { needsInstall }: Pick<Effects, 'needsInstall'>,
  ): void {
    if (!needsInstall && !this.#options.stateMissing) return;
    if (leaderId !== null && leaderId !== id) this.#receiver.needed(leaderId);
  }

  /** Whether this replica leads without a state, and has to hand over now; at most once in a retry time. */
  mustHandOver(core: Pick<RaftCore, 'noopIndex' | 'commitIndex'>, nowMs: number): boolean {
    const { stateMissing, retryMs, logger } = this.#options;
    if (!stateMissing || core.noopIndex === null || core.commitIndex < core.noopIndex) return false;
    if (nowMs < this.#handsOverAtMs) return false;
    this.#handsOverAtMs = nowMs + retryMs;
    logger.warn({}, 'elected without a state: handing over to a replica that has one');
    return true;
  }

  received(message: StateMessage): void {
    if (message.kind === 'state-block') this.#receiver.received(message);
    else this.#sender.received(message);
  }

  stop(): Promise<void> {
    this.#receiver.stop();
    return this.#sender.stop();
  }
}
