import { isMqError } from '@raftmq/base';
import {
  TOPIC_SORTS,
  type TopicSummary,
  type MissingBrokerGroup,
  UNLIMITED_RETENTION_MS,
  type AdminClient,
} from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { area, oneOf, route } from '../route.js';
import { summaryQuery } from './lists.js';

const TYPES = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'MIXED', 'LITE', 'PRIORITY'] as const;

const topic = Type.String({ description: 'The name of a topic.' });
const settings = {
  type: Type.Optional(oneOf(TYPES, { description: 'The type of message that the topic accepts.' })),
  queues: Type.Optional(
    Type.Integer({ minimum: 1, maximum: 1_024, description: 'Queues on each broker group.' }),
  ),
  permission: Type.Optional(
    Type.Union([Type.Literal(6), Type.Literal(4), Type.Literal(2), Type.Literal(0)], {
      enum: [6, 4, 2, 0],
      description: '6 is read and write, 4 is read only, 2 is write only, and 0 is neither.',
    }),
  ),
};

/** What new retention limits would delete now. */
interface RetentionPreview {
  /** The topic as it is. */
  readonly topic: TopicSummary;
  /** The number of messages that are older than the age limit. */
  readonly tooOld: number;
  /** The bytes beyond the size limit, if the broker groups hold equal parts; null if unknown. */
  readonly excessBytes: number | null;
  /** The broker groups that did not respond, whose messages are not counted. */
  readonly missing: readonly MissingBrokerGroup[];
}

export const topicRoutes = area('Topics', {
  'GET /topics': route({
    summary: 'List topics with their sizes, rates and lag.',
    description:
      'The figures are up to 3 seconds old, or about 30 in a very long list. `missing` names broker groups that are down.',
    query: {
      ...summaryQuery(TOPIC_SORTS),
      system: Type.Optional(
        Type.Boolean({ description: 'Also lists system, retry and dead-letter topics.' }),
      ),
    },
    cacheMs: 1_000,
    handle: async ({ lists, query }) => {
      const { items, ...page } = await lists.topics.page({ system: false, ...query });
      return { topics: items, ...page };
    },
  }),
  'POST /topics': route({
    summary: 'Create a topic.',
    description:
      'By default, it is of type `NORMAL` and has 8 queues. The request fails if the topic exists with other settings.',
    body: { name: topic, ...settings },
    example: { name: 'orders', queues: 4 },
    handle: ({ admin, body }) =>
      admin.topics.create({ type: 'NORMAL', queues: 8, permission: 6, ...body }),
  }),
  'GET /topics/:topic': route({
    summary: 'Show a topic with its queues and its retention limits.',
    params: { topic },
    cacheMs: 1_000,
    handle: ({ admin, params }) => admin.topics.inspect(params.topic),
  }),
  'PATCH /topics/:topic': route({
    summary: 'Change the settings of a topic.',
    description: 'Queues beyond a lower number accept no messages, and are removed once consumed.',
    params: { topic },
    body: settings,
    example: { queues: 16 },
    handle: async ({ admin, params, body }) => {
      const { name, type, queues, permission } = (await admin.topics.inspect(params.topic)).config;
      return admin.topics.createOrUpdate({ name, type, queues, permission, ...body });
    },
  }),
  'PUT /topics/:topic/retention': route({
    summary: 'Limit a topic by age and size.',
    description: 'Messages beyond a limit are deleted, whether or not they were consumed.',
    params: { topic },
    body: {
      retentionMs: Type.Integer({
        minimum: 0,
        description: `The maximum age; 0 is the broker's retentionMs, and ${UNLIMITED_RETENTION_MS} is no limit.`,
      }),
      retentionBytes: Type.Integer({
        minimum: 0,
        description: 'The maximum size on each broker group; 0 is no limit.',
      }),
    },
    example: { retentionMs: 86_400_000, retentionBytes: 0 },
    preview: async ({ admin, params, body }): Promise<RetentionPreview> => {
      const { summary, retention, missing } = await admin.topics.inspect(params.topic);
      // The default can be lower than the limit that is removed.
      const ageMs =
        body.retentionMs || (retention.retentionMs && (await defaultRetentionMs(admin)));
      const { sizeBytes, brokerGroups } = summary;
      const purge = { beforeMs: Math.max(0, Date.now() - ageMs), dryRun: true };
      const limitBytes = body.retentionBytes * brokerGroups.length || Infinity;
      return {
        topic: summary,
        tooOld:
          (body.retentionMs || retention.retentionMs) &&
          (await admin.topics.purge(params.topic, purge)).messages,
        excessBytes: sizeBytes === null ? null : Math.max(0, sizeBytes - limitBytes),
        missing,
      };
    },
    handle: ({ admin, params, body }) => admin.topics.setRetention(params.topic, body),
  }),
  'POST /topics/:topic/purge': route({
    summary: 'Delete the messages of a topic, and keep the topic.',
    description: 'The broker groups in `missing` keep their messages: repeat the request later.',
    params: { topic },
    body: {
      beforeMs: Type.Optional(
        Type.Integer({ minimum: 0, description: 'Only messages stored before this Unix time.' }),
      ),
    },
    example: {},
    preview: ({ admin, params, body }) =>
      admin.topics.purge(params.topic, { ...body, dryRun: true }),
    handle: ({ admin, params, body }) => admin.topics.purge(params.topic, body),
  }),
  'DELETE /topics/:topic': route({
    summary: 'Delete a topic and its messages.',
    params: { topic },
    preview: async ({ admin, params }) => {
      const { summary, missing } = await admin.topics.inspect(params.topic);
      return { topic: summary, missing };
    },
    handle: ({ admin, params }) => admin.topics.delete(params.topic),
  }),
});

/** The lowest `retentionMs` of the brokers; 0, the worst case, if the user may not read settings. */
async function defaultRetentionMs(admin: AdminClient): Promise<number> {
  try {
    const { settings } = await admin.settings.list();
    return Math.min(
      ...settings.flatMap(({ name, value }) => (name === 'retentionMs' ? Number(value) : [])),
    );
  } catch (error) {
    if (isMqError(error) && error.code === 'FORBIDDEN') return 0;
    throw error;
  }
}
