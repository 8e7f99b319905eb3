/*
 * The steps that the Helm chart runs before and after an upgrade, so that the cluster follows its
 * values (docs/internals/adr/0048-kubernetes-changes.md). Every step can be repeated.
 *
 * This file finds the brokers of a release. `membership.ts` changes replicas and broker groups.
 * `workloads.ts` holds the only steps that need the Kubernetes API.
 */
import { lookup } from 'node:dns/promises';
import { fetchMembership, type MembershipReport } from '@raftmq/protocol';

const METRICS_PORT = 5557;

/** What the values of a Helm release ask for. */
export interface Release {
  readonly name: string;
  /** `NAMESPACE.svc.CLUSTER_DOMAIN`. */
  readonly domain: string;
  readonly brokerGroups: readonly string[];
  readonly replicas: number;
}

/** The chart accepts two replicas only together with a witness, which their leader adds. */
export function hasWitnesses({ replicas }: Release): boolean {
  return replicas === 2;
}

/** The reports of the running brokers, by broker group. */
export type Reports = ReadonlyMap<string, readonly MembershipReport[]>;

/** The entry of `peers` for the replica in the pod at a position. */
export function peerOf(release: Release, group: string, position: number, nodeId: number): string {
  const set = `${release.name}-${group}`;
  const host = `${set}-${position}.${set}-pods.${release.domain}`;
  return `${nodeId}@${host}:10912@${host}:8081`;
}

/**
 * Reads the membership from every running broker of the release, ready or not.
 * @throws if DNS fails for another reason than that no broker has an address
 */
export async function readReports({ name, domain }: Release): Promise<Reports> {
  const addresses = await lookup(`${name}-brokers.${domain}.`, { all: true }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOTFOUND' || error.code === 'ENODATA') return [];
      throw error;
    },
  );
  const groups = new Map<string, MembershipReport[]>();
  const reports = addresses.map(({ address }) => fetchMembership(address, METRICS_PORT));
  for (const report of await Promise.all(reports)) {
    if (report === null) continue;
    groups.set(report.brokerGroup, [...(groups.get(report.brokerGroup) ?? []), report]);
  }
  return groups;
}
