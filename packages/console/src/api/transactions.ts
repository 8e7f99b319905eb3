import { type AdminClient, type TransactionInfo, requireComplete } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, oneOf, route } from '../route.js';
import { encodeBody, optionalText, pageLimit } from './stored-message.js';

const PREVIEW_BODY_BYTES = 4_096;
const RESUME_PREVIEW_MAX = 10_000;

/**
 * The copies of one transaction: a send that was retried on another broker group stores it twice.
 * Decided copies are returned only if none is open, so that the broker reports the conflict.
 */
async function copiesOf(
  admin: AdminClient,
  id: string,
  topic: string,
): Promise<readonly TransactionInfo[]> {
  const found = (await admin.transactions.describe(id)).filter((one) => one.topic === topic);
  if (found.length === 0)
    throw new HttpError(404, 'INVALID_TRANSACTION_ID', `topic ${topic} has no transaction ${id}`);
  const open = found.filter(({ decidedAtMs }) => decidedAtMs === null);
  return open.length > 0 ? open : found;
}

const decision = (word: 'commit' | 'rollback', summary: string) =>
  route({
    summary,
    description:
      'The first decision is final. The dry run shows the transaction with the first 4 KiB of its body.',
    params: { id: Type.String({ description: 'The ID of the transaction.' }) },
    body: { topic: Type.String({ description: 'The topic of its message.' }) },
    example: { topic: 'payments' },
    preview: async ({ admin, params, body }) => {
      const { message, ...transaction } = (await copiesOf(admin, params.id, body.topic))[0]!;
      if (message === null) return { ...transaction, message };
      const bodyComplete = message.body.length <= PREVIEW_BODY_BYTES;
      const encoded = encodeBody(message.body.subarray(0, PREVIEW_BODY_BYTES), bodyComplete);
      return { ...transaction, message: { ...message, ...encoded, bodyComplete } };
    },
    handle: async ({ admin, params, body }) => {
      for (const copy of await copiesOf(admin, params.id, body.topic))
        await admin.transactions[word](copy);
    },
  });

export const transactionRoutes = area('Transactions', {
  'GET /transactions': route({
    summary: 'List the transactions that have no decision, oldest first.',
    description: '`limit` applies to each broker group.',
    query: {
      topic: optionalText('Lists this topic only.'),
      state: Type.Optional(
        oneOf(['pending', 'parked'], {
          description: 'Lists this state only. The broker no longer checks a parked transaction.',
        }),
      ),
      limit: pageLimit(10_000, 500),
    },
    cacheMs: 1_000,
    handle: ({ admin, query }) => admin.transactions.list(query),
  }),
  'POST /transactions/:id/commit': decision(
    'commit',
    'Commit a transaction, so that its message is delivered.',
  ),
  'POST /transactions/:id/rollback': decision(
    'rollback',
    'Roll a transaction back, so that its message is never delivered.',
  ),
  'POST /transactions/resume': route({
    summary: 'Resume the checks of parked transactions.',
    description: 'Without a field, all parked transactions are resumed.',
    body: {
      topic: optionalText('Resumes the transactions of this topic only.'),
      transactionId: optionalText('Resumes this transaction only.'),
    },
    example: { topic: 'payments' },
    preview: async ({ admin, body: { topic, transactionId } }) => {
      const parked = { topic, state: 'parked', limit: RESUME_PREVIEW_MAX } as const;
      const found = transactionId
        ? await admin.transactions.describe(transactionId)
        : requireComplete(await admin.transactions.list(parked)).transactions;
      return {
        parked: found.filter((one) => one.state === 'parked' && one.topic === (topic || one.topic))
          .length,
      };
    },
    handle: async ({ admin, body }) => ({ resumed: await admin.transactions.resume(body) }),
  }),
});
