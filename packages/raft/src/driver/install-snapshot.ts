import { type Logger, type Prng } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';
import { type Effects, type NodeId, type StateMessage } from '../core/types.js';
import { type StateInbox, type StateSource } from '../ports.js';
import { SnapshotReceiver } from './snapshot-receiver.js';
import { SnapshotSender } from './snapshot-sender.js';
import { type StateTransferOptions } from './state-transfer-options.js';

/** The dependencies for sending and receiving snapshots (R14). */
export interface InstallSnapshotParts {
  readonly source: StateSource;
  readonly inbox: StateInbox;
  /**
   * Called once, when the inbox has a complete snapshot. The callee must stop this driver and
   * reopen the data directory.
   */
  readonly received: () => void;
}

export interface InstallSnapshotOptions extends StateTransferOptions {
  readonly parts: InstallSnapshotParts;
  /** Whether the state machine needs entries that the log does not have. */
  readonly stateMissing: () => boolean;
  readonly logger: Logger;
  readonly random: Prng;
}

/**
 * InstallSnapshot: catches up a replica whose missing entries have been compacted, by copying the
 * leader's state (R14, `docs/internals/adr/0011-install-snapshot.md`). A lagging replica keeps running until
 * the snapshot is complete. A replica without usable state still votes and acknowledges, so that
 * the group can elect a leader; if elected itself, it transfers leadership (`resignation.ts`). A
 * master cannot, so it copies the state of its slave, whose log is a prefix of its own (R33).
 */
export class InstallSnapshot {
  readonly #options: InstallSnapshotOptions;
  readonly #receiver: SnapshotReceiver;
  readonly #sender: SnapshotSender;

  constructor(options: InstallSnapshotOptions) {
    const { parts, random } = options;
    this.#options = options;
    this.#sender = new SnapshotSender({ ...options, source: parts.source });
    this.#receiver = new SnapshotReceiver({
      ...options,
      inbox: parts.inbox,
      randomTransferId: () => random.integer(1, 2 ** 32 - 1),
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

  /** Call after each step of the core. */
  stepped(
    core: Pick<RaftCore, 'id' | 'leaderId' | 'slave' | 'progress'>,
    { needsInstall }: Pick<Effects, 'needsInstall'>,
  ): void {
    if (!needsInstall && !this.#options.stateMissing()) return;
    const source = core.leaderId === core.id ? currentSlave(core) : core.leaderId;
    if (source === null) return;
    if (!needsInstall || this.#options.parts.inbox.prepare?.(source) !== false)
      this.#receiver.needed(source);
  }

  /** See {@link SnapshotReceiver.isFinal}. */
  get isFinal(): boolean {
    return this.#receiver.isFinal;
  }

  /** See {@link SnapshotReceiver.cancel}. */
  cancel(): void {
    this.#receiver.cancel();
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

/** The slave, if it follows the log. The state of one that is further behind would be of no use. */
function currentSlave({ slave, progress }: Pick<RaftCore, 'slave' | 'progress'>): NodeId | null {
  return progress.find(({ id, state }) => id === slave?.id && state === 'replicate')?.id ?? null;
}
