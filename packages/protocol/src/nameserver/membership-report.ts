import { formatHostPort } from '@raftmq/base';

/** The path of the report on a broker's metrics port. */
export const MEMBERSHIP_PATH = '/membership';

/** The most replicas that `peers` lists. */
const POSITIONS = 5;
const NODE_ID_MAX = 31;
const TIMEOUT_MS = 2_000;

/** The membership of a broker group, as one replica knows it. It needs no credentials to read. */
export interface MembershipReport {
  readonly brokerGroup: string;
  readonly nodeId: number;
  readonly term: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  /** False until the group has formed, or has admitted this replica's data directory. */
  readonly participates: boolean;
  /** Whether the log has a membership entry. Otherwise the members are the initial replicas. */
  readonly isLogged: boolean;
  readonly members: readonly { readonly id: number; readonly voter: boolean }[];
  /** The witness, which is not among `members`. Absent if the broker group has none. */
  readonly witness?: { readonly id: number; readonly voter: boolean };
  /** Node IDs that cannot be used again. */
  readonly removed: readonly number[];
  /** The broker groups that belong to the cluster. */
  readonly brokerGroups: readonly string[];
}

/** @returns null if the broker is unreachable, or runs a version without the report */
export async function fetchMembership(
  host: string,
  metricsPort: number,
): Promise<MembershipReport | null> {
  try {
    const url = `http://${formatHostPort(host, metricsPort)}${MEMBERSHIP_PATH}`;
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const report = (await response.json()) as MembershipReport;
    return response.ok && Array.isArray(report.members) ? report : null;
  } catch {
    return null;
  }
}

/** The most current report among the replicas of one broker group; none if it has not formed. */
export function newestReport(reports: readonly MembershipReport[]): MembershipReport | undefined {
  return reports
    .filter(({ participates }) => participates)
    .sort((a, b) => b.term - a.term || b.commitIndex - a.commitIndex)[0];
}

/**
 * The entry of `peers` that a replica with `autoMembership` occupies. Node IDs are never reused, so
 * the successive replicas at position 3 have the IDs 3, 8, 13 and so on.
 */
export function positionOf(nodeId: number): number {
  return nodeId % POSITIONS;
}

/** @returns the node ID of the current or next replica at a position; null if all are used up */
export function nodeIdAt(position: number, removed: readonly number[]): number | null {
  for (let id = position; id <= NODE_ID_MAX; id += POSITIONS) if (!removed.includes(id)) return id;
  return null;
}
