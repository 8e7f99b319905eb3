import { type Command, JSON_OPTION, printJson } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { timeText } from '../message-text.js';
import { printable, table, warnMissing } from '../output.js';

/** `raftmq topic lite`. */
export const topicLiteCommand: Command = {
  positionals: ['TOPIC'],
  options: {
    prefix: { value: 'TEXT', doc: 'only names that start with this text' },
    after: { value: 'NAME', doc: 'only names that sort after this one' },
    count: { value: 'N', doc: 'maximum number of lite topics', default: '100' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  run: async ({ positionals, options, output }) => {
    const query = {
      topic: positionals[0]!,
      prefix: options.text('prefix'),
      after: options.text('after'),
      count: options.integer('count', 1, 1_000),
    };
    const page = await withAdmin(options, (admin) => admin.liteTopics.list(query));
    warnMissing(output, page.missing);
    if (options.flag('json')) return printJson(output, page);
    const rows = page.liteTopics.map((one) => [
      printable(one.name),
      one.brokerGroup,
      one.messages,
      one.subscribers,
      timeText(one.lastActiveMs),
    ]);
    const heads = ['LITE TOPIC', 'BROKER GROUP', 'MESSAGES', 'SUBSCRIBERS', 'LAST ACTIVE'];
    for (const line of table(heads, rows)) output.data(line);
    if (page.more)
      output.note(`there are ${page.total} lite topics; --after ${rows.at(-1)![0]} shows the next`);
    return 0;
  },
};
