import { type AuditEvent, onCluster } from '@raftmq/auth';
import { type adminProto } from '@raftmq/rpc';
import { withTopicRemedies } from '../common/refusal-remedies.js';
import { operations } from './operation.js';

const EVENTS_MAX = 2_000;

export const AUDIT_OPERATIONS = operations({
  ListAuditEvents: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ audit }, query) => ({
      events: audit
        .events()
        .filter((event) => matches(event, query))
        .slice(0, Math.max(1, Math.min(query.countMax, EVENTS_MAX)))
        .map((event) => ({
          ...event,
          details: Object.entries(event.details).map(([name, value]) => ({ name, value })),
        })),
    }),
  },
  ListRefusals: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ audit, messaging, registry, settings }, { sinceMs }) => ({
      refusals: [...withTopicRemedies(audit.refusals.rows(), messaging.metadata)]
        .filter(({ lastMs }) => lastMs >= sinceMs)
        .map(({ connectionId, ...row }) => ({
          ...row,
          clientId: row.clientId || registry.remoting.clientId(connectionId),
        })),
      mode: settings.accessControl,
      startedAtMs: audit.startedAtMs,
      incomplete: audit.refusals.dropped > 0,
    }),
  },
});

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
