import { type Cluster, type ClusterNode, type ClusterOptions } from '../../harness/index.js';

/** One request or background task that could stall a broker. Each row gets a new cluster. */
export interface Row {
  /** Changes to the default of three replicas. */
  readonly cluster?: ClusterOptions;
  /**
   * Fills the tables and builds the request, which is not measured.
   * @returns the work to measure, which throws if it fails
   */
  prepare(cluster: Cluster, leader: ClusterNode): Promise<() => Promise<unknown>>;
}

/** Rows by their name in `--rows`. */
export type Rows = Readonly<Record<string, Row>>;
