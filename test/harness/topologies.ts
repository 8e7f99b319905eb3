/* Runs the same tests on several topologies, protocols and security modes. Needs Jest. */
import { beforeAll, describe } from '@jest/globals';
import { startCluster, type Cluster, type ClusterOptions } from './cluster.js';
import { messagingClient, PROTOCOLS, type MessagingClient, type Protocol } from './messaging.js';

export const TOPOLOGIES = {
  'a single broker': {},
  'three replicas': { replicas: 3 },
  'two broker groups': { groups: 2 },
  'a pair': { pair: 'SYNC_MASTER' },
} as const satisfies Record<string, ClusterOptions>;

export type Topology = keyof typeof TOPOLOGIES;

/** Each list defaults to all values. */
interface Matrix {
  readonly topologies?: readonly Topology[];
  readonly protocols?: readonly Protocol[];
  readonly secure?: readonly boolean[];
  /** For every cluster. */
  readonly options?: ClusterOptions;
}

/** One combination. Use `cluster` and `client` only inside a test or a hook. */
export interface Setup {
  readonly topology: Topology;
  readonly protocol: Protocol;
  readonly cluster: Cluster;
  /** Creates a client for the current test. */
  client(): MessagingClient;
}

/**
 * Defines the tests of `define` for every combination. The protocols of one topology and security
 * mode share a cluster, so a test that stops a node must start it again.
 */
export function describeEachSetup(matrix: Matrix, define: (setup: Setup) => void): void {
  const { topologies = Object.keys(TOPOLOGIES) as Topology[], protocols = PROTOCOLS } = matrix;
  for (const topology of topologies)
    for (const secure of matrix.secure ?? [false, true])
      describe(`${topology}${secure ? ', secured' : ''}`, () => {
        let cluster: Cluster;
        beforeAll(async () => {
          cluster = await startCluster({
            ...TOPOLOGIES[topology],
            nameserver: true,
            secure,
            ...matrix.options,
          });
        });
        describe.each([...protocols])('over %s', (protocol) => {
          define({
            topology,
            protocol,
            get cluster() {
              return cluster;
            },
            client: () => messagingClient(cluster, protocol),
          });
        });
      });
}
