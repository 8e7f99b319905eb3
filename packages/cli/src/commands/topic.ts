import { isMqError } from '@raftmq/base';
import { TOPIC_SORTS, type AdminClient, type TopicInfo } from '@raftmq/client';
import { topicTypes } from '@raftmq/protocol';
import { type Command, JSON_OPTION, printChange, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { topicContents } from '../losses.js';
import { counted, sizeText, table, warnMissing, type Output } from '../output.js';
import { notePage, rateCell, summaryFlags, summaryOptionsOf } from './summary-options.js';

const READ_AND_WRITE = 6;

/** `raftmq topic create`. */
export const topicCreateCommand: Command = {
  positionals: ['NAME'],
  options: {
    type: {
      value: 'TYPE',
      doc: `message type: ${topicTypes.join(', ')}`,
      default: 'NORMAL',
      choices: topicTypes,
    },
    queues: { value: 'N', doc: 'queues per broker group', default: '8' },
    perm: {
      value: 'BITS',
      doc: 'permission: 6 = read and write, 4 = read only, 2 = write only, 0 = neither',
      default: '6',
    },
    'broker-group': { value: 'NAME', doc: 'only on this broker group' },
    'if-new': { doc: 'fail if the topic exists with different settings' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: ['If the topic exists, settings that you omit keep their current values.'],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const type = options.choice('type', topicTypes);
    const queues = options.integer('queues', 1, 1024);
    const permission = options.integer('perm', 0, READ_AND_WRITE);
    const ifNew = options.flag('if-new');
    let previousCount = 0;
    const { topic, warnings } = await withAdmin(options, async (admin) => {
      const known = ifNew ? null : await configOf(admin, name, output);
      previousCount = known?.queues ?? 0;
      const wanted = {
        name,
        type: options.isFlag('type') ? type : (known?.type ?? type),
        queues: options.isFlag('queues') ? queues : (known?.queues ?? queues),
        permission: options.isFlag('perm') ? permission : (known?.permission ?? permission),
      };
      const change = await admin.topics[known === null ? 'create' : 'createOrUpdate'](wanted, {
        brokerGroup: options.text('broker-group') || undefined,
      });
      return { topic: wanted, ...change };
    });
    const sentence = `topic ${topic.name} (${topic.type}, ${counted(topic.queues, 'queue')} per broker group) is ready`;
    const rest =
      topic.queues < previousCount
        ? '; the extra queues accept no new messages and are removed once consumed'
        : '';
    printChange({ options, output }, sentence + rest, topic, warnings);
    return 0;
  },
};

/**
 * @returns undefined if the topic does not exist; null if it may exist on a broker group that is
 * unavailable, so that its settings must not be replaced with defaults
 */
async function configOf(
  admin: AdminClient,
  name: string,
  output: Output,
): Promise<TopicInfo | null | undefined> {
  try {
    return (await admin.topics.inspect(name)).config;
  } catch (error) {
    if (isMqError(error) && error.code === 'TOPIC_NOT_FOUND') return undefined;
    if (!isMqError(error) || error.code !== 'HA_NOT_AVAILABLE') throw error;
    output.note(`continuing as with --if-new: ${error.message}`);
    return null;
  }
}

/** `raftmq topic delete`. */
export const topicDeleteCommand: Command = {
  positionals: ['NAME'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const { warnings } = await withAdmin(options, async (admin) => {
      await confirm({ options, output }, `delete topic ${name}`, () => topicContents(admin, name));
      return admin.topics.delete(name);
    });
    printChange({ options, output }, `topic ${name} is deleted`, { name }, warnings);
    return 0;
  },
};

/** `raftmq topic list`. */
export const topicListCommand: Command = {
  positionals: [],
  options: { ...summaryFlags(TOPIC_SORTS), ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'IN/S and OUT/S are the messages sent and delivered per second. GROUPS counts the consumer groups of the topic, and MAX LAG is their largest lag.',
  ],
  run: async ({ options, output }) => {
    const query = summaryOptionsOf(options, TOPIC_SORTS);
    const page = await withAdmin(options, (admin) => admin.topics.summarize(query));
    const { items, total, missing } = page;
    if (options.flag('json')) {
      warnMissing(output, missing);
      const topics = items.map(({ brokerGroups, ...topic }) => ({
        ...topic,
        groups: brokerGroups,
      }));
      return printJson(output, { topics, total, missing });
    }
    const rows = items.map((topic) => [
      topic.name,
      topic.type,
      permissionText(topic.permission),
      topic.queues,
      topic.messages,
      topic.sizeBytes === null ? '?' : (topic.sizeEstimated ? '~' : '') + sizeText(topic.sizeBytes),
      rateCell(topic.inRate),
      rateCell(topic.outRate),
      topic.consumerGroups,
      topic.maxLag,
      topic.brokerGroups.join(' '),
    ]);
    const figures = ['QUEUES', 'MESSAGES', 'SIZE', 'IN/S', 'OUT/S', 'GROUPS', 'MAX LAG'];
    const heads = ['TOPIC', 'TYPE', 'PERM', ...figures, 'BROKER GROUPS'];
    for (const line of table(heads, rows)) output.data(line);
    notePage(output, page);
    return 0;
  },
};

/** `raftmq topic describe`. */
export const topicDescribeCommand: Command = {
  positionals: ['NAME'],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const detail = await withAdmin(options, (admin) => admin.topics.inspect(name));
    const { missing, tiers } = detail;
    warnMissing(output, missing);
    const queues = detail.queues.map(({ brokerGroup, ...queue }) => ({
      group: brokerGroup,
      ...queue,
    }));
    const leaving = queues.filter((queue) => queue.leaving).length;
    const { type, permission } = detail.config;
    if (options.flag('json'))
      return printJson(output, { name, type, permission, tiers, queues, missing });
    const rest = leaving === 0 ? '' : `, and ${leaving} to be removed once consumed`;
    const count = `${queues.length - leaving} queues${rest}`;
    output.data(`${name}: ${type}, ${permissionText(permission)}, ${count}`);
    output.data(
      `stored: ${sizeText(tiers.logBytes)} in the log, ${sizeText(tiers.archiveBytes)} in the archive, ${sizeText(tiers.s3Bytes)} in S3`,
    );
    const rows = queues.map((queue) => [
      queue.group,
      queue.queueId,
      queue.minOffset,
      queue.maxOffset,
      queue.maxOffset - queue.minOffset,
      ...(leaving === 0 ? [] : [queue.leaving ? 'leaving' : 'in use']),
    ]);
    const heads = ['BROKER GROUP', 'QUEUE', 'FROM', 'END', 'MESSAGES'];
    if (leaving > 0) heads.push('STATE');
    for (const line of table(heads, rows)) output.data(line);
    return 0;
  },
};

/** Permission bits as `rw`, `r-`, `-w` or `--`. */
function permissionText(bits: number): string {
  return `${(bits & 4) === 0 ? '-' : 'r'}${(bits & 2) === 0 ? '-' : 'w'}`;
}
