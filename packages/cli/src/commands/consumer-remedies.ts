import { formatDuration, MqError } from '@raftmq/base';
import { requireComplete, type AdminClient, type QueueHead } from '@raftmq/client';
import { type Command, type CommandContext, JSON_OPTION, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { messageLines } from '../message-text.js';
import { counted, printable, progressNotes, table, warnMissing } from '../output.js';

/** A remoting consumer that works may take this long to commit its offset. */
const BLOCKED_MS_MIN = 10_000;
const BODY_BYTES_MAX = 1_024;
/** The gRPC protocol cannot take back a batch that a client has received. */
const OWN_COPY_WARNING =
  'A gRPC push consumer can keep retrying its own copy of this message, and then repeat the rest of its batch out of order. To prevent that, restart it after the skip.';

const BATCH_WARNING =
  "The broker cannot tell whether the first message of a queue is the one that fails. If the listener takes batches, take the ID from the application's log.";

/** `raftmq consumer skip`. */
export const consumerSkipCommand: Command = {
  positionals: ['GROUP', '[MESSAGE_ID]'],
  options: { ...YES_OPTION, ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: [
    'Without MESSAGE_ID, it lists the messages that have been the first of an ordered queue for 10 seconds, and changes nothing.',
    'Only the named message is skipped, and only while it blocks its queue. If it is later in the batch of an orderly remoting listener, the command waits until the earlier messages are consumed. "raftmq dlq resend" delivers it again, out of order.',
    'Exits with code 1 if the message blocks no queue, or if a connected remoting member was not reached.',
  ],
  run: (context) => {
    const [group = '', messageId] = context.positionals;
    return withAdmin(context.options, (admin) =>
      messageId === undefined
        ? listBlockers(context, admin, group)
        : skip(context, admin, group, messageId),
    );
  },
};

async function listBlockers(
  { options, output }: CommandContext,
  admin: AdminClient,
  group: string,
): Promise<number> {
  const { heads: all, missing } = await admin.consumerGroups.queueHeads(group);
  warnMissing(output, missing);
  const heads = all.filter(({ waitingMs }) => waitingMs >= BLOCKED_MS_MIN);
  if (options.flag('json')) return printJson(output, { group, heads, missing });
  if (heads.length === 0) {
    output.data(`no ordered queue of ${group} has been blocked for 10 seconds or longer`);
    return 0;
  }
  const rows = heads.map((head) => [
    head.messageId,
    head.brokerGroup,
    head.topic,
    head.queueId,
    head.queueOffset,
    formatDuration(head.waitingMs),
    head.behind,
  ]);
  const columns = ['MESSAGE', 'BROKER GROUP', 'TOPIC', 'QUEUE', 'OFFSET', 'FOR', 'BEHIND IT'];
  for (const line of table(columns, rows)) output.data(line);
  if (heads.some(({ mayBeInBatch }) => mayBeInBatch)) output.note(BATCH_WARNING);
  output.note(`to skip one: raftmq consumer skip ${group} ${printable(heads[0]!.messageId)}`);
  return 0;
}

async function skip(
  { options, output }: CommandContext,
  admin: AdminClient,
  group: string,
  messageId: string,
): Promise<number> {
  const found = await admin.consumerGroups.queueHeads(group);
  const first = found.heads.find((one) => one.messageId === messageId);
  const head = first ?? (await laterMessage(admin, found.heads, messageId));
  if (head === undefined) {
    requireComplete(found);
    throw new MqError(
      'MESSAGE_NOT_FOUND',
      `nothing was skipped: message ${messageId} does not wait in an ordered queue of ${group}; it may have been consumed or skipped already, or you may not read its topic; "raftmq consumer skip ${group}" lists the messages that block a queue`,
    );
  }
  for (const line of await linesOf(admin, head)) output.note(line);
  output.note(
    first === undefined
      ? 'It is not the first of its queue, so the consumer must process the messages before it. That can take a minute.'
      : `It has been the first of its queue for ${formatDuration(first.waitingMs)}, with ${counted(first.behind, 'message')} behind it.`,
  );
  if (first?.mayBeInBatch === true) output.note(BATCH_WARNING);
  const { fifo, orderly, members } = (await admin.consumerGroups.inspect(group, { limit: 0 }))
    .summary;
  if (fifo && !orderly && members > 0) output.note(OWN_COPY_WARNING);
  await confirm({ options, output }, `make this message a dead letter of ${group}`);
  const { skipped, unreachedClients } = await admin.consumerGroups.skip(group, head);
  if (unreachedClients.length > 0)
    output.note(
      `these members were not reached: ${unreachedClients.join(', ')}; they continue with their next pull, or when you restart them`,
    );
  const code = unreachedClients.length === 0 ? 0 : 1;
  if (options.flag('json'))
    return printJson(output, { group, ...head, skipped, unreachedClients }) || code;
  output.data(
    skipped
      ? `message ${messageId} is now a dead letter of ${group}, and queue ${head.queueId} of topic ${head.topic} continues`
      : `${group} has already passed message ${messageId}; "raftmq dlq list ${group}" shows whether it was skipped`,
  );
  return code;
}

type QueuedMessage = Parameters<AdminClient['consumerGroups']['skip']>[1];

/** The first message with this ID that is behind one of the heads. */
async function laterMessage(
  admin: AdminClient,
  heads: readonly QueueHead[],
  messageId: string,
): Promise<QueuedMessage | undefined> {
  const open = heads.filter(({ mayBeInBatch }) => mayBeInBatch);
  for (const topic of new Set(open.map((head) => head.topic))) {
    const { messages } = await admin.messages.findById(messageId, { topic, maxBodyBytes: 0 });
    for (const { brokerGroup, queueId, queueOffset } of messages) {
      const isBefore = (head: QueueHead): boolean =>
        head.topic === topic &&
        head.brokerGroup === brokerGroup &&
        head.queueId === queueId &&
        head.queueOffset < queueOffset;
      if (open.some(isBefore)) return { brokerGroup, topic, queueId, queueOffset, messageId };
    }
  }
  return undefined;
}

async function linesOf(admin: AdminClient, message: QueuedMessage): Promise<readonly string[]> {
  const { brokerGroup, topic, queueId, queueOffset: value } = message;
  const { messages } = await admin.messages.list({
    topic,
    brokerGroup,
    queueId,
    count: 1,
    maxBodyBytes: BODY_BYTES_MAX,
    start: { kind: 'offset', value },
  });
  return [...messages.flatMap(messageLines), ''];
}

/** `raftmq consumer retry`. */
export const consumerRetryCommand: Command = {
  positionals: ['GROUP'],
  options: {
    rate: { value: 'N', default: '100', doc: 'maximum messages per second' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The early delivery uses up no attempt. A message that fails again waits as usual. Dead letters need "raftmq dlq resend".',
    'If a leader fails meanwhile, the command continues, but its count can omit one batch.',
    'A message whose invisible duration a gRPC consumer has extended looks like a retry, so it is delivered again too.',
  ],
  endsBySignal: true,
  run: async ({ positionals, options, output, signal }) => {
    const group = positionals[0]!;
    const perSecond = options.integer('rate', 1, 1_000_000);
    const count = await withAdmin(options, async ({ consumerGroups }) => {
      const { retrying } = (await consumerGroups.inspect(group, { limit: 0 })).summary;
      const note = progressNotes(output);
      const onProgress = (done: number): void =>
        note(`${done} of about ${Math.max(done, retrying)} retries are due`);
      return consumerGroups.retryNow(group, { perSecond, onProgress, signal });
    });
    const isComplete = !signal.aborted;
    if (options.flag('json')) printJson(output, { group, count, complete: isComplete });
    else
      output.data(`${group}: ${count} waiting ${count === 1 ? 'retry is' : 'retries are'} due now`);
    if (!isComplete) output.note('interrupted: the other retries keep their wait');
    return isComplete ? 0 : 1;
  },
};
