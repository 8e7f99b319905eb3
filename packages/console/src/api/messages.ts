import { messageNotFound } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { area, oneOf, route } from '../route.js';
import {
  MAX_BODY_BYTES,
  optionalText,
  optionalTime,
  pageCursor,
  pageLimit,
  storedMessage,
} from './stored-message.js';

const id = Type.String({ description: 'The message ID, or the offset message ID.' });
const topic = Type.String({ description: 'The topic.' });
const onlyTopic = optionalText('Looks in this topic only.');
const maxBodyBytes = (maximum: number, byDefault: number) =>
  Type.Optional(
    Type.Integer({
      minimum: 0,
      maximum,
      default: byDefault,
      description: 'Truncates each body to this many bytes; `bodyComplete` is then false.',
    }),
  );
const listedBodyBytes = maxBodyBytes(65_536, 1_024);

export const messageRoutes = area('Stored messages', {
  'GET /messages': route({
    summary: 'Find messages by ID or key, newest first.',
    description: 'Without `topic`, all topics that you may read are searched. Nothing is consumed.',
    query: {
      q: Type.String({ minLength: 1, description: 'A message ID, an offset message ID or a key.' }),
      topic: onlyTopic,
      limit: pageLimit(64, 64),
      maxBodyBytes: listedBodyBytes,
    },
    handle: async ({ admin, query: { q: text, limit: count, ...options } }) => {
      const found = await admin.messages.search({ text, count, ...options });
      return { ...found, messages: found.messages.map(storedMessage) };
    },
  }),
  'GET /topics/:topic/messages': route({
    summary: 'Read the messages of a topic through a filter, without consuming them.',
    description:
      'The brokers examine a limited number of messages per request, so a page can be empty. Continue with `nextCursor` while `remaining` is positive. With `order=tail`, keep polling to get new messages.',
    params: { topic },
    query: {
      order: Type.Optional(
        oneOf(['newest', 'oldest', 'tail'], {
          default: 'newest',
          description: 'Where to start. `tail` starts after the newest message.',
        }),
      ),
      tag: optionalText('A tag expression, such as `created || paid`.'),
      sql: optionalText('An SQL92 condition on the properties, such as `amount > 100`.'),
      body: optionalText(
        'An SQL92 condition on the fields of a JSON body, such as `customer.id = 7`. `skipped` counts the bodies that it could not test.',
      ),
      fromMs: optionalTime('The earliest store time'),
      throughMs: optionalTime('The latest store time'),
      brokerGroup: optionalText('Reads this broker group only.'),
      queueId: Type.Optional(
        Type.Integer({ minimum: 0, maximum: 1_023, description: 'Reads this queue only.' }),
      ),
      maxScanned: Type.Optional(
        Type.Integer({
          minimum: 1,
          maximum: 100_000,
          default: 10_000,
          description: 'The most messages that each broker group examines.',
        }),
      ),
      limit: pageLimit(64, 50),
      cursor: pageCursor,
      maxBodyBytes: listedBodyBytes,
    },
    handle: async ({ admin, params, query: { limit: count, ...options } }) => {
      const { messages, cursor, ...progress } = await admin.messages.scan({
        ...params,
        count,
        ...options,
      });
      return { messages: messages.map(storedMessage), nextCursor: cursor, ...progress };
    },
  }),
  'GET /messages/:id': route({
    summary: 'Show the stored messages with an ID, oldest first.',
    description:
      'There are several if the message was delayed, transactional, retried, dead-lettered or sent twice.',
    params: { id },
    query: { topic: onlyTopic, maxBodyBytes: maxBodyBytes(MAX_BODY_BYTES, MAX_BODY_BYTES) },
    handle: async ({ admin, params, query }) => {
      const found = await admin.messages.findById(params.id, query);
      if (found.messages.length === 0)
        throw messageNotFound({ messageId: params.id, ...query, ...found });
      return { ...found, messages: found.messages.map(storedMessage) };
    },
  }),
  'GET /messages/:id/trace': route({
    summary:
      'Show every delivery and acknowledgment of a message, and its state in each consumer group.',
    description:
      'Remoting pull consumers leave no events. Compare `committedOffsets` with the offset of the message instead.',
    params: { id },
    query: { topic: onlyTopic },
    cacheMs: 1_000,
    handle: async ({ admin, params, query }) => ({
      traces: (await admin.messages.trace(params.id, query)).map((trace) => ({
        ...trace,
        message: storedMessage(trace.message),
      })),
    }),
  }),
  'POST /messages/:id/verify': route({
    summary: 'Ask a connected consumer to process a stored message as a test.',
    description:
      "The consumer's listener really runs, with its side effects. Offsets and attempts do not change. The dry run lists the connected members.",
    params: { id },
    body: {
      group: Type.String({ description: 'The consumer group.' }),
      clientId: optionalText('The member. Default: one whose SDK supports the request.'),
      topic: onlyTopic,
    },
    example: { group: 'billing' },
    preview: async ({ admin, body }) => {
      const { clients, warnings } = await admin.clients.list({
        consumerGroup: body.group,
        clientId: body.clientId,
        limit: 100,
      });
      return { clientIds: clients.map(({ clientId }) => clientId), warnings };
    },
    handle: ({ admin, params, body: { group, ...options } }) =>
      admin.clients.verifyMessage({ messageId: params.id, consumerGroup: group, ...options }),
  }),
  'GET /topics/:topic/lite-topics': route({
    summary: 'List the lite topics of a topic of type LITE, by name.',
    params: { topic },
    query: {
      prefix: optionalText('Lists only the names that start with this text.'),
      after: optionalText('The last name of the previous page.'),
      limit: pageLimit(1_000, 100),
    },
    cacheMs: 2_000,
    handle: ({ admin, params, query: { limit: count, ...options } }) =>
      admin.liteTopics.list({ ...params, count, ...options }),
  }),
  'GET /delayed': route({
    summary: 'List the delayed messages that are not due yet, by delivery time.',
    description: 'With a filter, a page can be empty although `nextCursor` is set.',
    query: {
      topic: optionalText('Lists this topic only.'),
      q: optionalText('Lists only the messages with this ID or key.'),
      fromMs: optionalTime('The earliest delivery time'),
      throughMs: optionalTime('The latest delivery time'),
      limit: pageLimit(256, 50),
      cursor: pageCursor,
    },
    cacheMs: 1_000,
    handle: async ({ admin, query: { q: text, limit: count, ...options } }) => {
      const { cursor, ...page } = await admin.delayedMessages.list({ text, count, ...options });
      return { ...page, nextCursor: cursor };
    },
  }),
  'DELETE /delayed/:id': route({
    summary: 'Recall a delayed message, so that it is never delivered.',
    description: 'If the message was sent twice with the same ID, both copies are recalled.',
    params: { id },
    query: { topic: onlyTopic },
    preview: async ({ admin, params, query }) => ({
      messages: await admin.delayedMessages.findById(params.id, query),
    }),
    handle: async ({ admin, params, query }) => {
      const messages = await admin.delayedMessages.findById(params.id, query);
      for (const message of messages) await admin.delayedMessages.recall(message);
      return { messages };
    },
  }),
});
