import { type Logger } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';
import { type Effects, type Message } from '../core/types.js';
import { type LogVerificationStore, type ReplicaStateStore } from '../ports.js';
import { type RaftProbe } from './probe.js';

/** Responses beyond this limit are dropped, which Raft tolerates like packet loss. */
const HELD_MAX = 1_024;

export interface RecoveryOptions {
  readonly replicaState: ReplicaStateStore | undefined;
  readonly logVerification: LogVerificationStore | undefined;
  readonly logger: Logger;
  readonly probe: RaftProbe;
  /** Sends what was held back. */
  readonly send: (messages: readonly Message[]) => void;
  readonly onPossibleLoss: (() => void) | undefined;
  /** A store could not be written: the process must stop. */
  readonly failed: (error: unknown) => void;
}

/** Persists the end of a recovery (R22, R23), and logs its progress and any risk of data loss. */
export class Recovery {
  readonly #options: RecoveryOptions;
  /** Non-null while an admission is being persisted. */
  #held: Message[] | null = null;
  #isVerificationPending = false;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  stepped({ admittedAt, logVerified }: Effects, core: RaftCore): void {
    if (admittedAt !== null) this.#admitted(admittedAt);
    if (!logVerified && !this.#isVerificationPending) return;
    // The no-op records the loss (ADR 0067). A crash before it is durable must repeat the recovery.
    this.#isVerificationPending = core.electedByAll && core.durableIndex < core.noopIndex!;
    if (!this.#isVerificationPending) this.#markLogVerified();
  }

  /**
   * Holds an append response until the admission is durable, and returns whether it did. Once the
   * leader learns that this replica participates, it may shrink the group to these two members, and
   * such a group could never admit the replica again after a crash (R13).
   */
  holds(message: Message): boolean {
    if (this.#held === null || message.kind !== 'append-response') return false;
    if (this.#held.length < HELD_MAX) this.#held.push(message);
    return true;
  }

  /** A new role was published. */
  roleChanged(core: RaftCore): void {
    if (core.role === 'leader' && core.electedByAll) this.#electedByAll(core);
  }

  #admitted(index: number): void {
    const { replicaState, logger, send, failed } = this.#options;
    logger.info({ index }, 'recovery complete: replica admitted by the leader');
    if (replicaState === undefined) return;
    const held: Message[] = [];
    this.#held = held;
    const release = (): void => {
      if (this.#held !== held) return;
      this.#held = null;
      send(held);
    };
    replicaState.admitted(index).then(release).catch(failed);
  }

  #markLogVerified(): void {
    const { logVerification, logger, failed } = this.#options;
    if (logVerification?.logUnverified !== true) return;
    logger.info({}, 'recovery complete: log verified');
    logVerification.markLogVerified().catch(failed);
  }

  #electedByAll(core: RaftCore): void {
    // A torn write is normal after a crash, and its truncation has been logged.
    if (this.#options.logVerification?.isOnlyTorn === true && core.voters.length === 1) return;
    this.#options.probe.electionsByAll++;
    this.#options.onPossibleLoss?.();
    this.#options.logger.error(
      { lastIndex: core.lastIndex },
      'possible data loss: too many replicas lost the end of their log in a power loss or ' +
        'through a disk fault. The most up-to-date remaining log was elected; acknowledged ' +
        'messages are lost only if no replica had them any more',
    );
  }
}
