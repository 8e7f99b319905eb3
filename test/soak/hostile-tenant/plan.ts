/* What the soak and the processes of its attackers share. */

/** The hostile user. Its topics and consumer groups start with its name. */
export const HOSTILE = 'noisy';
/** The hostile user's topic with a quota of its own. */
export const LOGS_TOPIC = `${HOSTILE}-logs`;
export const LOGS_PER_SECOND = 15;

/** The listeners of the cluster, as `host:port`. */
export interface Targets {
  /** The client port of the leader. */
  readonly leader: string;
  readonly brokers: readonly string[];
  readonly nameserver: string;
  readonly raft: readonly string[];
  readonly metrics: readonly string[];
  readonly console: string;
}

/**
 * Runs until its process is killed, and treats refusals as normal.
 * @param count counts an action and its outcome, for the report
 */
export type Attacker = (targets: Targets, count: (what: string) => void) => Promise<unknown>;

export const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));
