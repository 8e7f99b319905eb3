import { type Prng } from '@raftmq/base';
import { type Server, type Environment } from '../machines/server.js';
import { type Cluster, type Capability } from '../targets/target.js';

/** The healthy cluster just before a fault is injected. */
export interface FaultContext<S extends Server = Server> {
  readonly env: Environment;
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly leader: S;
  /** In random order. */
  readonly followers: readonly [S, ...S[]];
  /** The leader with probability 0.5, otherwise a follower. */
  readonly victim: S;
  /** Waits for the duration of a fault. */
  readonly hold: () => Promise<void>;
  /** Waits until each client has an acknowledged send that started after this call. */
  readonly waitForSends: () => Promise<void>;
  /** Starts the servers that are down, and waits until all replicas have caught up. */
  readonly recover: () => Promise<void>;
}

export interface FaultResult {
  readonly detail: string;
  /** False when there is no evidence that the fault had an effect. */
  readonly struck?: boolean;
}

export interface FaultKind<S extends Server = Server> {
  readonly what: string;
  readonly needs: readonly Capability[];
  /** Leadership is transferred cleanly, so no durability mode may lose messages. */
  readonly isOrderly?: true;
  /**
   * For a fault that blocks progress or reduces redundancy during `hold`: `raftmq doctor` must have
   * a finding with one of these codes.
   */
  readonly namedBy?: readonly string[];
  /** Injects the fault. Afterward the runner heals all links and restarts stopped servers. */
  inject(context: FaultContext<S>): Promise<FaultResult>;
}

export type FaultKinds<S extends Server = Server> = Readonly<Record<string, FaultKind<S>>>;

export function describeVictim({ victim, leader }: FaultContext): string {
  return `${victim === leader ? 'leader' : 'follower'} ${victim.name}`;
}

export function shuffled<T>(items: readonly T[], random: Prng): T[] {
  const left = [...items];
  return items.map(() => left.splice(random.integer(0, left.length - 1), 1)[0]!);
}
