import { type ApplicationOptions } from './applications.js';
import { type OldOptions } from './old-cluster.js';

export interface Scenario extends OldOptions, ApplicationOptions {
  readonly replicas: 1 | 3;
  /** Kills every step once, and the leader during the first switch. */
  readonly hasFaults?: true;
}

/** Clients query their routes every second, and the old brokers check transactions as often. */
const QUICK = {
  routeIntervalMs: 1_000,
  settings: { transactionCheckInterval: 1_000, transactionTimeOut: 1_000 },
};

/** The runs of `procedure.ts`. */
export const SCENARIOS = {
  short: { release: '5.5', isFull: false, replicas: 1, ...QUICK },
  faults: { release: '5.5', isFull: true, replicas: 3, hasFaults: true, ...QUICK },
  dledger: { release: '4.9', isFull: false, hasDLedger: true, replicas: 1, ...QUICK },
  '4.9': { release: '4.9', isFull: true, replicas: 3 },
  '4.9-acl': { release: '4.9', isFull: true, replicas: 3, hasAcl: true },
  '5.5': { release: '5.5', isFull: true, replicas: 3 },
} as const satisfies Record<string, Scenario>;
