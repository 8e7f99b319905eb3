import { MqError, nodeDisk } from '@raftmq/base';
import { BackupTopic, checkBackup } from '@raftmq/broker-store';
import { Producer, type AdminClient } from '@raftmq/client';
import { ByteProgress, findBackups, incomplete } from '../backup-folder.js';
import { type Command, type CommandContext, JSON_OPTION, printChange } from '../command.js';
import { ADMIN_OPTIONS, endpointsOf, tlsOf, withAdmin } from '../connection.js';
import { parseTime } from '../message-text.js';
import { endIfInterrupted, inOrderOfStoring, Resender } from '../resend.js';

const READ_AND_WRITE = 6;
/** Enough to outlast an election, or a broker that is short of memory for a while. */
const ATTEMPTS_MAX = 30;

/** The part of the topic in one broker group's backup. */
interface Part {
  readonly topic: BackupTopic;
  readonly segments: Awaited<ReturnType<typeof checkBackup>>;
  readonly logBytes: number;
}

/** `raftmq restore topic`. */
export const restoreTopicCommand: Command = {
  positionals: ['TOPIC'],
  options: {
    from: { value: 'DIR', doc: 'backup directory' },
    as: { value: 'NAME', doc: 'restore under this name; the topic must not exist yet' },
    since: {
      value: 'TIME',
      doc: 'only messages stored since a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Messages keep their IDs and their order within a message group. They get new offsets, so consumer offsets are not restored.',
  ],
  endsBySignal: true,
  run: (context) => withAdmin(context.options, (admin) => restore(admin, context)),
};

async function restore(admin: AdminClient, context: CommandContext): Promise<number> {
  const { positionals, options, output } = context;
  const folder = options.required('from');
  const name = options.has('as') ? options.text('as') : positionals[0]!;
  const sinceMs = options.has('since') ? parseTime('since', options.text('since'), Date.now()) : 0;
  await needAbsent(admin, name);
  const parts = await checkedParts(folder, positionals[0]!, context);
  // Verification takes time, and a producer may have created the topic meanwhile.
  await needAbsent(admin, name);
  const { type, queues, permission } = parts[0]!.topic.row;
  // Committed messages are restored without a new transaction.
  const typeMeanwhile = type === 'TRANSACTION' ? 'MIXED' : type;
  await admin.topics.create({ name, type: typeMeanwhile, queues, permission: READ_AND_WRITE });
  const { sent, expired } = await send(parts, name, sinceMs, context);
  await admin.topics.createOrUpdate({ name, type, queues, permission });

  let undecided = 0;
  for (const { topic } of parts) undecided += await topic.undecided();
  if (expired > 0) output.note(`skipped ${expired} expired messages`);
  if (undecided > 0) output.note(`skipped ${undecided} pending transactions`);
  const facts = { topic: name, messages: sent, expired, undecided };
  printChange(context, `${name} (${type}) is restored with ${sent} messages`, facts);
  return 0;
}

async function needAbsent(admin: AdminClient, name: string): Promise<void> {
  if ((await admin.topics.list()).every(({ topic }) => topic.name !== name)) return;
  throw new MqError(
    'BAD_REQUEST',
    `the cluster has a topic "${name}": restore under another name with --as, or delete the topic first`,
  );
}

/**
 * Verifies the backup and returns the parts of the topic, at least one.
 *
 * @throws MqError BACKUP_DAMAGED, or BAD_REQUEST if the backup lacks the topic
 */
async function checkedParts(
  folder: string,
  name: string,
  { output, signal }: CommandContext,
): Promise<readonly Part[]> {
  const parts: Part[] = [];
  for (const { group, directory, manifest } of await findBackups(folder)) {
    if (manifest === null) throw incomplete(directory);
    const logBytes = manifest.endPosition - manifest.fromPosition;
    const progress = new ByteProgress((text) => output.note(`checking ${group}: ${text}`));
    const segments = await checkBackup(nodeDisk, directory, manifest, (bytes) => {
      endIfInterrupted(signal);
      progress.add(bytes, Math.min(1, progress.bytes / logBytes));
    });
    const topic = await BackupTopic.find(nodeDisk, directory, manifest, name);
    if (topic !== null) parts.push({ topic, segments, logBytes });
  }
  if (parts.length > 0) return parts;
  throw new MqError(
    'BAD_REQUEST',
    `the backup in ${folder} has no topic "${name}"; if it was deleted earlier, use an older backup`,
  );
}

async function send(
  parts: readonly Part[],
  name: string,
  sinceMs: number,
  { options, output, signal }: CommandContext,
): Promise<Resender> {
  const producer = new Producer({
    endpoints: await endpointsOf(options),
    tls: tlsOf(options),
    topics: [name],
    attemptsMax: ATTEMPTS_MAX,
    batchFifo: true,
    // Lite topics are ordered without a message group.
    ...(['LITE', 'MIXED'].includes(parts[0]!.topic.row.type) && { inFlightMax: 1 }),
  });
  const resender = new Resender(producer, name, signal);
  const allBytes = parts.reduce((sum, { logBytes }) => sum + logBytes, 0);
  const progress = new ByteProgress((text) =>
    output.note(`${resender.sent} messages sent; read ${text}`),
  );
  const read = (bytes: number): void => progress.add(bytes, Math.min(1, progress.bytes / allBytes));
  try {
    await producer.start();
    await resender.send(
      inOrderOfStoring(parts.map(({ topic, segments }) => topic.stored(segments, read))),
      sinceMs,
    );
    for (const { topic } of parts) await resender.send(topic.delayed());
    return resender;
  } catch (error) {
    output.note(`${name} is incomplete: run \`raftmq topic delete ${name}\`, and restore it again`);
    throw error;
  } finally {
    await producer.close();
  }
}
