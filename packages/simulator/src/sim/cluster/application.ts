import { type Clock, type Disk, type Logger } from '@raftmq/base';
import { type CommitLog, type InstallInbox, type PortableState } from '@raftmq/broker-store';
import {
  type DamagedRange,
  type Entry,
  type GroupClock,
  type Proposal,
  type RaftStatus,
  type SlaveOutcome,
  type StateMachine,
} from '@raftmq/raft';
import { type SimDisk } from '../disk.js';
import { type SimProcess } from '../event-heap.js';

/** What an application gets at startup, after the log is open and before the driver exists. */
export interface ApplicationContext {
  readonly simProcess: SimProcess;
  readonly clock: Clock<number>;
  /** The same as `clock`, unless a mutation replaces that. */
  readonly groupClock: GroupClock;
  readonly disk: Disk;
  /** The machine's view of the same disk, for simulated stores that are not files. */
  readonly machineDisk: SimDisk;
  readonly log: CommitLog;
  /**
   * May hold a snapshot from another replica, which must be installed before the state is loaded.
   */
  readonly inbox: InstallInbox;
  /** The machine's data directory on the simulated disk. */
  readonly directory: string;
  readonly logger: Logger;
  /** Reports an error that terminates the process. */
  readonly onFatal: (error: unknown) => void;
  /** Ends the process, and starts another at once. */
  readonly restart: (how: 'stop' | 'kill') => void;
}

/** The part of the Raft driver that accepts proposals and confirms leadership. */
export interface Proposer {
  readonly hasProposals: boolean;
  readonly isTransferring: boolean;
  propose(proposal: Proposal): void;
  extend(proposal: Proposal, moreBytes: number, moreRecords: number): boolean;
  readIndex(): Promise<number>;
  awaitSlave(): Promise<SlaveOutcome> | null;
  status(): RaftStatus;
}

/** The code above Raft in one process: the state machine and the services that use it. */
export interface Application {
  readonly stateMachine: StateMachine;
  /**
   * The last entry reflected in the state. After a snapshot install, ahead of the state machine.
   */
  readonly appliedIndex: number;
  /** The saved state, from which snapshots for other replicas are read. */
  readonly portableState: PortableState;
  /** See `RaftDriverOptions`. */
  beforeTransfer?(): boolean;
  /** Saves the state as it is now, as far as the log on disk allows. */
  save(): Promise<void>;
  /** Entries up to this index are not needed to restart after a power loss. */
  readonly durableIndex: number;
  /** How much of the log through `index` may be deleted now. It prepares the deletion of the rest. */
  compactableThrough?(index: number): number;
  /** A digest of the whole state, equal on nodes that applied the same entries. */
  digest(): string;
  /** Called after the driver is created, before it starts. */
  attach(proposer: Proposer): void;
  /** Whether the application deals with an error that would end the process. */
  handles?(error: unknown): boolean;
  /** See `LogRepairParts.archivedAt`. */
  archivedAt?(range: DamagedRange, log: CommitLog): 'here' | 'peers' | null;
  /** The driver runs. */
  started(): void;
  /** The first step of a clean shutdown: stops serving requests. */
  stopServing(): void;
  /** The last step of a clean stop: nothing is applied any more. */
  close(): Promise<void>;
}

/** The persistent part of an application on one machine, which opens it for each new process. */
export interface ApplicationHost<A extends Application = Application> {
  open(context: ApplicationContext): Promise<A>;
  /** The machine lost power: what was not flushed may be gone. Called after the process died. */
  powerLoss(): void;
  /** Whether the machine replaces a lost state without another replica. */
  readonly rebuildsState?: boolean;
  /** Called before a fault replaces the disk. False prevents it: no other replica has the data. */
  allowDiskLoss?(): boolean;
  /**
   * Called before a fault damages these entries of the log. False prevents it.
   * @param isReplicated whether another log has an entry
   */
  allowLogLoss?(entries: readonly Entry[], isReplicated: (entry: Entry) => boolean): boolean;
  /** Removes the saved state while no process runs. */
  wipeState(): void;
}
