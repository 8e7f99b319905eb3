import { MqError, nodeDisk } from '@raftmq/base';
import { BackupTopic, checkBackup } from '@raftmq/broker-store';
import { Producer, type AdminClient } from '@raftmq/client';
import { ByteProgress, findBackups, incomplete } from '../backup-folder.js';
import { type Command, type CommandContext, JSON_OPTION, tellChange } from '../command.js';
import { ADMIN_OPTIONS, endpointsOf, tlsOf, withAdmin } from '../connection.js';
import { parseTime } from '../message-text.js';
import { endIfInterrupted, inOrderOfStoring, Resender } from '../resend.js';

const READ_AND_WRITE = 6;
/** Enough to outlast an election, or a broker that is short of memory for a while. */
const ATTEMPTS_MAX = 30;

/** What one broker group had of the topic. */
interface Part {
  readonly topic: BackupTopic;
  readonly segments: Awaited<ReturnType<typeof checkBackup>>;
  readonly logBytes: number;
}

/** `raftmq restore topic`. */
export const restoreTopicCommand: Command = {
  positionals: ['TOPIC'],
  options: {
    from: { value: 'FOLDER', doc: 'the folder of the backup' },
    as: { value: 'NAME', doc: 'another name for it; the cluster must not have the topic yet' },
    since: { value: 'TIME', doc: 'only messages stored from then on: 2026-01-31T12:00:00Z, or 2h' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Messages keep their ids, and their order within a message group. They get new offsets: consumer groups begin anew.',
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
  // That took a while, and a producer may have created it.
  await needAbsent(admin, name);
  const { type, queues, permission } = parts[0]!.topic.row;
  // What was committed goes in without another transaction.
  const typeMeanwhile = type === 'TRANSACTION' ? 'MIXED' : type;
  await admin.topics.create({ name, type: typeMeanwhile, queues, permission: READ_AND_WRITE });
  const { sent, expired } = await send(parts, name, sinceMs, context);
  await admin.topics.createOrUpdate({ name, type, queues, permission });

  let undecided = 0;
  for (const { topic } of parts) undecided += await topic.undecided();
  if (expired > 0) output.note(`left out: ${expired} messages whose time to live is over`);
  if (undecided > 0) output.note(`left out: ${undecided} transactions that were not decided`);
  const facts = { topic: name, messages: sent, expired, undecided };
  tellChange(context, `${name} (${type}) is restored with ${sent} messages`, facts);
  return 0;
}

async function needAbsent(admin: AdminClient, name: string): Promise<void> {
  if ((await admin.topics.list()).every(({ topic }) => topic.name !== name)) return;
  throw new MqError(
    'BAD_REQUEST',
    `the cluster has a topic "${name}": give the restored one another name with --as, or delete that one first`,
  );
}

/** At least one. @throws MqError BACKUP_DAMAGED, BAD_REQUEST */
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
    `the backup in ${folder} has no topic "${name}"; if that was deleted before, take an older backup`,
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
    output.note(`${name} is incomplete: say \`raftmq topic delete ${name}\`, and restore it again`);
    throw error;
  } finally {
    await producer.close();
  }
}
