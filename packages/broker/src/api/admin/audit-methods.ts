import { type AccessMode, type AuditEvent, type AuditLog } from '@raftmq/auth';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { type ApiServices } from '../common/services.js';
import { adminContext, here } from './admin-method.js';

const EVENTS_MAX = 2_000;

/** The methods of `raftmq.admin.v1.Admin` that read this replica's audit log. */
export function auditMethods(
  services: ApiServices,
  audit: AuditLog,
  mode: AccessMode,
): readonly RawMethod[] {
  const context = adminContext(services);
  return [
    here(context, 'ListAuditEvents', (query) => ({
      events: audit
        .events()
        .filter((event) => matches(event, query))
        .slice(0, Math.max(1, Math.min(query.countMax, EVENTS_MAX)))
        .map((event) => ({
          ...event,
          details: Object.entries(event.details).map(([name, value]) => ({ name, value })),
        })),
    })),
    here(context, 'ListRefusals', ({ sinceMs }) => ({
      refusals: [...audit.refusals.rows()]
        .filter(({ lastMs }) => lastMs >= sinceMs)
        .map(({ connectionId, ...row }) => ({
          ...row,
          clientId: row.clientId || services.registry.remoting.clientId(connectionId),
        })),
      mode,
      startedAtMs: audit.startedAtMs,
      incomplete: audit.refusals.dropped > 0,
    })),
  ];
}

function matches(event: AuditEvent, query: adminProto.ListAuditEventsRequest): boolean {
  const is = (wanted: string, value: string): boolean => wanted === '' || wanted === value;
  return (
    is(query.kind, event.kind) &&
    is(query.user, event.user) &&
    is(query.result, event.result) &&
    is(query.action.toLowerCase(), event.action.toLowerCase()) &&
    event.resource.includes(query.resource) &&
    event.timeMs >= query.fromMs &&
    event.timeMs <= (query.throughMs || Infinity) &&
    event.sequence <= (query.throughSequence || Infinity)
  );
}
