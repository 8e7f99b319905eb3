import { type ClientName } from '../clients/sdk.js';
import { type Workload } from '../history/events.js';
import { type HistoryWriter } from '../history/files.js';
import { type Promises } from '../checkers/rules.js';
import { type Network } from '../machines/network.js';

/** What can be done to a cluster. With `disk`, `files` or `clock`, its brokers are of the class `Machine`. */
export type Means =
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

/** A broker or a NameServer. */
export interface Server {
  readonly name: string;
  /** It has said that its files are damaged. */
  readonly metDamage?: boolean;
  /** Does nothing when it runs; does not wait until it serves. */
  start(): Promise<void>;
  /** As kill -9. */
  kill(): Promise<void>;
  /** Asks it to end, and waits for that. */
  stop(): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
}

/** What a run gives its cluster. */
export interface Site {
  readonly machinesDirectory: string;
  readonly logDirectory: string;
  readonly history: HistoryWriter;
  readonly network: Network;
  /** The library of shim.c; null = this machine cannot have it. */
  readonly shim: string | null;
  /** Whether writes have to be noted. */
  readonly cutsPower: boolean;
  readonly timeoutMs: number;
}

export type TopicType = 'NORMAL' | 'FIFO' | 'TRANSACTION' | 'DELAY';
export const QUEUES = 4;
/** So many that no message becomes a dead letter. */
export const ATTEMPTS_MAX = 1_000;

/** A system that can be put on trial. */
export interface Target {
  /** Fit for the name of a directory. */
  readonly name: string;
  readonly title: string;
  readonly promises: Promises;
  /** Whether its errors tell a message that was not stored from one that may be. */
  readonly refusalsBind: boolean;
  readonly means: readonly Means[];
  readonly workloads: readonly Workload[];
  /** That it serves. The first one does the last reading. */
  readonly clients: readonly ClientName[];
  open(site: Site): Promise<Cluster>;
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
  checkWhole(): Promise<void>;
  /** @throws Error unless all replicas have the same state */
  checkEqual?(): Promise<void>;
  transfer?(to: Server): Promise<void>;
  /** False = the group has used up its ids. */
  readonly canAdd?: boolean;
  /** May be repeated. A removed broker has a new id from its next start on, and can be added. */
  changeMembers?(kind: 'add' | 'remove', broker: Server): Promise<void>;
  close(): void;
}
