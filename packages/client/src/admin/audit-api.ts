import { MqError } from '@raftmq/base';
import { type AdminCalls } from './admin-calls.js';
import { callRespondingReplicas } from './every-replica.js';

/**
 * The result of an audited request. `unknown`: it timed out, and may have taken effect.
 * `would-refuse`: it was served in audit mode, and enforcement would refuse it.
 */
export type AuditResult = 'success' | 'failure' | 'unknown' | 'refused' | 'would-refuse';

/** One record of the audit log. */
export interface AuditEvent {
  /** When the event was written, in Unix milliseconds. */
  readonly timeMs: number;
  /** An administrative change, or a refused request. */
  readonly kind: 'change' | 'refusal';
  /** The user; '' for an anonymous client. If authentication failed, the name that was claimed. */
  readonly user: string;
  /** `host:port` of the client. */
  readonly address: string;
  /** The API that was called, such as `admin`, `grpc` or `remoting`. */
  readonly api: string;
  /** The name of the RPC or remoting request, such as `DeleteTopic`. */
  readonly action: string;
  /** What the request concerns, such as `Topic:orders`; '' if nothing. */
  readonly resource: string;
  /** The values of a change, or the reason for a refusal. Never secrets or message bodies. */
  readonly details: Readonly<Record<string, string>>;
  /** What became of the request. */
  readonly result: AuditResult;
  /** The error; '' after a success. */
  readonly error: string;
  /** The number of requests that the event stands for. */
  readonly count: number;
  /** The broker group that recorded the event. */
  readonly brokerGroup: string;
  /** The replica that recorded the event. */
  readonly nodeId: number;
}

/** Selects audit events. All given filters must match. */
export interface AuditQuery {
  /** Only changes, or only refusals. */
  readonly kind?: AuditEvent['kind'] | undefined;
  /** The exact user name. */
  readonly user?: string | undefined;
  /** The name of an RPC or remoting request, in any case. */
  readonly action?: string | undefined;
  /** A part of the resource. */
  readonly resource?: string | undefined;
  /** Only events with this result. */
  readonly result?: AuditResult | undefined;
  /** The earliest time, in Unix milliseconds. */
  readonly fromMs?: number | undefined;
  /** The latest time, in Unix milliseconds. */
  readonly throughMs?: number | undefined;
  /** The size of a page, 1 to 1,000. Default: 100. */
  readonly limit?: number | undefined;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string | undefined;
}

/** The result of {@link AuditApi.list}. */
export interface AuditPage {
  /** Newest first. */
  readonly events: readonly AuditEvent[];
  /** Continues with older events; null after the last page. */
  readonly nextCursor: string | null;
  /** One message for each replica that did not respond, whose events are missing. */
  readonly warnings: readonly string[];
}

/** The requests of one user and host that were refused for the same reason and resource. */
export interface Refusal {
  /** The user; '' for an anonymous client. If authentication failed, the name that was claimed. */
  readonly user: string;
  /** The IP address of the client. */
  readonly host: string;
  /** The client id of the latest request; '' if it is not known. */
  readonly clientId: string;
  /** Such as `no_credentials`, `wrong_signature`, `no_permission`, `denied` or `quota`. */
  readonly reason: string;
  /** Such as `Topic:orders`; '' if the request needs no permission. */
  readonly resource: string;
  /** The missing action, such as `Pub`, or the limit of a quota. */
  readonly action: string;
  /** The RPC or remoting request that was refused last. */
  readonly method: string;
  /** False if the requests were served in audit mode. */
  readonly enforced: boolean;
  /** The number of requests. */
  readonly count: number;
  /** The time of the first request, in Unix milliseconds. */
  readonly firstMs: number;
  /** The time of the latest request, in Unix milliseconds. */
  readonly lastMs: number;
  /** What to do about it, usually a `raftmq` command. */
  readonly remedy: string;
  /** The replicas that refused the requests, each as `brokerGroup/nodeId`. */
  readonly replicas: readonly string[];
}

/** The result of {@link AuditApi.refusals}. */
export interface RefusalReport {
  /** The most recent first. */
  readonly refusals: readonly Refusal[];
  /** The distinct values of `accessControl`. A replica in the mode `off` checks no clients. */
  readonly modes: readonly string[];
  /** The start of the period that all responding replicas report on, in Unix milliseconds. */
  readonly observedSinceMs: number;
  /** Whether refusals may be missing: a replica did not respond, had a full list, or started after `sinceMs`. */
  readonly incomplete: boolean;
  /** One message for each replica that did not respond, had a full list, or started after `sinceMs`. */
  readonly warnings: readonly string[];
}

const PAGE_SIZE = 100;
const PAGE_SIZE_MAX = 1_000;

/** The place of an event in the order of the whole cluster. */
interface Position {
  readonly sequence: number;
  readonly replica: string;
}

/** Reads the audit logs of all replicas. Available as `AdminClient.audit`. */
export class AuditApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Lists recent events. Each replica keeps its last 5,000 changes, also across restarts, and its
   * last 5,000 refusals since its start.
   * @throws MqError `BAD_REQUEST` for an invalid limit or cursor
   */
  async list({ limit = PAGE_SIZE, cursor, ...filters }: AuditQuery = {}): Promise<AuditPage> {
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_SIZE_MAX)
      throw new MqError('BAD_REQUEST', `the limit is ${limit}; it must be 1 to ${PAGE_SIZE_MAX}`);
    const after = cursor === undefined || cursor === '' ? null : positionOf(cursor);
    const { responses, warnings } = await callRespondingReplicas(this.#calls, 'ListAuditEvents', {
      ...filters,
      throughSequence: after?.sequence,
      // One event may repeat the last of the previous page, and one shows that more follow.
      countMax: limit + 2,
    });
    const found = responses
      .flatMap(({ brokerGroup, nodeId, response }) =>
        response.events.map(({ sequence, details, ...rest }) => {
          const named = Object.fromEntries(details.map(({ name, value }) => [name, value]));
          const event = { ...rest, details: named, brokerGroup, nodeId } as AuditEvent;
          return { sequence, replica: `${brokerGroup}/${nodeId}`, event };
        }),
      )
      .filter((one) => after === null || newestFirst(after, one) < 0)
      .sort(newestFirst);
    const last = found.length > limit ? found[limit - 1]! : null;
    return {
      events: found.slice(0, limit).map(({ event }) => event),
      nextCursor: last === null ? null : `${last.sequence}/${last.replica}`,
      warnings,
    };
  }

  /**
   * Lists the clients that were refused, or that would have been in audit mode, since the replicas
   * started.
   * @param query `sinceMs` omits clients whose last refusal is older; in Unix milliseconds
   */
  async refusals(query: { readonly sinceMs?: number | undefined } = {}): Promise<RefusalReport> {
    const { sinceMs = 0 } = query;
    const replicas = await callRespondingReplicas(this.#calls, 'ListRefusals', { sinceMs });
    const warnings = [...replicas.warnings];
    const merged = new Map<string, Refusal>();
    for (const { brokerGroup, nodeId, response } of replicas.responses) {
      if (response.incomplete)
        warnings.push(`replica ${nodeId} of ${brokerGroup} refused too many clients to list all`);
      if (sinceMs > 0 && response.startedAtMs > sinceMs)
        warnings.push(
          `replica ${nodeId} of ${brokerGroup} started at ${new Date(response.startedAtMs).toISOString()}, and does not know earlier refusals; wait, or choose a shorter period`,
        );
      for (const row of response.refusals) {
        const { user, host, reason, resource, action, enforced } = row;
        const key = JSON.stringify([user, host, reason, resource, action, enforced]);
        const before = merged.get(key) ?? { ...row, count: 0, replicas: [] };
        merged.set(key, {
          ...(row.lastMs > before.lastMs ? row : before),
          count: before.count + row.count,
          firstMs: Math.min(before.firstMs, row.firstMs),
          replicas: [...before.replicas, `${brokerGroup}/${nodeId}`],
        });
      }
    }
    const reports = replicas.responses.map(({ response }) => response);
    return {
      refusals: [...merged.values()].sort((a, b) => b.lastMs - a.lastMs),
      modes: [...new Set(reports.map(({ mode }) => mode))].sort(),
      observedSinceMs: Math.max(sinceMs, ...reports.map(({ startedAtMs }) => startedAtMs)),
      incomplete: warnings.length > 0,
      warnings,
    };
  }
}

function newestFirst(a: Position, b: Position): number {
  return b.sequence - a.sequence || a.replica.localeCompare(b.replica);
}

function positionOf(cursor: string): Position {
  const [, sequence, replica] = /^(\d{1,16})\/(.+)$/.exec(cursor) ?? [];
  if (replica !== undefined) return { sequence: Number(sequence), replica };
  throw new MqError('BAD_REQUEST', 'the cursor is not valid; use the one of the previous page');
}
