import { parseDurationMs } from '@raftmq/base';
import {
  type AdminClient,
  type DelayedMessage,
  type ListDelayedMessagesOptions,
  type DelayedMessagePage,
} from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  printChange,
  printJson,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { optionalTime, timeText } from '../message-text.js';
import { counted, printable, table, warnMissing } from '../output.js';

/** `raftmq delayed list`. */
export const delayedListCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'only this topic' },
    match: { value: 'ID_OR_KEY', doc: 'only messages with this ID or key' },
    through: {
      value: 'TIME',
      doc: 'due at or before: a time such as 2026-01-31T12:00:00Z, or a duration from now such as 2h',
    },
    count: { value: 'N', doc: 'maximum number of messages', default: '100' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Retries of failed messages are not listed. To read a body, run "raftmq message get ID".',
  ],
  run: async ({ options, output }) => {
    const query = {
      topic: options.text('topic'),
      text: options.text('match'),
      throughMs: throughMsOf(options),
    };
    const count = options.integer('count', 1, 1_000_000);
    const found = await withAdmin(options, (admin) => collect(admin, query, count));
    warnMissing(output, found.missing);
    if (options.flag('json')) return printJson(output, found);
    const rows = found.messages.map((message) => [
      timeText(message.dueMs),
      printable(message.messageId),
      message.topic,
      message.brokerGroup,
      printable(message.tag),
      printable(message.keys.join(' ')),
    ]);
    const heads = ['DUE', 'MESSAGE ID', 'TOPIC', 'BROKER GROUP', 'TAG', 'KEYS'];
    for (const line of table(heads, rows)) output.data(line);
    if (found.more) output.note('there may be more messages; a larger --count shows them');
    return 0;
  },
};

function throughMsOf(options: ParsedOptions): number | undefined {
  const inMs = parseDurationMs(options.text('through'));
  return inMs === null ? optionalTime(options, 'through') : Math.round(Date.now() + inMs);
}

async function collect(
  admin: AdminClient,
  query: ListDelayedMessagesOptions,
  count: number,
): Promise<Omit<DelayedMessagePage, 'cursor'> & { readonly more: boolean }> {
  const messages: DelayedMessage[] = [];
  for (let cursor: string | undefined; ;) {
    const page = await admin.delayedMessages.list({
      ...query,
      count: count - messages.length,
      cursor,
    });
    messages.push(...page.messages);
    if (page.cursor === null || messages.length >= count)
      return { messages, more: page.cursor !== null, missing: page.missing };
    cursor = page.cursor;
  }
}

/** `raftmq delayed recall`. */
export const delayedRecallCommand: Command = {
  positionals: ['ID'],
  options: {
    topic: { value: 'NAME', doc: 'only in this topic' },
    'dry-run': { doc: 'show the message without recalling it' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The message is never delivered. If it was sent twice with the same ID, both copies are recalled.',
  ],
  run: ({ positionals, options, output }) =>
    withAdmin(options, async (admin) => {
      const messageId = positionals[0]!;
      const dryRun = options.flag('dry-run');
      const messages = await admin.delayedMessages.findById(messageId, {
        topic: options.text('topic'),
      });
      if (!dryRun) {
        await confirm({ options, output }, `recall ${messageId}`, () =>
          messages.map(
            ({ topic, dueMs }) => `a message of topic ${topic}, due at ${timeText(dueMs)}`,
          ),
        );
        for (const message of messages) await admin.delayedMessages.recall(message);
      }
      const { topic, dueMs } = messages[0]!;
      const sentence = `${dryRun ? 'would recall' : 'recalled'} ${counted(messages.length, 'message')} of topic ${topic}, due at ${timeText(dueMs)}`;
      printChange({ options, output }, sentence, { messages, dryRun });
      return 0;
    }),
};
