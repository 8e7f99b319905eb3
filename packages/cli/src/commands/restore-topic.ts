import { MqError } from '@raftmq/base';
import { ArchivedTopic, backupBytesOf, BackupTopic, checkBackup } from '@raftmq/broker-store';
import { type AdminClient } from '@raftmq/client';
import { deadLetterTopic, topicTypes } from '@raftmq/protocol';
import {
  ByteProgress,
  chosenGeneration,
  findBackups,
  FROM_OPTIONS,
  GENERATION_OPTION,
  locationOf,
  locationsOf,
  withGeneration,
} from '../backup-folder.js';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  printChange,
  UsageError,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { parseTime } from '../message-text.js';
import { type Part } from '../restore/backup-source.js';
import {
  checkName,
  endIfInterrupted,
  TopicRestore,
  type LeftOut,
} from '../restore/topic-restore.js';

/** `raftmq restore topic`. */
export const restoreTopicCommand: Command = {
  positionals: ['TOPIC'],
  options: {
    ...FROM_OPTIONS,
    ...GENERATION_OPTION,
    'from-archive': {
      value: 'LOCATION',
      doc: 'instead of a backup, read a data directory or the folder of a broker group in the archive bucket; needs no state store',
      multiple: true,
    },
    type: { value: 'TYPE', doc: 'with --from-archive: the type of the topic; default: MIXED' },
    as: { value: 'NAME', doc: 'restore under this name; the topic must not exist yet' },
    since: {
      value: 'TIME',
      doc: 'only messages stored since a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
    },
    'allow-incomplete': {
      doc: 'exit with code 0 although open transactions, retries, dead letters, broker groups or damaged messages are not restored',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Messages are copied exactly, into the same queues and in the same order, and then compared with the backup. They get new offsets, so consumer offsets are not restored. After an interruption, run the same command again.',
  ],
  endsBySignal: true,
  run: (context) => withAdmin(context.options, (admin) => restore(admin, context)),
};

async function restore(admin: AdminClient, context: CommandContext): Promise<number> {
  const { positionals, options, output, signal } = context;
  const isArchive = options.has('from-archive');
  if (!isArchive) options.required('from');
  const unused = (isArchive ? ['from', 'generation'] : ['type']).find((flag) => options.has(flag));
  if (unused !== undefined)
    throw new UsageError(
      `--${unused} cannot be used with --${isArchive ? 'from-archive' : 'from'}`,
    );
  const topic = positionals[0]!;
  const text = options.text('since');
  const name = options.has('as') ? options.text('as') : topic;
  const since = { text, ms: text === '' ? 0 : parseTime('since', text, Date.now()) };
  await checkName(admin, name);
  const archived = isArchive ? await archivedTopic(topic, context) : null;
  const parts: readonly Part[] = archived
    ? [{ brokerGroup: 'archive', topic: archived }]
    : await checkedParts(topic, context);
  const onProgress = (line: string): void => output.note(line);
  const restore = new TopicRestore({ admin, topic, name, parts, since, signal, onProgress });
  await restore.open();
  await restore.copy().catch((error: unknown) => {
    output.note(`${name} is incomplete: run the same command again to continue`);
    throw error;
  });
  const verification = await restore.verify();
  const retention = await restore.restoreAttributes();
  const leftOut = await restore.leftOut();
  const { messages, expired, config } = restore;

  if (expired > 0) output.note(`skipped ${expired} expired messages`);
  const givenUp = parts.reduce((total, part) => total + (part.topic.acceptedLossCount ?? 0), 0);
  if (givenUp > 0)
    output.note(`the backup lacks ${givenUp} messages that "raftmq raft accept-loss" had given up`);
  if (archived !== null && archived.deletedCount > 0)
    output.note(
      `the files are intact, and omit ${archived.deletedCount} messages that had expired, or had been purged or given up with "raftmq raft accept-loss"`,
    );
  if (config.queues > parts[0]!.topic.row.queues)
    output.note(`${name} has ${config.queues} queues, including those that were being removed`);
  if (archived !== null)
    output.note(
      'archive files do not record the attributes, retention limits, purges, pending delayed messages or open transactions of a topic: ' +
        `${name} has the default retention, and only the messages that had reached its queues, including expired ones`,
    );
  if (archived !== null && text !== '')
    output.note(
      'archive files do not record "raftmq cluster correct-clock": if it has moved the time of this broker group forward, --since omits too many messages, so restore without it',
    );
  const omissions = [...describeLeftOut(leftOut), ...describeDamage(archived)];
  for (const line of [...omissions, ...verification.findingLines()]) output.note(line);
  const { openTransactions: undecided, ...others } = leftOut;
  const facts = { topic: name, messages, expired, undecided, ...others, retention, verification };
  const verdict = !verification.equal
    ? `, but differs from the ${isArchive ? 'archive' : 'backup'}`
    : omissions.length > 0
      ? ', but is incomplete'
      : '';
  const sentence = `${name} (${config.type}) is restored with ${messages} messages${verdict}`;
  printChange(context, sentence, facts);
  return verification.equal && (omissions.length === 0 || options.flag('allow-incomplete')) ? 0 : 1;
}

function describeLeftOut(leftOut: LeftOut): string[] {
  const { missingBrokerGroups, openTransactions, retries, deadLetters } = leftOut;
  return [
    ...missingBrokerGroups.map(
      (name) => `the messages of broker group ${name}; the backup lacks its part of the topic`,
    ),
    ...(openTransactions > 0
      ? [`${openTransactions} open transactions; their producers must send them again`]
      : []),
    ...Object.entries(retries).map(
      ([group, count]) => `${count} pending retries of consumer group ${group}`,
    ),
    ...Object.entries(deadLetters).map(
      ([group, count]) =>
        `${count} dead letters of consumer group ${group}; they belong to topic ${deadLetterTopic(group)}`,
    ),
  ].map((line) => `not restored: ${line}`);
}

function describeDamage(topic: ArchivedTopic | null): string[] {
  const { missingCount = 0, damagedFiles = [] } = topic ?? {};
  return [
    ...(missingCount > 0 ? [`not restored: ${missingCount} messages that no file has intact`] : []),
    ...(topic?.absence ? [`not restored: ${topic.absence}`] : []),
    ...Array.from(damagedFiles, (path) =>
      path.endsWith('.data')
        ? `${path} is damaged, and no other location has an intact copy of that part; it may have had messages of the topic`
        : `${path} is damaged or the next segment is missing, and that log may have had messages of the topic. Only the first data directory contributes its log, so try another one first`,
    ),
  ];
}

/** @throws MqError BAD_REQUEST if no file has a message of the topic */
async function archivedTopic(
  name: string,
  { options, output, signal }: CommandContext,
): Promise<ArchivedTopic> {
  const type = topicTypes.find((one) => one === (options.text('type') || 'MIXED').toUpperCase());
  if (type === undefined) throw new UsageError(`--type must be one of ${topicTypes.join(', ')}`);
  const folders = options.list('from-archive');
  const locations = await locationsOf(options, 'from-archive', folders);
  const progress = new ByteProgress((text) => output.note(`searching the files: ${text}`));
  const topic = await ArchivedTopic.find(locations, name, type, (bytes) => {
    endIfInterrupted(signal);
    progress.add(bytes, null);
  });
  if (topic !== null) return topic;
  throw new MqError(
    'BAD_REQUEST',
    `no file in ${folders.join(', ')} has a message of topic "${name}"`,
  );
}

/**
 * Verifies the backup and returns the parts of the topic, at least one.
 *
 * @throws MqError BACKUP_DAMAGED, or BAD_REQUEST if the backup lacks the topic
 */
async function checkedParts(
  name: string,
  { options, output, signal }: CommandContext,
): Promise<readonly Part[]> {
  const parts: Part[] = [];
  const location = await locationOf(options, 'from');
  const { store, folder } = location;
  for (const backup of withGeneration(await findBackups(location), options)) {
    const { directory } = backup;
    const manifest = chosenGeneration(backup, options);
    const brokerGroup = manifest.group;
    const allBytes = backupBytesOf(manifest);
    const progress = new ByteProgress((text) => output.note(`checking ${brokerGroup}: ${text}`));
    const segments = await checkBackup(store, directory, manifest, (bytes) => {
      endIfInterrupted(signal);
      progress.add(bytes, Math.min(1, progress.bytes / allBytes));
    });
    const topic = await BackupTopic.find(store, directory, manifest, segments, name, () =>
      endIfInterrupted(signal),
    );
    if (topic !== null) parts.push({ brokerGroup, topic });
  }
  if (parts.length > 0) return parts;
  throw new MqError(
    'BAD_REQUEST',
    `the backup in ${folder} has no topic "${name}"; if it was deleted earlier, choose an older --generation from "raftmq backup list"`,
  );
}
