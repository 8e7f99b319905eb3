import { Type } from '@sinclair/typebox';
import { area, oneOf, route } from '../route.js';

const text = (description: string) => Type.Optional(Type.String({ description }));
const time = (description: string) => Type.Optional(Type.Integer({ minimum: 0, description }));

export const auditRoutes = area('Audit log', {
  'GET /access/audit': route({
    summary: 'List changes and refused requests, newest first.',
    query: {
      kind: Type.Optional(oneOf(['change', 'refusal'])),
      user: text('The name of a user.'),
      action: text('The name of a request, such as `DeleteTopic`.'),
      resource: text('A part of the resource, such as `Topic:orders`.'),
      result: Type.Optional(oneOf(['success', 'failure', 'unknown', 'refused', 'would-refuse'])),
      fromMs: time('The earliest time.'),
      throughMs: time('The latest time.'),
      limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 1_000, default: 100 })),
      cursor: text('The `nextCursor` of the previous page.'),
    },
    cacheMs: 1_000,
    handle: ({ admin, query }) => admin.audit.list(query),
  }),
  'GET /access/refusals': route({
    summary: 'List the clients that are refused, or in audit mode would be.',
    query: { sinceMs: time('Only clients that were refused since this time.') },
    cacheMs: 1_000,
    handle: ({ admin, query }) => admin.audit.refusals(query),
  }),
});
