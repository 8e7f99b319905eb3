import { type AdminClient, type DeadLetterInfo, type DeadLetterRef } from '@raftmq/client';
import { type Static, type TObject, Type } from '@sinclair/typebox';
import { HttpError } from '../errors.js';
import { area, route } from '../route.js';
import {
  MAX_BODY_BYTES,
  optionalText,
  optionalTime,
  pageCursor,
  pageLimit,
  storedMessage,
  type StoredMessage,
} from './stored-message.js';

/** The most dead letters that one request resends, discards or exports. */
const MAX_LETTERS = 1_000;
const MAX_EXPORT_BYTES = 16 * 1024 * 1024;
const FAILURES_LISTED = 20;

const group = Type.String({ description: 'The consumer group.' });
const conditions = {
  reason: optionalText('Only this reason.'),
  topic: optionalText('Only messages that were consumed from this topic.'),
  fromMs: optionalTime('The earliest time of dead-lettering'),
  throughMs: optionalTime('The latest time of dead-lettering'),
};
const letterList = Type.Array(
  Type.Object(
    { brokerGroup: Type.String(), queueOffset: Type.Integer({ minimum: 0 }) },
    { additionalProperties: false },
  ),
  {
    minItems: 1,
    maxItems: MAX_LETTERS,
    description: 'The `brokerGroup` and `queueOffset` of each dead letter.',
  },
);
const selectionFields = {
  letters: Type.Optional(letterList),
  matching: Type.Optional(
    Type.Object(conditions, {
      additionalProperties: false,
      description:
        'Instead of `letters`: the dead letters that match `reason`, `topic`, `fromMs` and `throughMs`, and were not resent or discarded. `{}` selects all.',
    }),
  ),
};
type Selection = Static<TObject<typeof selectionFields>>;
type LetterRef = Static<typeof letterList>[number];

const isWaiting = ({ resent, discarded }: DeadLetterInfo): boolean => !resent && !discarded;

/** The result of a resend. */
interface ResendResult {
  /** The number of dead letters that this request resent. */
  readonly resent: number;
  /** The number of dead letters that were skipped, because they had been resent before. */
  readonly resentBefore: number;
  /** The number of dead letters that could not be resent. */
  readonly failed: number;
  /** The first 20 of them. */
  readonly failures: readonly { readonly messageId: string; readonly message: string }[];
  /** Whether more than 1,000 dead letters matched. Repeat the request to resend the next. */
  readonly more: boolean;
}

/** @throws HttpError unless exactly one kind of selection is given, and every named letter exists */
async function select(
  admin: AdminClient,
  consumerGroup: string,
  { letters, matching }: Selection,
): Promise<{ readonly letters: readonly DeadLetterInfo[]; readonly more: boolean }> {
  if ((letters === undefined) === (matching === undefined))
    throw new HttpError(400, 'BAD_REQUEST', 'set either "letters" or "matching"');
  if (letters !== undefined)
    return { letters: await lookUp(admin, consumerGroup, letters), more: false };
  const found: DeadLetterInfo[] = [];
  for await (const letter of admin.deadLetters.list({
    consumerGroup,
    ...matching,
    waitingOnly: true,
  })) {
    if (found.length === MAX_LETTERS) return { letters: found, more: true };
    found.push(letter);
  }
  return { letters: found, more: false };
}

async function lookUp(
  admin: AdminClient,
  consumerGroup: string,
  wanted: readonly LetterRef[],
): Promise<readonly DeadLetterInfo[]> {
  const found: DeadLetterInfo[] = [];
  for (const [brokerGroup, offsets] of offsetsByBrokerGroup(wanted)) {
    const letters = await admin.deadLetters.get({ consumerGroup, brokerGroup, offsets });
    const absent = offsets.find((offset) => !letters.some((one) => one.queueOffset === offset));
    if (absent !== undefined)
      throw new HttpError(
        404,
        'MESSAGE_NOT_FOUND',
        `group ${consumerGroup} has no dead letter ${absent} on ${brokerGroup}; retention may have deleted it`,
      );
    found.push(...letters);
  }
  return found;
}

function offsetsByBrokerGroup(letters: readonly LetterRef[]): ReadonlyMap<string, number[]> {
  const offsets = new Map<string, number[]>(letters.map(({ brokerGroup }) => [brokerGroup, []]));
  for (const { brokerGroup, queueOffset } of letters) offsets.get(brokerGroup)!.push(queueOffset);
  return offsets;
}

export const deadLetterRoutes = area('Dead letters', {
  'GET /dead-letters': route({
    summary: 'Count the dead letters of every consumer group that has any.',
    cacheMs: 1_000,
    handle: ({ admin }) => admin.deadLetters.counts(),
  }),
  'GET /dead-letters/:group': route({
    summary: 'List the dead letters of a consumer group, oldest first.',
    description: 'With a filter, a page can be empty although `nextCursor` is set.',
    params: { group },
    query: {
      ...conditions,
      waitingOnly: Type.Optional(
        Type.Boolean({ description: 'Leaves out those that were resent or discarded.' }),
      ),
      limit: pageLimit(256, 50),
      cursor: pageCursor,
    },
    cacheMs: 1_000,
    handle: async ({ admin, params, query: { limit: count, ...options } }) => {
      const { cursor, ...page } = await admin.deadLetters.page({
        consumerGroup: params.group,
        count,
        ...options,
      });
      return { ...page, nextCursor: cursor };
    },
  }),
  'GET /dead-letters/:group/reasons': route({
    summary: 'Count the dead letters that were not resent or discarded, by reason and topic.',
    params: { group },
    cacheMs: 5_000,
    handle: ({ admin, params }) => admin.deadLetters.reasons(params.group),
  }),
  'POST /dead-letters/:group/resend': route({
    summary: 'Resend up to 1,000 dead letters to the consumer group that failed to process them.',
    description:
      'Other consumer groups get no duplicate. Each dead letter is resent once, so you can repeat the request.',
    params: { group },
    body: {
      ...selectionFields,
      toTopic: Type.Optional(
        Type.Boolean({
          description:
            'Sends the messages to their original topics instead, for all consumer groups. Pull consumers and LITE topics need it.',
        }),
      ),
    },
    example: { matching: { reason: 'attempts used up' } },
    preview: async ({ admin, params, body }) => {
      const { letters, more } = await select(admin, params.group, body);
      const waiting = letters.filter(isWaiting);
      const topics = [...new Set(waiting.map(({ originTopic }) => originTopic))];
      return {
        waiting: waiting.length,
        resentBefore: letters.filter(({ resent }) => resent).length,
        discarded: letters.filter(({ discarded }) => discarded).length,
        topics,
        more,
      };
    },
    handle: async ({ admin, params, body }): Promise<ResendResult> => {
      const { letters, more } = await select(admin, params.group, body);
      const failures: { messageId: string; message: string }[] = [];
      let resent = 0;
      for (const [brokerGroup, offsets] of offsetsByBrokerGroup(letters)) {
        const own = letters.filter((letter) => letter.brokerGroup === brokerGroup);
        const outcomes = await admin.deadLetters.resend({
          consumerGroup: params.group,
          brokerGroup,
          offsets,
          toTopic: body.toTopic,
        });
        outcomes.forEach(({ error, sent }, i) => {
          if (error !== null)
            failures.push({ messageId: own[i]!.messageId, message: error.message });
          else if (sent) resent++;
        });
      }
      const failed = failures.length;
      const resentBefore = letters.length - resent - failed;
      return { resent, resentBefore, failed, failures: failures.slice(0, FAILURES_LISTED), more };
    },
  }),
  'POST /dead-letters/:group/discard': route({
    summary: 'Discard up to 1,000 dead letters, so that they no longer wait and cannot be resent.',
    description:
      'Only the dead letters in `letters` are discarded. `matching` is for the dry run, which returns the `letters` to confirm. Check `failures` in the response. You can repeat the request.',
    params: { group },
    body: {
      ...selectionFields,
      letters: Type.Optional(
        Type.Array(
          Type.Object(
            { ...letterList.items.properties, messageId: Type.String() },
            { additionalProperties: false },
          ),
          {
            minItems: 1,
            maxItems: MAX_LETTERS,
            description: 'The `brokerGroup`, `queueOffset` and `messageId` of each dead letter.',
          },
        ),
      ),
    },
    example: { letters: [{ brokerGroup: 'broker-a', queueOffset: 0, messageId: 'ID' }] },
    preview: async ({ admin, params, body }) => {
      const { letters, more } = await select(admin, params.group, body);
      const keyOf = (one: DeadLetterRef): string =>
        `${one.brokerGroup}/${one.queueOffset}/${one.messageId}`;
      const stored = new Set(letters.map(keyOf));
      const other = body.letters?.find((one) => !stored.has(keyOf(one)));
      if (other !== undefined)
        throw new HttpError(
          404,
          'MESSAGE_NOT_FOUND',
          `dead letter ${other.queueOffset} on ${other.brokerGroup} has another message ID; list the dead letters again`,
        );
      const waiting = letters.filter(isWaiting);
      return {
        letters: waiting.map(({ brokerGroup, queueOffset, messageId }) => ({
          brokerGroup,
          queueOffset,
          messageId,
        })),
        notWaiting: letters.length - waiting.length,
        topics: [...new Set(waiting.map(({ originTopic }) => originTopic))],
        more,
      };
    },
    handle: ({ admin, params, body: { letters, matching } }) => {
      if (letters === undefined || matching !== undefined)
        throw new HttpError(
          400,
          'BAD_REQUEST',
          'set only "letters"; to get them, send "matching" with ?dryRun=true',
        );
      return admin.deadLetters.discard(params.group, letters);
    },
  }),
  'POST /dead-letters/:group/export': route({
    summary: 'Read up to 1,000 dead letters with their bodies, up to 16 MiB in total.',
    params: { group },
    body: selectionFields,
    example: { matching: {} },
    readOnly: true,
    handle: async ({ admin, params, body, signal }) => {
      const { letters, more } = await select(admin, params.group, body);
      const exported: (DeadLetterInfo &
        Pick<StoredMessage, 'body' | 'bodyBase64' | 'messageGroup'>)[] = [];
      let sizeBytes = 0;
      for (const letter of letters) {
        signal.throwIfAborted();
        const { brokerGroup, queueOffset: offset } = letter;
        const {
          messages: [message],
        } = await admin.messages.scan({
          topic: `%DLQ%${params.group}`,
          brokerGroup,
          order: 'oldest',
          offset,
          count: 1,
          maxBodyBytes: MAX_BODY_BYTES,
        });
        if (message?.queueOffset !== offset)
          throw new HttpError(
            404,
            'MESSAGE_NOT_FOUND',
            `dead letter ${letter.messageId} was deleted during the export; try again`,
          );
        if ((sizeBytes += message.bodySize) > MAX_EXPORT_BYTES || !message.bodyComplete)
          throw new HttpError(
            413,
            'EXPORT_TOO_LARGE',
            'the bodies exceed 16 MiB; select fewer dead letters',
          );
        const { body: text, bodyBase64, messageGroup } = storedMessage(message);
        exported.push({ ...letter, messageGroup, body: text, bodyBase64 });
      }
      return { letters: exported, more };
    },
  }),
});
