import { type Prng } from '@raftmq/base';
import { type Server, type Site } from '../machines/server.js';
import { type Cluster, type Means } from '../targets/target.js';

/** A whole cluster at the moment of a fault. */
export interface Scene<S extends Server = Server> {
  readonly site: Site;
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
  readonly served: () => Promise<void>;
  /** Starts what is down, and waits until all replicas are up to date. */
  readonly whole: () => Promise<void>;
}

export interface Blow {
  readonly detail: string;
  /** False = nothing shows that it had an effect. */
  readonly struck?: boolean;
}

export interface FaultKind<S extends Server = Server> {
  readonly what: string;
  readonly needs: readonly Means[];
  /** Leaders hand over: no durability may lose anything by it. */
  readonly isOrderly?: true;
  /** Afterwards the run heals all links, and starts what is down. */
  strike(scene: Scene<S>): Promise<Blow>;
}

export type FaultKinds<S extends Server = Server> = Readonly<Record<string, FaultKind<S>>>;

export function victimOf({ victim, leader }: Scene): string {
  return `${victim === leader ? 'leader' : 'follower'} ${victim.name}`;
}

export function shuffled<T>(items: readonly T[], random: Prng): T[] {
  const left = [...items];
  return items.map(() => left.splice(random.integer(0, left.length - 1), 1)[0]!);
}
