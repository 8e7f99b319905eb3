import { MqError } from '@raftmq/base';
import { backupBytesOf, BackupTopic, checkBackup } from '@raftmq/broker-store';
import { type AdminClient } from '@raftmq/client';
import { deadLetterTopic } from '@raftmq/protocol';
import {
  ByteProgress,
  chosenGeneration,
  findBackups,
  FROM_OPTIONS,
  GENERATION_OPTION,
  locationOf,
  withGeneration,
} from '../backup-folder.js';
import { type Command, type CommandContext, JSON_OPTION, printChange } from '../command.js';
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
    as: { value: 'NAME', doc: 'restore under this name; the topic must not exist yet' },
    since: {
      value: 'TIME',
      doc: 'only messages stored since a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
    },
    'allow-incomplete': {
      doc: 'exit with code 0 although open transactions, retries, dead letters or broker groups are not restored',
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
  options.required('from');
  const [topic, text] = [positionals[0]!, options.text('since')];
  const name = options.has('as') ? options.text('as') : topic;
  const since = { text, ms: text === '' ? 0 : parseTime('since', text, Date.now()) };
  await checkName(admin, name);
  const parts = await checkedParts(topic, context);
  const onProgress = (line: string): void => output.note(line);
  const restore = new TopicRestore({ admin, topic, name, parts, since, signal, onProgress });
  await restore.open();
  await restore.copy().catch((error: unknown) => {
    output.note(`${name} is incomplete: run the same command again to continue`);
    throw error;
  });
  const verification = await restore.verify();
  const leftOut = await restore.leftOut();
  const { messages, expired, config } = restore;

  if (expired > 0) output.note(`skipped ${expired} expired messages`);
  if (config.queues > parts[0]!.topic.row.queues)
    output.note(`${name} has ${config.queues} queues, including those that were being removed`);
  const omissions = describeLeftOut(leftOut);
  for (const line of [...omissions, ...verification.findingLines()]) output.note(line);
  const { openTransactions: undecided, ...others } = leftOut;
  const facts = { topic: name, messages, expired, undecided, ...others, verification };
  const verdict = !verification.equal
    ? ', but differs from the backup'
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
    const topic = await BackupTopic.find(store, directory, manifest, name);
    if (topic !== null) parts.push({ brokerGroup, manifest, topic, segments });
  }
  if (parts.length > 0) return parts;
  throw new MqError(
    'BAD_REQUEST',
    `the backup in ${folder} has no topic "${name}"; if it was deleted earlier, choose an older --generation from "raftmq backup list"`,
  );
}
