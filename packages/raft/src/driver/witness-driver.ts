import { type Clock, type Logger, type Prng } from '@raftmq/base';
import { raftCoreConfig, type RaftCoreConfig } from '../core/config.js';
import { type NodeId, type PeerMessage } from '../core/types.js';
import { Witness, type WitnessInput, type WitnessRecord } from '../core/witness.js';
import { type FileWitnessStore } from '../log/file-witness-store.js';
import { type PeerRegistry } from '../log/peer-registry.js';
import { type GroupView, type Transport } from '../ports.js';

/** A witness knows no members. Its transport therefore trusts the address that each replica claims. */
const NO_GROUP: GroupView = {
  members: [],
  membership: null,
  lastTerm: 0,
  lastIndex: 0,
  isRemoved: () => false,
};

export interface WitnessDriverOptions {
  readonly id: NodeId;
  readonly config: Partial<RaftCoreConfig>;
  /** As loaded from `store`. */
  readonly record: WitnessRecord;
  readonly store: Pick<FileWitnessStore, 'save'>;
  /** A new witness must not participate. */
  readonly replicaState: Pick<PeerRegistry, 'participates' | 'admitted' | 'advanceCopyMarker'>;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Prng;
  readonly logger: Logger;
  /** Called once, when a save or an assertion fails; the process must exit (R25). */
  readonly onFatal: (error: unknown) => void;
}

/** The state of a witness, for its health endpoints and metrics. */
export interface WitnessDriverStatus extends WitnessRecord {
  /** False until a leader has admitted the witness. */
  readonly participates: boolean;
  /** Null if no leader was heard within an election timeout. */
  readonly leaderId: NodeId | null;
  /** Records saved since the start. */
  readonly saves: number;
  /** For how long the oldest save or probe in flight has waited for the disk; 0 if there is none. */
  readonly diskWaitMs: number;
}

/** Connects the witness to its disk and the network. It closes only the transport. */
export class WitnessDriver {
  readonly #options: WitnessDriverOptions;
  readonly #witness: Witness;
  #saving = Promise.resolve();
  #saves = 0;
  /** Until the witness has adopted the saved record, a probe would write the previous one. */
  #isSaving = false;
  /** When each write in flight began, oldest first. */
  readonly #writingSinceMs: number[] = [];
  #isStopped = false;

  constructor(options: WitnessDriverOptions) {
    const { id, record, random, replicaState } = options;
    const { participates } = replicaState;
    this.#options = options;
    this.#witness = new Witness({
      id,
      record,
      random,
      participates,
      config: raftCoreConfig(options.config),
    });
  }

  /** @throws an error of the transport */
  start(): Promise<void> {
    const { transport } = this.#options;
    transport.follow?.(NO_GROUP);
    return transport.start({
      term: () => this.#witness.record.term,
      received: (message) => this.#received(message),
      peerConnected: () => undefined,
      peerLost: (peer) => this.#step({ kind: 'peer-lost', peer }),
      replicaState: (participates) => this.#step({ kind: 'replica-state', participates }),
    });
  }

  /** Resolves when no save is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#options.transport.stop();
    await this.#saving;
  }

  /** The lease of a leader with this witness's timeouts. */
  get leaseMs(): number {
    return raftCoreConfig(this.#options.config).leaseMs;
  }

  status(): WitnessDriverStatus {
    const { record, participates } = this.#witness;
    const nowMs = this.#options.clock.monotonicMs();
    const leaderId = this.#witness.leaderAt(nowMs);
    const diskWaitMs = nowMs - (this.#writingSinceMs[0] ?? nowMs);
    return { ...record, participates, leaderId, saves: this.#saves, diskWaitMs };
  }

  /**
   * Writes the record again, unless a write is in flight. A witness otherwise writes only
   * during a failover, and would notice a failed disk only then.
   */
  probeDisk(): void {
    if (this.#isStopped || this.#isSaving || this.#writingSinceMs.length > 0) return;
    this.#saving = this.#write(this.#witness.record).catch((error) => this.#fail(error));
  }

  #received(message: PeerMessage): void {
    if (message.kind === 'witness-request' || message.kind === 'vote-request')
      this.#step({ kind: 'message', message });
  }

  #step(input: WitnessInput): void {
    if (this.#isStopped) return;
    const { transport, clock } = this.#options;
    try {
      const { save, admits, send } = this.#witness.step(input, clock.monotonicMs());
      if (save !== null)
        this.#saving = this.#save(save, admits).catch((error) => this.#fail(error));
      for (const message of send) transport.send(message);
    } catch (error) {
      this.#fail(error);
    }
  }

  async #save(record: WitnessRecord, admits: boolean): Promise<void> {
    const { replicaState, logger } = this.#options;
    const { term, mark } = record;
    const wasSoleId = this.#witness.record.mark.soleId;
    this.#saves++;
    this.#isSaving = true;
    await this.#write(record);
    // An older record that is copied over this one must not vote (R22).
    replicaState.advanceCopyMarker();
    if (admits) await replicaState.admitted(mark.index);
    if (admits) logger.info({ term }, 'witness admitted by the leader');
    if (mark.soleId !== null && mark.soleId !== wasSoleId)
      logger.warn({ term, replica: mark.soleId }, 'only one replica has the newest messages');
    else if (mark.soleId !== wasSoleId) logger.info({ term }, 'both replicas are in sync');
    this.#isSaving = false;
    this.#step({ kind: 'saved' });
  }

  /** The store completes its writes in order. */
  async #write(record: WitnessRecord): Promise<void> {
    const { store, clock } = this.#options;
    this.#writingSinceMs.push(clock.monotonicMs());
    await store.save(record);
    this.#writingSinceMs.shift();
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#options.onFatal(error);
  }
}
