import { GROUP_SORTS, requireComplete, type ResetQueue, type ResetTarget } from '@raftmq/client';
import { type Static, type TObject, Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, type Context, oneOf, route } from '../route.js';
import { pageQuery, summaryQuery } from './lists.js';
import { storedMessage } from './stored-message.js';

const BLOCKER_BODY_BYTES_MAX = 4_096;
const RETRY_DURATION_MS = 10_000;

const text = (description: string) => Type.Optional(Type.String({ description }));
const flag = (description: string) => Type.Optional(Type.Boolean({ description }));
const integer = (description: string, bounds: object = { minimum: 0 }) =>
  Type.Optional(Type.Integer({ description, ...bounds }));

const group = Type.String({ description: 'The name of a consumer group.' });
const stalledAfterMs = integer(
  'How long a message may stay unacknowledged before that is a problem. Default: what the group has asked for, or usually takes.',
  { minimum: 1, maximum: 86_400_000 },
);
const settings = {
  fifo: flag('Whether the messages of a message group are consumed in order.'),
  maxAttempts: integer('Deliveries before a message becomes a dead letter.', { minimum: 1 }),
  retryPolicy: Type.Optional(
    Type.Union(
      [
        Type.Object({ kind: oneOf(['list']), waitsMs: Type.Array(Type.Integer()) }),
        Type.Object({
          kind: oneOf(['exponential']),
          initialMs: Type.Integer(),
          maxMs: Type.Integer(),
          multiplier: Type.Number(),
        }),
      ],
      { description: 'The backoff between deliveries.' },
    ),
  ),
  consumeFrom: Type.Optional(
    Type.Union(
      [
        Type.Object({ kind: oneOf(['first', 'last']) }),
        Type.Object({ kind: oneOf(['timestamp']), timestampMs: Type.Integer() }),
      ],
      { description: 'Where the group starts in a topic that it has not read yet.' },
    ),
  ),
  consumeEnabled: flag('False pauses delivery.'),
  liteWildcard: flag('The members share all lite topics, without subscribing to them.'),
};
const resetFields = {
  topic: Type.String({ description: 'The topic in which the offsets are reset.' }),
  to: oneOf(['beginning', 'end', 'timestamp', 'offset'], { description: 'The new position.' }),
  timestampMs: integer('With `timestamp`: a Unix time.'),
  offset: integer('With `offset`: the offset. It needs `queueId`.'),
  queueId: integer('Only this queue.'),
  brokerGroup: text('Only on this broker group.'),
};
type ResetFields = Static<TObject<typeof resetFields>>;

/** The effect of an offset reset. The counts include messages that the group's filter skips. */
interface ResetResult {
  /** The number of messages that are delivered again. */
  readonly redelivered: number;
  /** The number of unconsumed messages that are never delivered. */
  readonly skipped: number;
  /** Remoting members that were not reached. They move with their next pull. */
  readonly unreachedClients: readonly string[];
  readonly queues: readonly ResetQueue[];
}

function targetOf({ to, timestampMs, offset, queueId }: ResetFields): ResetTarget {
  const check = (isValid: boolean, message: string): void => {
    if (!isValid) throw new HttpError(400, 'BAD_REQUEST', message);
  };
  check(
    (to === 'timestamp') === (timestampMs !== undefined),
    'set "timestampMs" if and only if "to" is "timestamp"',
  );
  check(
    (to === 'offset') === (offset !== undefined),
    'set "offset" if and only if "to" is "offset"',
  );
  check(to !== 'offset' || queueId !== undefined, 'an offset belongs to one queue: set "queueId"');
  if (to === 'timestamp') return { kind: to, timestampMs: timestampMs! };
  return to === 'offset' ? { kind: to, offset: offset! } : { kind: to };
}

async function reset(
  { admin, params, body }: Context<{ group: string }, unknown, ResetFields>,
  dryRun: boolean,
): Promise<ResetResult> {
  const { topic, queueId, brokerGroup } = body;
  const queues = await admin.consumerGroups.resetOffsets({
    consumerGroup: params.group,
    topic,
    queueId,
    brokerGroup,
    target: targetOf(body),
    dryRun,
  });
  const moved = (sign: number): number =>
    queues.reduce((total, { before, after }) => total + Math.max(0, sign * (after - before)), 0);
  const unreached = new Set(queues.flatMap(({ unreachedClients = [] }) => unreachedClients));
  return { redelivered: moved(-1), skipped: moved(1), unreachedClients: [...unreached], queues };
}

export const groupRoutes = area('Consumer groups and clients', {
  'GET /groups': route({
    summary: 'List consumer groups with their lag and its cause.',
    description:
      'The figures are up to 3 seconds old, or about 30 in a very long list. `missing` names broker groups that are down.',
    query: {
      ...summaryQuery(GROUP_SORTS),
      topic: text('Only groups that read this topic, with their figures in it.'),
      unhealthy: flag('Only groups whose diagnosis is a warning or an error.'),
    },
    cacheMs: 1_000,
    handle: async ({ admin, lists, query }) => {
      const { items, ...page } = await (query.topic === undefined
        ? lists.groups.page(query)
        : admin.consumerGroups.summarize({ ...query, ...lists.freshness }));
      return { groups: items, ...page };
    },
  }),
  'POST /groups': route({
    summary: 'Create a consumer group.',
    description:
      'By default, it is concurrent and has 17 attempts. The request fails if the group exists with other settings.',
    body: { name: group, ...settings },
    example: { name: 'billing', maxAttempts: 5 },
    handle: ({ admin, body }) =>
      admin.consumerGroups.create({ fifo: false, maxAttempts: 17, ...body }),
  }),
  'GET /groups/:group': route({
    summary: 'Explain why a consumer group lags, and list its queues and unacknowledged messages.',
    params: { group },
    query: {
      limit: integer('The limit on `openMessages`. Default: 100.', { minimum: 0, maximum: 1_000 }),
      stalledAfterMs,
    },
    cacheMs: 1_000,
    handle: ({ admin, params, query }) => admin.consumerGroups.inspect(params.group, query),
  }),
  'PATCH /groups/:group': route({
    summary: 'Change the settings of a consumer group, or pause and resume it.',
    params: { group },
    body: settings,
    example: { consumeEnabled: false },
    handle: ({ admin, params, body }) => admin.consumerGroups.update(params.group, body),
  }),
  'POST /groups/:group/reset': route({
    summary: "Move a consumer group's offsets in a topic backward or forward.",
    params: { group },
    body: resetFields,
    example: { topic: 'orders', to: 'beginning' },
    preview: (context) => reset(context, true),
    handle: (context) => reset(context, false),
  }),
  'GET /groups/:group/blocker': route({
    summary: 'Show the message that blocks an ordered queue of a consumer group.',
    description:
      'It is the message of the diagnosis `blocked-queue`, with the first 4 KiB of its body. Without that diagnosis, the status is 404.',
    params: { group },
    query: { stalledAfterMs },
    handle: async ({ admin: { consumerGroups, messages }, params, query }) => {
      const detail = await consumerGroups.inspect(params.group, { ...query, limit: 0 });
      const { code, blocker } = detail.summary.diagnosis;
      const none = `no message that you can skip blocks a queue of ${params.group} now`;
      if (code !== 'blocked-queue' || !blocker) {
        requireComplete(detail);
        throw new HttpError(404, 'MESSAGE_NOT_FOUND', none);
      }
      const { brokerGroup, topic, queueId } = blocker;
      const found = await consumerGroups.queueHeads(params.group);
      const head = found.heads.find(
        (one) => one.brokerGroup === brokerGroup && one.topic === topic && one.queueId === queueId,
      );
      if (head === undefined) {
        requireComplete(found);
        throw new HttpError(404, 'MESSAGE_NOT_FOUND', none);
      }
      const page = await messages.list({
        topic,
        brokerGroup,
        queueId,
        count: 1,
        maxBodyBytes: BLOCKER_BODY_BYTES_MAX,
        start: { kind: 'offset', value: head.queueOffset },
      });
      const message = page.messages.find(({ queueOffset }) => queueOffset === head.queueOffset);
      if (message === undefined) throw new HttpError(404, 'MESSAGE_NOT_FOUND', none);
      return { head, message: storedMessage(message) };
    },
  }),
  'POST /groups/:group/skip': route({
    summary: 'Turn the message that blocks an ordered queue into a dead letter.',
    description:
      'Take the fields from `head` of `GET /groups/:group/blocker`. No other message is skipped, so you can repeat the request: `skipped` is false if the group has already passed the message.',
    params: { group },
    body: {
      brokerGroup: Type.String({ description: 'The broker group of the queue.' }),
      topic: Type.String({ description: 'The topic.' }),
      queueId: Type.Integer({ minimum: 0, maximum: 1_023, description: 'The queue.' }),
      queueOffset: Type.Integer({ minimum: 0, description: 'The offset of the message.' }),
      messageId: Type.String({ description: 'The ID of the message.' }),
    },
    example: {
      brokerGroup: 'broker-a',
      topic: 'orders',
      queueId: 0,
      queueOffset: 7,
      messageId: 'ID',
    },
    handle: ({ admin, params, body }) => admin.consumerGroups.skip(params.group, body),
  }),
  'POST /groups/:group/retry': route({
    summary: 'Make the waiting retries of a consumer group due, without using up an attempt.',
    description:
      'If `complete` is false, the request has reached `maxDurationMs`, and other retries may still wait: repeat it.',
    params: { group },
    body: {
      perSecond: integer('The most retries per second. Default: 100.', {
        minimum: 1,
        maximum: 1_000_000,
      }),
      maxDurationMs: integer('No batch starts after this time. Default: 10,000.', {
        minimum: 1,
        maximum: 60_000,
      }),
    },
    example: { perSecond: 100 },
    handle: async ({ admin, params, body: { perSecond, maxDurationMs = RETRY_DURATION_MS } }) => {
      const signal = AbortSignal.timeout(maxDurationMs);
      const count = await admin.consumerGroups.retryNow(params.group, { perSecond, signal });
      return { count, complete: !signal.aborted };
    },
  }),
  'POST /groups/:group/stack': route({
    summary: 'Get the thread stacks of a member.',
    params: { group },
    body: { clientId: text('Default: any member whose SDK supports the request.') },
    example: {},
    readOnly: true,
    handle: ({ admin, params, body }) =>
      admin.clients.getStack({ consumerGroup: params.group, ...body }),
  }),
  'DELETE /groups/:group': route({
    summary: 'Delete a consumer group with its offsets, retries and dead letters.',
    description: 'The request fails while the group has members.',
    params: { group },
    preview: async ({ admin, params }) => {
      const { summary, missing } = await admin.consumerGroups.inspect(params.group, { limit: 0 });
      return { group: summary, missing };
    },
    handle: ({ admin, params }) => admin.consumerGroups.delete(params.group),
  }),
  'GET /clients': route({
    summary: 'List the producers and consumers of both protocols.',
    description: 'Clients with the most in-flight messages come first.',
    query: {
      group: text('Only members of this group.'),
      topic: text('Only clients that use this topic.'),
      filter: text('A part of the ID, user, address, SDK, group or a topic, in any case.'),
      ...pageQuery,
    },
    cacheMs: 2_000,
    handle: async ({ admin, query }) => {
      const { group: consumerGroup, topic, filter = '', offset = 0, limit = Infinity } = query;
      const { clients, more, warnings } = await admin.clients.list({ consumerGroup, topic });
      const found = clients.filter(({ clientId, user, address, sdk, group: name, topics }) =>
        [clientId, user, address, sdk, name, ...topics.map((one) => one.topic)].some((value) =>
          value.toLowerCase().includes(filter.toLowerCase()),
        ),
      );
      return { clients: found.slice(offset, offset + limit), total: found.length, more, warnings };
    },
  }),
});
