import { formatDuration } from '@raftmq/base';
import { type ConnectedClient } from '@raftmq/client';
import { type Command, JSON_OPTION, printJson } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { printable, table, warnIncomplete } from '../output.js';

/** `raftmq client list`. */
export const clientListCommand: Command = {
  positionals: [],
  options: {
    group: { value: 'NAME', doc: 'only members of this consumer group' },
    topic: { value: 'NAME', doc: 'only clients that use this topic' },
    client: { value: 'ID', doc: 'only this client' },
    limit: {
      value: 'N',
      doc: 'maximum number of clients, ordered by held messages',
      default: '200',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'HELD counts messages that are received, unacknowledged and still invisible to the group. FOR is how long the client has held the oldest one.',
  ],
  run: async ({ options, output }) => {
    const only = {
      consumerGroup: options.text('group'),
      topic: options.text('topic'),
      clientId: options.text('client'),
    };
    const limit = options.integer('limit', 1, 20_000);
    const all = await withAdmin(options, (admin) => admin.clients.list(only));
    warnIncomplete(output, all.warnings);
    const clients = all.clients.slice(0, limit);
    const more = all.more || all.clients.length > limit;
    if (options.flag('json')) return printJson(output, { ...all, clients, more });
    const hasUsers = clients.some(({ user }) => user !== '');
    const heads = [
      'CLIENT',
      'TYPE',
      'PROTOCOL',
      'SDK',
      'ADDRESS',
      'GROUP',
      ...(hasUsers ? ['USER'] : []),
      'TOPIC',
      'HELD',
      'FOR',
      'FILTER',
    ];
    const rows = clients.flatMap((client) => rowsOf(client, hasUsers));
    for (const line of table(heads, rows)) output.data(line);
    if (more)
      output.note('there are more clients: raise --limit, or filter with --group or --topic');
    return 0;
  },
};

function rowsOf(
  { clientId, type, protocol, sdk, address, group, user, topics }: ConnectedClient,
  withUser: boolean,
): (string | number)[][] {
  const client = [clientId, type, protocol, sdk, sdk === '' ? 'not connected' : address, group].map(
    (text) => printable(text) || '-',
  );
  if (withUser) client.push(printable(user) || '-');
  if (topics.length === 0) return [[...client, '-', 0, '-', '-']];
  return topics.map(({ topic, filter, held, heldMs }) => [
    ...client,
    printable(topic),
    held,
    held === 0 ? '-' : formatDuration(heldMs),
    printable(filter) || '-',
  ]);
}
