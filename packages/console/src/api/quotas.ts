import {
  type AdminClient,
  type Quota,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  type QuotaLimit,
} from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, oneOf, route } from '../route.js';

const params = {
  kind: oneOf(QUOTA_KINDS),
  name: Type.String({
    description: 'A user, namespace, topic or consumer group; `*` is the default of the kind.',
  }),
};
const limit = Type.Optional(
  Type.Union([Type.Integer({ minimum: 0 }), Type.Literal('unlimited'), Type.Null()]),
);
const limits = Object.fromEntries(QUOTA_LIMITS.map((name) => [name, limit]));

async function find(
  admin: AdminClient,
  { kind, name }: Omit<Quota, 'limits'>,
): Promise<Quota | null> {
  const { quotas } = await admin.quotas.list();
  return quotas.find((quota) => quota.kind === kind && quota.name === name) ?? null;
}

export const quotaRoutes = area('Quotas', {
  'GET /access/quotas': route({
    summary: 'List the quotas and their usage.',
    cacheMs: 1_000,
    handle: ({ admin }) => admin.quotas.list(),
  }),
  'PATCH /access/quotas/:kind/:name': route({
    summary:
      'Set limits of a `user`, `namespace`, `topic` or `group`. The name `*` sets the default.',
    description:
      'A limit that you omit keeps its value, and `null` removes a limit. A `group` has only the consume rates.',
    params,
    body: limits as Record<QuotaLimit, typeof limit>,
    example: { sendMessagesPerSecond: 1000 },
    preview: async ({ admin, params }) => ({ current: await find(admin, params) }),
    handle: ({ admin, params, body }) => admin.quotas.set(params.kind, params.name, body),
  }),
  'DELETE /access/quotas/:kind/:name': route({
    summary: 'Remove all limits of a quota.',
    params,
    preview: async ({ admin, params }) => {
      const current = await find(admin, params);
      if (current !== null) return { current };
      throw new HttpError(404, 'NOT_FOUND', `the ${params.kind} ${params.name} has no quota`);
    },
    handle: ({ admin, params }) => admin.quotas.delete(params.kind, params.name),
  }),
});
