/* What a file in `events/` describes. */
import { BUDGETS } from '../../budgets.js';
import { type Period } from './ledger.js';
import { type Stage } from './stage.js';

/** How long a fault of one host lasts. A client that waits for its repair misses the limit clearly. */
export const FAULT_MS = 15_000;
/** Every client has refreshed its routes after this time. */
export const ROUTE_REFRESH_MS = 35_000;
/** Running remoting producers write to a new queue after their third refresh. */
export const NEW_QUEUES_MS = ROUTE_REFRESH_MS + 60_000;

export const PAUSE_MS_MAX = {
  fault: BUDGETS.faultPauseMsMax,
  operation: BUDGETS.operationPauseMsMax,
  /** The clients' own network fails, so only loss and order are judged. */
  'network fault': Infinity,
};

export interface ClusterEvent {
  /** Its name on the command line. */
  readonly name: string;
  readonly title: string;
  /** Markdown: what happens. */
  readonly description: string;
  readonly kind: keyof typeof PAUSE_MS_MAX;
  /** The number of queues changes, which is documented to reorder the messages of producers that select one. */
  readonly changesQueues?: true;
  /** Afterward, the caller starts every server that does not run, and waits for the clients. */
  run(stage: Stage): Promise<Pick<Period, 'down' | 'drained'> | void>;
}
