import { type Prng } from '@raftmq/base';
import { type Server, type Environment } from '../machines/server.js';
import { type Cluster, type Capability } from '../targets/target.js';

/** A whole cluster at the moment of a fault. */
export interface FaultContext<S extends Server = Server> {
  readonly env: Environment;
  readonly cluster: Cluster;
  readonly random: Prng;
  readonly leader: S;
  /** In an order of chance. */
  readonly followers: readonly [S, ...S[]];
  /** The leader as often as all others together. */
  readonly victim: S;
  /** Waits as long as a fault lasts. */
  readonly hold: () => Promise<void>;
  /** Waits until each client had a send acknowledged that it began from now on. */
  readonly waitForSends: () => Promise<void>;
  /** Starts what is down, and waits until all replicas are up to date. */
  readonly recover: () => Promise<void>;
}

export interface FaultResult {
  readonly detail: string;
  /** False = nothing shows that it had an effect. */
  readonly struck?: boolean;
}

export interface FaultKind<S extends Server = Server> {
  readonly what: string;
  readonly needs: readonly Capability[];
  /** Leaders hand over: no durability may lose anything by it. */
  readonly isOrderly?: true;
  /** Afterwards the run heals all links, and starts what is down. */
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
