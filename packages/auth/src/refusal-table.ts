import { FairTable } from './fair-table.js';

/** The requests of one user and host that were refused for the same reason and resource. */
export interface RefusalRow {
  /** '' for an anonymous client. If authentication failed, the name that the client claimed. */
  readonly user: string;
  /** The IP address of the client. */
  readonly host: string;
  readonly reason: string;
  /** '' if the request needs no permission. */
  readonly resource: string;
  /** The missing action, such as `Pub`, or the limit of a quota. */
  readonly action: string;
  /** False in audit mode. */
  readonly enforced: boolean;
  readonly remedy: string;
  readonly firstMs: number;
  lastMs: number;
  count: number;
  /** Of the latest request. */
  method: string;
  clientId: string;
  /** Of the latest request, if it came over a remoting connection, whose requests have no client id. */
  connectionId: string;
}

const ROWS_MAX = 10_000;

/** Who was refused since this node started. */
export class RefusalTable extends FairTable<string, RefusalRow> {
  constructor() {
    super(ROWS_MAX);
  }

  /** Omits `not_ready`, which says something about this node and nothing about the client. */
  override *rows(): Iterable<RefusalRow> {
    for (const row of super.rows()) if (row.reason !== 'not_ready') yield row;
  }
}
