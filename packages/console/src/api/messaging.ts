import { errorText } from '@raftmq/base';
import { type FilterInput, type MessageView } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { HttpError } from '../errors.js';
import { area, oneOf, route } from '../route.js';
import { encodeBody } from './stored-message.js';

const MAX_MESSAGES = 32;
const group = Type.String({ description: 'The consumer group.' });
const text = (description: string) => Type.Optional(Type.String({ description }));
const integer = (description: string, bounds: object = { minimum: 0 }) =>
  Type.Optional(Type.Integer({ description, ...bounds }));

/** Confirms that a message is stored. */
interface SentMessage {
  /** The ID of the message. */
  readonly messageId: string;
  readonly topic: string;
  /** The broker group that the message was sent to. */
  readonly brokerGroup: string;
  /** The offset in the queue; null for a delayed or transactional message. */
  readonly queueOffset: number | null;
  /** The ID of the transaction; null unless the message is transactional. */
  readonly transactionId: string | null;
}

/** A delivery of a message. */
interface ReceivedMessage {
  /** Acknowledge the message with this value. */
  readonly receipt: string;
  readonly messageId: string;
  readonly topic: string;
  /** The body as text; null if it is not valid UTF-8. */
  readonly body: string | null;
  /** The body in Base64; null if `body` is set. */
  readonly bodyBase64: string | null;
  /** Whether the body does not match its checksum, or cannot be decompressed. */
  readonly corrupted: boolean;
  readonly tag: string | null;
  readonly keys: readonly string[];
  readonly properties: Readonly<Record<string, string>>;
  readonly messageGroup: string | null;
  readonly liteTopic: string | null;
  /** The delivery attempt, from 1. */
  readonly deliveryAttempt: number;
  readonly bornTimestampMs: number;
  readonly storeTimestampMs: number | null;
}

/**
 * Everything that an acknowledgment needs, so that any console can handle it. It names no address,
 * and the broker verifies the handle.
 */
const Receipt = Type.Object({
  topic: Type.String(),
  filter: Type.Union([Type.String(), Type.Object({ sql: Type.String() })]),
  brokerGroup: Type.String(),
  messageId: Type.String(),
  receiptHandle: Type.String(),
  liteTopic: Type.Union([Type.String(), Type.Null()]),
});

const badRequest = (message: string): HttpError => new HttpError(400, 'BAD_REQUEST', message);

function decodeReceipt(receipt: string): typeof Receipt.static {
  try {
    const decoded: unknown = JSON.parse(Buffer.from(receipt, 'base64url').toString());
    if (Value.Check(Receipt, decoded)) return decoded;
  } catch {
    // Reported below.
  }
  const advice = 'use the field "receipt" of a received message';
  throw new HttpError(400, 'INVALID_RECEIPT_HANDLE', `a receipt is malformed; ${advice}`);
}

function received(message: MessageView, filter: FilterInput): ReceivedMessage {
  const { topic, messageId, receiptHandle, liteTopic, body } = message;
  const brokerGroup = message.broker.name;
  const receipt = { topic, filter, brokerGroup, messageId, receiptHandle, liteTopic };
  return {
    messageId,
    topic,
    ...encodeBody(body),
    corrupted: message.corrupted,
    tag: message.tag,
    keys: message.keys,
    properties: Object.fromEntries(message.properties),
    messageGroup: message.messageGroup,
    liteTopic,
    deliveryAttempt: message.deliveryAttempt,
    bornTimestampMs: message.bornTimestampMs,
    storeTimestampMs: message.storeTimestampMs,
    receipt: Buffer.from(JSON.stringify(receipt)).toString('base64url'),
  };
}

/** `Buffer.from` would skip or replace invalid characters, and so change the body. */
function bodyOf(body: string | undefined, bodyBase64: string | undefined): Buffer {
  if ((body === undefined) === (bodyBase64 === undefined))
    throw badRequest('set either "body" or "bodyBase64"');
  if (body !== undefined) {
    const bytes = Buffer.from(body);
    if (bytes.toString() === body) return bytes;
    throw badRequest('"body" has half of a surrogate pair; send such bytes as "bodyBase64"');
  }
  const bytes = Buffer.from(bodyBase64!, 'base64');
  if (bytes.toString('base64') === bodyBase64) return bytes;
  throw badRequest('"bodyBase64" is not standard Base64 with padding');
}

export const messagingRoutes = area('Send and receive', {
  'POST /topics/:topic/messages': route({
    summary: 'Send a message.',
    // A message body of 16 MiB in Base64, with its other fields.
    maxRequestBytes: 22 * 1024 * 1024,
    description:
      'The type of the message must match the topic: set `messageGroup` for FIFO, `delayMs` or `deliveryTimestampMs` for DELAY, `transaction` for TRANSACTION, `liteTopic` for LITE, and `priority` for PRIORITY.',
    params: { topic: Type.String({ description: 'The topic.' }) },
    body: {
      body: text('The body as text. JSON goes into a string, so every digit is kept.'),
      bodyBase64: text('The body as Base64, instead of `body`.'),
      tag: text('A tag that consumers can filter by.'),
      keys: Type.Optional(
        Type.Array(Type.String(), { description: 'Keys to find the message by.' }),
      ),
      properties: Type.Optional(
        Type.Record(Type.String(), Type.String(), { description: 'User properties.' }),
      ),
      messageGroup: text('The messages of one message group are delivered in order.'),
      delayMs: integer('Delivers the message after this delay.'),
      deliveryTimestampMs: integer('Delivers the message at this Unix time in milliseconds.'),
      ttlMs: integer('The message is no longer delivered after this time.', { minimum: 1 }),
      liteTopic: text('The lite topic.'),
      priority: integer('The priority.'),
      transaction: Type.Optional(
        oneOf(['commit', 'rollback', 'open'], {
          description:
            'Sends a half message, and then commits it, rolls it back or leaves it open.',
        }),
      ),
    },
    example: { body: 'hello', tag: 'created', keys: ['order-42'] },
    handle: async (context): Promise<SentMessage> => {
      const { body, bodyBase64, transaction: decision, ...fields } = context.body;
      const message = { ...fields, topic: context.params.topic, body: bodyOf(body, bodyBase64) };
      const producer = await context.producer();
      const transaction = decision === undefined ? undefined : producer.beginTransaction();
      const receipt = await producer.send(message, transaction);
      if (decision === 'commit' || decision === 'rollback') {
        await transaction![decision]().catch((error: unknown) => {
          const state = `transaction ${receipt.transactionId} is stored, but its ${decision} failed`;
          throw new HttpError(502, 'TRANSACTION_UNDECIDED', `${state}: ${errorText(error)}`);
        });
      }
      return {
        messageId: receipt.messageId,
        topic: receipt.topic,
        brokerGroup: receipt.brokerName,
        queueOffset: receipt.queueOffset < 0 || decision !== undefined ? null : receipt.queueOffset,
        transactionId: decision === undefined ? null : receipt.transactionId,
      };
    },
  }),
  'POST /groups/:group/receive': route({
    summary: 'Receive messages as a member of a consumer group.',
    description:
      'A message that you do not acknowledge within `invisibleMs` is delivered again. Use the same filter as the other members: the group skips the messages that no member selects.',
    params: { group },
    body: {
      topic: Type.String({ description: 'The topic.' }),
      tag: text('A tag expression, such as `created || paid`. Default: all messages.'),
      sql: text('An SQL92 condition, instead of `tag`.'),
      liteTopics: Type.Optional(
        Type.Array(Type.String(), { description: 'The lite topics, for a topic of type LITE.' }),
      ),
      maxMessages: integer('The most messages to return.', {
        minimum: 1,
        maximum: MAX_MESSAGES,
        default: 1,
      }),
      invisibleMs: integer('How long other members cannot receive the messages.', {
        default: 30_000,
      }),
      waitMs: integer('How long to wait for a first message.', {
        minimum: 0,
        maximum: 20_000,
        default: 5_000,
      }),
    },
    example: { topic: 'orders', maxMessages: 10 },
    handle: async ({ params, body, consumer: startConsumer, signal }) => {
      const { topic, tag, sql, liteTopics } = body;
      if (tag !== undefined && sql !== undefined) throw badRequest('set "tag" or "sql", not both');
      const filter = sql === undefined ? (tag ?? '*') : { sql };
      if (liteTopics !== undefined && filter !== '*')
        throw badRequest('"liteTopics" cannot be combined with "tag" or "sql"');
      const consumer = await startConsumer({
        group: params.group,
        subscriptions: { [topic]: filter },
        liteTopics: liteTopics !== undefined,
      });
      if (liteTopics !== undefined) await consumer.lite.subscribe(liteTopics);
      // A long poll must not take messages for a caller that has left.
      signal.throwIfAborted();
      signal.addEventListener('abort', () => void consumer.close());
      const messages = await consumer.receive(body.maxMessages!, body.invisibleMs!, body.waitMs);
      return { messages: messages.map((message) => received(message, filter)) };
    },
  }),
  'POST /groups/:group/ack': route({
    summary: 'Acknowledge received messages, so that they are not delivered again.',
    description:
      'If some receipts are refused, the others are still acknowledged, and the error names the positions of the refused ones.',
    params: { group },
    body: {
      receipts: Type.Array(Type.String(), {
        minItems: 1,
        maxItems: 256,
        description: 'The `receipt` of each message. All must be from one topic.',
      }),
    },
    example: { receipts: ['RECEIPT'] },
    handle: async ({ params, body, consumer: startConsumer }) => {
      const receipts = body.receipts.map(decodeReceipt);
      const { topic, filter } = receipts[0]!;
      if (receipts.some((receipt) => receipt.topic !== topic))
        throw badRequest('the receipts are from several topics; send one request per topic');
      const subscriptions = { [topic]: filter };
      const consumer = await startConsumer({ group: params.group, subscriptions });
      const outcomes = await consumer.ackAll(
        receipts.map((one) => ({ ...one, broker: { name: one.brokerGroup, addresses: [] } })),
      );
      const failure = outcomes.find((outcome) => outcome !== null);
      if (failure === undefined) return { acknowledged: receipts.length };
      const positions = outcomes.flatMap((outcome, i) => (outcome === null ? [] : i));
      failure.message = `receipts[${positions.join(', ')}] not acknowledged: ${failure.message}`;
      throw failure;
    },
  }),
});
