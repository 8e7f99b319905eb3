import { type ResetQueue, type ResetTarget } from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  UsageError,
  printJson,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { MEMBER_OPTIONS, memberOf, noteOthers } from '../member-options.js';
import { amount, counted, printable, table, warnMissing } from '../output.js';
import { timeOf } from '../times.js';
import { deletedText } from './summary-options.js';

/** `raftmq consumer progress`. */
export const consumerProgressCommand: Command = {
  positionals: ['GROUP'],
  options: {
    topic: { value: 'NAME', doc: 'only this topic' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  run: async ({ positionals, options, output }) => {
    const group = positionals[0]!;
    const topic = options.text('topic');
    const {
      queues: all,
      summary,
      missing,
    } = await withAdmin(options, (admin) => admin.consumerGroups.inspect(group, { limit: 0 }));
    warnMissing(output, missing);
    const queues = all.filter((entry) => topic === '' || entry.topic === topic);
    const deletedUnread = summary.deletedUnread.filter(
      (one) => topic === '' || one.topic === topic,
    );
    const lag = queues.reduce((sum, queue) => sum + queue.lag, 0);
    const lagEstimated = queues.some((queue) => queue.lagEstimated);
    const inFlight = queues.reduce((sum, queue) => sum + queue.inFlight, 0);
    if (options.flag('json'))
      return printJson(output, {
        group,
        lag,
        lagEstimated,
        inFlight,
        deletedUnread,
        queues,
        missing,
      });
    const rows = queues.map((queue) => [
      queue.brokerGroup,
      queue.topic,
      queue.queueId,
      queue.committedOffset,
      queue.maxOffset,
      amount(queue.lag, queue.lagEstimated),
      queue.inFlight,
    ]);
    const heads = ['BROKER GROUP', 'TOPIC', 'QUEUE', 'COMMITTED', 'END', 'LAG', 'IN FLIGHT'];
    for (const line of table(heads, rows)) output.data(line);
    for (const deleted of deletedUnread) output.data(deletedText(deleted));
    for (const line of refusals(queues)) output.data(line);
    output.data(`${group}: lag ${amount(lag, lagEstimated)}, in flight ${inFlight}`);
    return 0;
  },
};

/** Warns about topics whose newest messages match none of the group's tags, often due to a typo. */
function refusals(
  queues: readonly {
    readonly topic: string;
    readonly refused: number;
    readonly maxOffset: number;
  }[],
): readonly string[] {
  return [...new Set(queues.map(({ topic }) => topic))].flatMap((topic) => {
    const own = queues.filter((queue) => queue.topic === topic);
    const refused = own.reduce((sum, queue) => sum + queue.refused, 0);
    const fits = own.some((queue) => queue.maxOffset > 0 && queue.refused === 0);
    if (refused === 0 || fits) return [];
    return [
      `${topic}: none of the last ${refused} messages has a tag that the group subscribes to; check the spelling`,
    ];
  });
}

/** `raftmq consumer reset`. */
export const consumerResetCommand: Command = {
  positionals: [],
  options: {
    group: { value: 'NAME', doc: 'the consumer group' },
    topic: { value: 'NAME', doc: 'the topic' },
    to: {
      value: 'POSITION',
      choices: ['beginning', 'end'],
      doc: 'beginning, end, an offset (requires --queue), or a time: 2026-01-31T12:00:00Z, 30m (ago), or @ and Unix milliseconds',
    },
    queue: { value: 'N', doc: 'only this queue' },
    'broker-group': { value: 'NAME', doc: 'only on this broker group' },
    'dry-run': { doc: 'show the new offsets without changing them' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Consumers can keep running. Messages in flight are delivered again, and late acknowledgments are rejected.',
    'Exits with code 1 if a connected remoting member was not reached. The offsets are reset all the same.',
  ],
  run: async ({ options, output }) => {
    const group = required(options, 'group');
    const topic = required(options, 'topic');
    const queueId = options.has('queue') ? options.integer('queue', 0, 65_535) : null;
    const target = targetOf(required(options, 'to'), queueId !== null);
    const dryRun = options.flag('dry-run');
    const brokerGroup = options.text('broker-group');
    const queues = await withAdmin(options, async (admin) => {
      const request = {
        consumerGroup: group,
        topic,
        target,
        ...(queueId === null ? {} : { queueId }),
        ...(brokerGroup === '' ? {} : { brokerGroup }),
      };
      if (!dryRun)
        await confirm(
          { options, output },
          `reset consumer group ${group} in topic ${topic}`,
          async () =>
            resetLosses(await admin.consumerGroups.resetOffsets({ ...request, dryRun: true })),
        );
      return admin.consumerGroups.resetOffsets({ ...request, dryRun });
    });
    const unreached = new Set(queues.flatMap(({ unreachedClients = [] }) => unreachedClients));
    const code = unreached.size === 0 ? 0 : 1;
    if (unreached.size > 0)
      output.note(
        `the offsets are reset, but these members were not reached: ${[...unreached].join(', ')}; ` +
          'they move with their next pull, or when you restart them',
      );
    if (options.flag('json')) return printJson(output, { group, topic, dryRun, queues }) || code;
    const rows = queues.map((queue) => [
      queue.brokerGroup,
      queue.queueId,
      queue.before,
      queue.after,
      queue.before - queue.after,
    ]);
    const heads = ['BROKER GROUP', 'QUEUE', 'FROM', 'TO', 'BACK'];
    for (const line of table(heads, rows)) output.data(line);
    if (dryRun) output.note('dry run: nothing was changed');
    return code;
  },
};

/** `raftmq consumer delete-offsets`. */
export const consumerDeleteOffsetsCommand: Command = {
  positionals: [],
  options: {
    group: { value: 'NAME', doc: 'the consumer group' },
    topic: { value: 'NAME', doc: 'the topic' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The topic then counts neither for the lag of the group nor for retention. If the group subscribes to it again, it starts like a new group.',
    'Refused while a member subscribes to the topic. Members that read other topics can keep running.',
  ],
  run: async ({ options, output }) => {
    const group = required(options, 'group');
    const topic = required(options, 'topic');
    const queues = await withAdmin(options, async ({ consumerGroups }) => {
      const request = { consumerGroup: group, topic };
      const action = `delete the offsets of consumer group ${group} in topic ${topic}`;
      await confirm({ options, output }, action, async () => {
        const found = await consumerGroups.deleteOffsets({ ...request, dryRun: true });
        const lag = found.reduce((sum, queue) => sum + queue.lag, 0);
        return [
          `its position in ${counted(found.length, 'queue')}, with ${counted(lag, 'unconsumed message')}`,
        ];
      });
      return consumerGroups.deleteOffsets(request);
    });
    if (options.flag('json')) return printJson(output, { group, topic, queues });
    output.data(
      queues.length === 0
        ? `consumer group ${group} has no offsets in topic ${topic}`
        : `deleted the offsets of consumer group ${group} in ${counted(queues.length, 'queue')} of topic ${topic}`,
    );
    return 0;
  },
};

function resetLosses(queues: readonly ResetQueue[]): string[] {
  const moved = (sign: number): number =>
    queues.reduce((sum, { before, after }) => sum + Math.max(0, sign * (after - before)), 0);
  return [
    `${counted(moved(1), 'unconsumed message')}, which the group skips`,
    `its progress over ${counted(moved(-1), 'message')}, which it gets again`,
  ];
}

function required(options: ParsedOptions, name: string): string {
  const value = options.text(name);
  if (value === '') throw new UsageError(`--${name} is missing`);
  return value;
}

function targetOf(to: string, oneQueue: boolean): ResetTarget {
  if (to === 'beginning' || to === 'end') return { kind: to };
  if (/^\d+$/.test(to)) {
    if (!oneQueue)
      throw new UsageError(
        `--to ${to} is an offset, which belongs to one queue: give --queue, or write a time as @${to}`,
      );
    return { kind: 'offset', offset: Number(to) };
  }
  const timestampMs = timeOf(to, Date.now());
  if (timestampMs !== null) return { kind: 'timestamp', timestampMs };
  throw new UsageError(
    `--to is "${to}"; it must be beginning, end, an offset, or a time such as 2026-01-31T12:00:00Z or 30m (ago)`,
  );
}

/** `raftmq consumer stack`. */
export const consumerStackCommand: Command = {
  positionals: [],
  options: { ...MEMBER_OPTIONS, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'Java and Go clients return their stacks. @raftmq/client returns the messages that its listeners are processing, and for how long.',
    'The other SDKs return no useful information.',
  ],
  run: async ({ options, output }) => {
    const input = memberOf(options);
    const response = await withAdmin(options, (admin) => admin.clients.getStack(input));
    const { clientId, stack } = response;
    if (options.flag('json'))
      return printJson(output, { group: input.consumerGroup, clientId, stack });
    // Tabs begin the lines of a Java stack.
    for (const line of stack.split(/\r?\n/)) output.data(printable(line.replaceAll('\t', '    ')));
    noteOthers(output, response);
    return 0;
  },
};
