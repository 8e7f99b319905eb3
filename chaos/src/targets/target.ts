import { type ClientName } from '../clients/sdk.js';
import { type Workload } from '../history/events.js';
import { type Guarantees } from '../checkers/rules.js';
import { type Server, type Environment } from '../machines/server.js';

/** What can be done to a cluster. With `disk`, `files` or `clock`, its brokers are of the class `Machine`. */
export type Capability =
  | 'kill'
  | 'stop'
  | 'pause'
  | 'namesrv'
  | 'transfer'
  | 'members'
  | 'links'
  | 'flips'
  | 'disk'
  | 'files'
  | 'clock';

export type TopicType = 'NORMAL' | 'FIFO' | 'TRANSACTION' | 'DELAY';
export const QUEUES = 4;
/** So many that no message becomes a dead letter. */
export const ATTEMPTS_MAX = 1_000;

/** A system that can be put on trial. */
export interface Target {
  /** Fit for the name of a directory. */
  readonly name: string;
  readonly title: string;
  readonly guarantees: Guarantees;
  /** Whether its errors tell a message that was not stored from one that may be. */
  readonly hasDefiniteErrors: boolean;
  readonly capabilities: readonly Capability[];
  readonly workloads: readonly Workload[];
  /** That it serves. The first one does the last reading. */
  readonly clients: readonly ClientName[];
  open(env: Environment): Promise<Cluster>;
}

/** One broker group with what it needs. Any question may fail while a fault lasts. */
export interface Cluster {
  /** `host:port;host:port`. */
  readonly endpoints: string;
  readonly brokers: readonly Server[];
  readonly nameServers: readonly Server[];
  /** The highest that a replica was seen in. */
  readonly term?: number;
  createTopic(name: string, type: TopicType): Promise<void>;
  createGroup(name: string, fifo: boolean): Promise<void>;
  leader(): Promise<Server | null>;
  /** @throws Error that says what is missing, unless all replicas take part and are up to date */
  checkHealthy(): Promise<void>;
  /** @throws Error unless all replicas have the same state */
  checkEqual?(): Promise<void>;
  transfer?(to: Server): Promise<void>;
  /** False = the group has used up its ids. */
  readonly canAdd?: boolean;
  /** May be repeated. A removed broker has a new id from its next start on, and can be added. */
  changeMembers?(kind: 'add' | 'remove', broker: Server): Promise<void>;
  close(): void;
}
