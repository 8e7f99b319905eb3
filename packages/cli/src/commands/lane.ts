import { isMqError } from '@raftmq/base';
import { type ConsumerGroupSummary, type Lane } from '@raftmq/client';
import { decodeReason } from '@raftmq/protocol';
import { type Command, JSON_OPTION, printChange, printJson, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { amount, counted, printable, progressNotes, table, warnMissing } from '../output.js';
import { delayCell, rateCell } from './summary-options.js';

function ruleText({ where, percent }: Pick<Lane, 'where' | 'percent'>): string {
  return where === null ? `${percent}%` : printable(where);
}

/** A lane in one line. */
export function laneText(lane: Lane): string {
  return `${lane.name} is a lane of ${lane.group} (${ruleText(lane)}), and is ${lane.state}`;
}

/** `raftmq lane open`. */
export const laneOpenCommand: Command = {
  positionals: ['NAME'],
  options: {
    of: { value: 'GROUP', doc: 'the consumer group whose messages the lane shares' },
    where: {
      value: 'EXPRESSION',
      doc: `an SQL92 expression on properties, such as "env = 'canary'"`,
    },
    percent: { value: 'N', doc: 'instead of --where: 1 to 100, by the first key, or else the ID' },
    unordered: { doc: 'confirm that GROUP does not consume in order, if no member is running' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'NAME is the consumer group of the canary. Open the lane before you start the canary.',
    'The rule applies to the messages that enter their queues from now on. Run the command again to change it, or to undo a close that has not ended.',
  ],
  run: async (context) => {
    const { positionals, options } = context;
    const name = positionals[0]!;
    const group = options.text('of');
    if (group === '') throw new UsageError('--of is missing');
    if (options.has('where') === options.has('percent'))
      throw new UsageError('give either --where or --percent');
    const rule = {
      where: options.has('where') ? options.text('where') : null,
      percent: options.has('percent') ? options.integer('percent', 1, 100) : null,
    };
    const { warnings } = await withAdmin(options, async ({ lanes }) => {
      try {
        return await lanes.open({ name, group, ...rule, unordered: options.flag('unordered') });
      } catch (error) {
        if (!isMqError(error) || decodeReason(error).reason !== 'unknown-order') throw error;
        const question = `No member of ${group} is reading. Type yes if it does not consume in order: `;
        if ((await context.output.ask?.(question))?.trim() !== 'yes') throw error;
        return lanes.open({ name, group, ...rule, unordered: true });
      }
    });
    const part =
      rule.where === null
        ? `${rule.percent}% of the new messages of ${group}`
        : `the new messages of ${group} where ${ruleText(rule)}`;
    printChange(
      context,
      `lane ${name} is open, and gets ${part}`,
      { name, group, ...rule },
      warnings,
    );
    return 0;
  },
};

/** `raftmq lane close`. */
export const laneCloseCommand: Command = {
  positionals: ['NAME'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'The group gets the unconsumed messages and the retries of the lane through its retry topic, and the dead letters as its own.',
    'The brokers finish the close by themselves. If you interrupt the command, run it again to wait for the end.',
    'A close that cannot end, such as on a full disk, is undone by "raftmq lane open".',
    'Stop the canary first, or a message that it is processing can reach both groups.',
  ],
  endsBySignal: true,
  run: async ({ positionals, options, output, signal }) => {
    const name = positionals[0]!;
    const note = progressNotes(output);
    const onProgress = ({ remaining, problem }: Lane): void =>
      note(
        problem === null ? `${remaining} messages are still to be examined` : `waiting: ${problem}`,
      );
    const lane = await withAdmin(options, async ({ lanes }) => {
      const closed = await lanes.close(name, { onProgress, signal });
      const { group, canary } = await lanes.compare(name);
      if (canary.members > 0) output.note('the canary still runs, and gets no messages; stop it');
      if (group.deadLetters > 0)
        output.note(
          `${group.name} has ${counted(group.deadLetters, 'dead letter')}, including those of the lane and its messages that the group does not subscribe to; see "raftmq dlq list ${group.name}"`,
        );
      return closed;
    });
    const isClosed = lane.state === 'closed';
    if (options.flag('json')) printJson(output, lane);
    else if (isClosed)
      output.data(`lane ${name} is closed, and ${lane.group} has all that it had not consumed`);
    if (!isClosed) output.note(`interrupted: the brokers continue to close lane ${name}`);
    return isClosed ? 0 : 1;
  },
};

/** `raftmq lane list`. */
export const laneListCommand: Command = {
  positionals: [],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['A closed lane is listed until you delete its consumer group.'],
  run: async ({ options, output }) => {
    const { lanes, missing } = await withAdmin(options, (admin) => admin.lanes.list());
    warnMissing(output, missing);
    if (options.flag('json')) return printJson(output, { lanes, missing });
    const rows = lanes.map((lane) => [lane.name, lane.group, lane.state, ruleText(lane)]);
    for (const line of table(['LANE', 'OF', 'STATE', 'RULE'], rows)) output.data(line);
    for (const { name, problem } of lanes)
      if (problem !== null) output.note(`${name} is waiting: ${printable(problem)}`);
    return 0;
  },
};

/** `raftmq lane describe`. */
export const laneDescribeCommand: Command = {
  positionals: ['NAME'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['SUCCEEDED and FAILED count the deliveries of the last minute.'],
  run: async ({ positionals, options, output }) => {
    const comparison = await withAdmin(options, ({ lanes }) => lanes.compare(positionals[0]!));
    const { lane, group, canary, missing } = comparison;
    warnMissing(output, missing);
    if (options.flag('json')) return printJson(output, comparison);
    output.data(laneText(lane));
    const outcomes = ['OUT/S', 'SUCCEEDED', 'FAILED', 'RETRYING', 'DEAD LETTERS'];
    const heads = ['GROUP', 'STATE', 'MEMBERS', 'LAG', 'DELAY', ...outcomes];
    for (const line of table(heads, [group, canary].map(rowOf))) output.data(line);
    for (const text of lane.differences)
      if (text !== lane.problem) output.data(printable(`subscriptions differ: ${text}`));
    for (const { name, diagnosis } of [group, canary])
      if (diagnosis.severity !== 'ok')
        output.data(printable(`${name}: ${diagnosis.message} ${diagnosis.remedy}`));
    return 0;
  },
};

function rowOf(group: ConsumerGroupSummary): (string | number)[] {
  return [
    group.name,
    group.diagnosis.code,
    group.members,
    amount(group.lag, group.lagEstimated),
    delayCell(group.lag, group.lagMs),
    rateCell(group.outRate),
    group.lastMinute.succeeded,
    group.lastMinute.failed,
    group.retrying,
    group.deadLetters,
  ];
}
