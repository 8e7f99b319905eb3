import { formatDuration, isMqError } from '@raftmq/base';
import { GROUP_SORTS, type OpenMessage } from '@raftmq/client';
import { laneText } from './lane.js';
import { consumeLimits } from '@raftmq/protocol';
import { type Command, JSON_OPTION, printChange, UsageError, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { countFailed } from '../failed-messages.js';
import { groupContents } from '../losses.js';
import { amount, counted, printable, table, warnMissing } from '../output.js';
import { GROUP_OPTIONS, groupChanges, consumeFromText, retryPolicyText } from './group-flags.js';
import {
  delayCell,
  deletedText,
  notePage,
  rateCell,
  summaryFlags,
  summaryOptionsOf,
} from './summary-options.js';

/** An orderly remoting consumer consumes in order even if its group is not FIFO. */
function modeText(group: { readonly fifo: boolean; readonly orderly?: boolean }): string {
  return group.fifo || group.orderly === true ? 'in order' : 'concurrent';
}

/** `raftmq group create`. */
export const groupCreateCommand: Command = {
  positionals: ['NAME'],
  options: {
    fifo: { doc: 'consume in order: one batch per queue at a time' },
    'max-attempts': {
      value: 'N',
      doc: 'delivery attempts before a message moves to the dead-letter queue',
      default: '17',
    },
    ...GROUP_OPTIONS,
    'if-new': { doc: 'fail if the group exists with different settings' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'If the group exists, settings that you omit are reset to their defaults. To keep them, use "raftmq group update".',
  ],
  run: async ({ positionals, options, output }) => {
    const group = {
      name: positionals[0]!,
      fifo: options.flag('fifo'),
      maxAttempts: options.integer('max-attempts', 1, consumeLimits.groupAttemptsMax),
      ...groupChanges(options),
    };
    const { warnings } = await withAdmin(options, (admin) =>
      admin.consumerGroups[options.flag('if-new') ? 'create' : 'createOrUpdate'](group),
    );
    const sentence = `consumer group ${group.name} (${modeText(group)}, ${counted(group.maxAttempts, 'attempt')}) is ready`;
    printChange({ options, output }, sentence, group, warnings);
    return 0;
  },
};

/** `raftmq group update`. */
export const groupUpdateCommand: Command = {
  positionals: ['NAME'],
  options: {
    fifo: { value: 'true|false', doc: 'consume in order: one batch per queue at a time' },
    'max-attempts': {
      value: 'N',
      doc: 'delivery attempts before a message moves to the dead-letter queue',
    },
    ...GROUP_OPTIONS,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Running consumers are notified immediately. Consumers that use an official SDK apply a change of --fifo only after a restart.',
  ],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const changes = {
      ...(options.has('fifo') ? { fifo: options.flag('fifo') } : {}),
      ...(options.has('max-attempts')
        ? { maxAttempts: options.integer('max-attempts', 1, consumeLimits.groupAttemptsMax) }
        : {}),
      ...groupChanges(options),
    };
    if (Object.keys(changes).length === 0) throw new UsageError('no setting to change was given');
    const { warnings } = await withAdmin(options, (admin) =>
      admin.consumerGroups.update(name, changes),
    );
    printChange(
      { options, output },
      `consumer group ${name} is updated`,
      { name, ...changes },
      warnings,
    );
    return 0;
  },
};

/** `raftmq group delete`. */
export const groupDeleteCommand: Command = {
  positionals: ['NAME'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'To keep the dead letters, resend them first with "raftmq dlq resend NAME --all --to-topic".',
  ],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const { warnings, ...counts } = await withAdmin(options, async (admin) => {
      await confirm({ options, output }, `delete consumer group ${name}`, () =>
        groupContents(admin, name),
      );
      const found = await countFailed(admin, name).catch((error: unknown) => {
        // A broker group may be down, or the user may not be allowed to read the group's topics.
        if (isMqError(error)) return { deadLetters: null, retries: null };
        throw error;
      });
      return { ...found, warnings: (await admin.consumerGroups.delete(name)).warnings };
    });
    const { deadLetters, retries } = counts;
    const what =
      deadLetters === null
        ? 'its dead letters and pending retries, which could not be counted'
        : `${counted(deadLetters, 'dead letter')} and ${retries} pending retr${retries === 1 ? 'y' : 'ies'}`;
    const sentence = `consumer group ${name} is deleted, with ${what}`;
    printChange({ options, output }, sentence, { name, ...counts }, warnings);
    return 0;
  },
};

/** `raftmq group list`. */
export const groupListCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'only groups that read this topic, with their figures in it' },
    unhealthy: { doc: 'only groups that need attention' },
    ...summaryFlags(GROUP_SORTS),
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'DELAY is the age of the oldest unacknowledged message. OUT/S is the messages delivered per second. "raftmq group describe" explains the STATE.',
  ],
  run: async ({ options, output }) => {
    const query = {
      ...summaryOptionsOf(options, GROUP_SORTS),
      topic: options.text('topic'),
      unhealthy: options.flag('unhealthy'),
    };
    const page = await withAdmin(options, (admin) => admin.consumerGroups.summarize(query));
    const { items, total, missing } = page;
    if (options.flag('json')) {
      warnMissing(output, missing);
      const groups = items.map(({ brokerGroups, ...group }) => ({
        ...group,
        groups: brokerGroups,
      }));
      return printJson(output, { groups, total, missing });
    }
    const rows = items.map((group) => [
      group.name,
      modeText(group),
      countsAttempts(group) ? group.maxAttempts : 'client',
      group.diagnosis.code,
      group.members,
      amount(group.lag, group.lagEstimated),
      delayCell(group.lag, group.lagMs),
      rateCell(group.outRate),
      group.deadLetters,
      group.brokerGroups.join(' '),
    ]);
    const figures = ['MEMBERS', 'LAG', 'DELAY', 'OUT/S', 'DEAD LETTERS'];
    const heads = ['GROUP', 'MODE', 'ATTEMPTS', 'STATE', ...figures, 'BROKER GROUPS'];
    for (const line of table(heads, rows)) output.data(line);
    notePage(output, page);
    return 0;
  },
};

/** An orderly remoting consumer repeats a message itself, whatever the settings of its group are. */
function countsAttempts({ orderly }: { readonly orderly: boolean }): boolean {
  return !orderly;
}

const FILTER_SHOWN_MAX = 200;

/** `raftmq group describe`. */
export const groupDescribeCommand: Command = {
  positionals: ['NAME'],
  options: {
    'stalled-after': {
      value: 'DURATION',
      doc: 'how long a message may stay unacknowledged before that is a problem; by default, what the group has asked for or usually takes',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The diagnosis names the cause of the lag and its remedy. DELAY is the age of the oldest unacknowledged message.',
  ],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const stalledAfterMs = options.has('stalled-after')
      ? Math.ceil(options.durationMs('stalled-after', 1, 86_400_000))
      : undefined;
    const detail = await withAdmin(options, (admin) =>
      admin.consumerGroups.inspect(name, { limit: 0, stalledAfterMs }),
    );
    const { summary, config, missing } = detail;
    warnMissing(output, missing);
    const { maxAttempts, retryPolicy, consumeFrom, consumeEnabled = true } = config;
    const progress = detail.queues.map(({ brokerGroup, ...queue }) => ({
      group: brokerGroup,
      ...queue,
    }));
    const conflicts = detail.conflicts.map(({ brokerGroup, ...rest }) => ({
      group: brokerGroup,
      ...rest,
    }));
    if (options.flag('json'))
      return printJson(output, {
        ...summary,
        ...config,
        consumeEnabled,
        progress,
        conflicts,
        missing,
      });
    const { lag, lagEstimated, lagMs, members, inFlight, retrying, diagnosis } = summary;
    if (countsAttempts(summary)) {
      output.data(`${name}: ${modeText(summary)}, ${maxAttempts} attempts`);
      output.data(retryPolicyText(retryPolicy));
    } else {
      output.data(`${name}: ${modeText(summary)}`);
      output.data('the members retry by themselves, by default without a limit');
    }
    if (summary.lane !== null) output.data(laneText(summary.lane));
    output.data(`begins ${consumeFromText(consumeFrom)}${consumeEnabled ? '' : '; paused'}`);
    if (config.liteWildcard === true) output.data('receives all lite topics');
    output.data(
      `${counted(members, 'member')}, lag ${amount(lag, lagEstimated)}${lag === 0 ? '' : ` (${delayCell(lag, lagMs)})`}, ` +
        `${inFlight} in flight, ${retrying} retrying, ${counted(summary.deadLetters, 'dead letter')}`,
    );
    const { delivered, succeeded, failed } = summary.lastMinute;
    output.data(`last minute: ${delivered} delivered, ${succeeded} succeeded, ${failed} failed`);
    for (const deleted of summary.deletedUnread) output.data(deletedText(deleted));
    output.data('');
    output.data(`${diagnosis.code}: ${printable(diagnosis.message)}`);
    if (diagnosis.remedy !== '') output.data(diagnosis.remedy);
    output.data('');
    const rows = progress.map((entry) => [
      entry.group,
      entry.topic,
      entry.queueId,
      entry.committedOffset,
      entry.maxOffset,
      amount(entry.lag, entry.lagEstimated),
      entry.inFlight,
      delayCell(entry.lag, entry.lagMs),
    ]);
    const heads = [
      'BROKER GROUP',
      'TOPIC',
      'QUEUE',
      'COMMITTED',
      'END',
      'LAG',
      'IN FLIGHT',
      'DELAY',
    ];
    for (const line of table(heads, rows)) output.data(line);
    for (const { group, topic, choices } of conflicts) {
      output.data('');
      output.data(
        `Members subscribe differently to topic ${topic} (broker group ${group}); messages wait for a member that selects them:`,
      );
      for (const { subscribed, filter, clientCount, clientIds } of choices) {
        const more = clientCount > clientIds.length ? ', …' : '';
        const what = subscribed ? readable(filter) : 'not subscribed';
        output.data(`  ${what}: ${counted(clientCount, 'client')}: ${clientIds.join(', ')}${more}`);
      }
    }
    return 0;
  },
};

/** `raftmq consumer in-flight`. */
export const consumerInFlightCommand: Command = {
  positionals: ['GROUP'],
  options: {
    limit: { value: 'N', doc: 'maximum number of messages', default: '100' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'FOR is the time since the last delivery. Of a remoting pull consumer, only the first message of each queue is known, and its retries are delayed messages of the topic %RETRY%GROUP.',
  ],
  run: async ({ positionals, options, output }) => {
    const group = positionals[0]!;
    const limit = options.integer('limit', 1, 1_000);
    const { summary, openMessages, missing } = await withAdmin(options, (admin) =>
      admin.consumerGroups.inspect(group, { limit }),
    );
    const total = summary.inFlight + summary.retrying;
    if (options.flag('json')) {
      warnMissing(output, missing);
      return printJson(output, { group, messages: openMessages, total, missing });
    }
    const place = ['BROKER GROUP', 'TOPIC', 'QUEUE', 'OFFSET'];
    const heads = ['MESSAGE', ...place, 'STATE', 'ATTEMPT', 'CLIENT', 'FOR', 'NEXT DELIVERY'];
    for (const line of table(heads, openMessages.map(openMessageRow))) output.data(line);
    notePage(output, { items: openMessages, total, missing });
    return 0;
  },
};

function openMessageRow(message: OpenMessage): (string | number)[] {
  const { nextDeliveryAtMs } = message;
  return [
    printable(message.messageId ?? '?'),
    message.brokerGroup,
    message.topic,
    message.queueId,
    message.queueOffset,
    message.state,
    message.attempt ?? '-',
    printable(message.clientId),
    formatDuration(message.heldMs),
    nextDeliveryAtMs === null ? '-' : new Date(nextDeliveryAtMs).toISOString(),
  ];
}

/** Truncates a filter and removes its control characters, because it comes from a client. */
function readable(filter: string): string {
  const line = [...filter.slice(0, FILTER_SHOWN_MAX)]
    .map((char) => (char < ' ' || (char >= '\x7f' && char < '\xa0') ? ' ' : char))
    .join('');
  return filter.length > FILTER_SHOWN_MAX ? `${line}…` : line;
}
