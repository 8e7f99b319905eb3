/*
 * The interface to a system under test. It has three implementations: a local RaftMQ cluster, an
 * external RaftMQ cluster, and a local Apache RocketMQ.
 *
 * A target states its guarantees and capabilities. The test runner and the faults use brokers only
 * as processes and through their network APIs.
 */
import { type ClientName, type Login } from '../clients/sdk.js';
import { type Workload } from '../history/events.js';
import { type HistoryWriter } from '../history/files.js';
import { type Guarantees } from '../checkers/rules.js';
import { type Minio } from '../machines/minio.js';
import { type Server, type Environment } from '../machines/server.js';
import { type RevokedUsers } from './revoked-users.js';
import { type SmallDisks } from './small-disks.js';

/** What a target supports. `disk`, `files` and `clock` require brokers of class `Machine`. */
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
  | 'scrub'
  | 'archive'
  | 'minio'
  | 'whole-log'
  | 'clock'
  | 'mirror'
  | 'pair'
  | 'witness'
  | 'secure'
  | 'two-groups';

export type TopicType = 'NORMAL' | 'FIFO' | 'TRANSACTION' | 'DELAY' | 'MIXED';
export const QUEUES = 4;
/** High enough that no message reaches the dead-letter queue. */
export const ATTEMPTS_MAX = 1_000;

/** A system under test. */
export interface Target {
  /** Usable as a directory name. */
  readonly name: string;
  readonly title: string;
  readonly guarantees: Guarantees;
  /** Whether its errors distinguish "not stored" from "outcome unknown". */
  readonly hasDefiniteErrors: boolean;
  readonly capabilities: readonly Capability[];
  readonly workloads: readonly Workload[];
  /** The supported client libraries. The first one performs the final read. */
  readonly clients: readonly ClientName[];
  open(env: Environment): Promise<Cluster>;
}

/** One broker group and its NameServers. Any call may fail during a fault. */
export interface Cluster {
  /** `host:port;host:port`. */
  readonly endpoints: string;
  readonly brokers: readonly Server[];
  readonly nameServers: readonly Server[];
  /** The third voter of two replicas. */
  readonly witness?: Server | undefined;
  /** `host:port;host:port`, for the remoting client. */
  readonly nameServerEndpoints?: string | undefined;
  readonly standby?: Standby | undefined;
  /** A second broker group of the same cluster. It has none of the workloads' topics. */
  readonly neighbor?: Cluster | undefined;
  /** Set for a local secured cluster. */
  readonly revokedUsers?: RevokedUsers | undefined;
  readonly smallDisks?: SmallDisks | undefined;
  readonly minio?: Minio | undefined;
  /** How the test runner connects, and how the clients do. Default: anonymously. */
  readonly logins?: { readonly admin: Login; readonly application: Login };
  /** Creates the users of a secured cluster. Idempotent. */
  createUsers?(): Promise<void>;
  createTopic(name: string, type: TopicType): Promise<void>;
  createGroup(name: string, fifo: boolean, maxAttempts?: number): Promise<void>;
  /** Gives a group offsets at the start of a topic, so that retention waits for the group. */
  startAtFirst?(group: string, topic: string): Promise<void>;
  leader(): Promise<Server | null>;
  /** From now on, adds to the history each status that a leader reports to any method. */
  recordLeaders?(history: HistoryWriter): void;
  /** Adds the elections that the brokers have recorded to that history. Never rejects. */
  recordElections?(): Promise<void>;
  /** @throws Error with the reason, unless all replicas are up and have caught up */
  checkHealthy(): Promise<void>;
  /** @throws Error unless all replicas have the same state */
  checkEqual?(): Promise<void>;
  /** The codes of the findings of `raftmq doctor`. Never rejects. */
  diagnose?(): Promise<readonly string[]>;
  /**
   * Scrubs all replicas.
   * @returns the number of damaged places found, and what is not repaired or not verified
   */
  scrub?(): Promise<{ found: number; problems: readonly string[] }>;
  transfer?(to: Server): Promise<void>;
  /** Makes the slave of a pair its master. */
  promote?(): Promise<void>;
  /** False when the group has used all node ids. */
  readonly canAdd?: boolean;
  /** Idempotent. A removed broker gets a new id at its next start, and can then be added. */
  changeMembers?(kind: 'add' | 'remove', broker: Server): Promise<void>;
  close(): void;
}

/** A second cluster, and the `raftmq mirror` process that copies to it. */
export interface Standby {
  readonly cluster: Cluster;
  readonly mirror: Server;
  /** Runs `raftmq` with these arguments, `--from` and `--to`. `output` includes standard error. */
  run(...args: string[]): Promise<{ code: number | null; stdout: string; output: string }>;
}
