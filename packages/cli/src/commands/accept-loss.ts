import { type Loss } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { timeText } from '../message-text.js';
import { counted, table } from '../output.js';

/** `raftmq raft accept-loss`. */
export const raftAcceptLossCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: {
    'dry-run': { doc: 'only list what is lost' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Refused while a replica is down, or may have an intact copy. Consumers then skip the lost offsets, and all other messages keep theirs.',
    'This cannot be undone. Each replica keeps damaged log entries in commitlog/quarantine, and its partial copies of archive files in archive.damaged.',
  ],
  run: ({ positionals: [group = ''], options, output }) =>
    withAdmin(options, async ({ replicas }) => {
      const isJson = options.flag('json');
      const loss = await replicas.findLoss({ brokerGroup: group });
      if (!isJson) for (const line of lossLines(group, loss)) output.data(line);
      const fileCount = loss.archiveFiles.length;
      if ((loss.entries === '' && fileCount === 0) || options.flag('dry-run'))
        return isJson ? printJson(output, { group, accepted: false, ...loss }) : 0;
      await confirm({ options, output }, 'accept this loss', () =>
        isJson ? lossLines(group, loss) : [],
      );
      const accepted = await replicas.acceptLoss({ brokerGroup: group, loss });
      printChange(
        { options, output },
        fileCount > 0
          ? `${group} continues without the unreadable messages of ${counted(fileCount, 'archive file')}; run "raftmq doctor" to see whether more are lost`
          : `${group} continues without ${entriesText(loss)}; each replica keeps its damaged bytes in commitlog/quarantine`,
        { group, accepted: true, ...accepted },
      );
      return 0;
    }),
};

function entriesText({ entries }: Loss): string {
  return `log ${/^\d+$/.test(entries) ? 'entry' : 'entries'} ${entries}`;
}

function lossLines(group: string, loss: Loss): readonly string[] {
  const { entries, queues, isApplied, isRebuildingQueues, hasLostHeaders, nodeIds } = loss;
  if (loss.archiveFiles.length > 0) return archiveLines(group, loss);
  if (entries === '')
    return [
      `no replica of ${group} has found damaged log entries, and no archive file is recorded as lost`,
      'If "raftmq doctor" reports missing objects in S3, the broker has yet to confirm that they are gone.',
    ];
  const count = queues.reduce((sum, one) => sum + one.endOffset - one.fromOffset, 0);
  const lines = [
    `No replica of ${group} (${nodeIds.join(', ')}) has an intact copy of ${entriesText(loss)}.`,
    ...offsetTable(loss),
  ];
  if (isApplied)
    lines.push(
      `Lost: ${isRebuildingQueues ? 'at least ' : ''}${counted(count, 'message')}. Topics, consumer offsets, delayed messages and open transactions are intact.`,
    );
  else
    lines.push(
      `Lost: at least ${counted(count, 'message')}. The changes were not in the saved state of any replica, so:`,
      '- Messages at the end of a queue may be lost too. New messages then get their offsets.',
      '- Delayed messages, open transactions and configuration changes may be lost, and cannot be listed.',
      '- Later acknowledgments, recalls and transaction decisions are forgotten. Expect duplicates, and the delivery of recalled messages.',
    );
  if (isRebuildingQueues)
    lines.push(
      'The list is incomplete: the ConsumeQueues are still being rebuilt, and the rebuild cannot pass a damaged entry.',
    );
  if (hasLostHeaders)
    lines.push(
      'The damage could also hide a change of replicas. Do not continue if the replicas above are not the current ones.',
    );
  return lines;
}

function archiveLines(group: string, loss: Loss): readonly string[] {
  const { archiveFiles, nodeIds } = loss;
  const rows = archiveFiles.map(({ name, fromMs, throughMs }) => [
    name,
    timeText(fromMs),
    timeText(throughMs),
  ]);
  return [
    `No replica of ${group} (${nodeIds.join(', ')}) has an intact copy of some blocks of ${counted(rows.length, 'archive file')}.`,
    ...table(['FILE', 'STORED FROM', 'STORED THROUGH'], rows),
    ...offsetTable(loss),
    archiveFiles.every(({ hasIndex }) => hasIndex)
      ? 'Lost: the messages above. The same blocks can also have had delivery records, which traces show.'
      : 'Lost: at most the messages that were stored at these times. Some offsets are unknown, because an index is lost.',
    'Every block that a replica or the bucket has intact is kept.',
    'Each replica keeps its partial copies in the directory archive.damaged, until you delete it.',
  ];
}

function offsetTable({ queues }: Loss): readonly string[] {
  const rows = queues.map(({ topic, queueId, fromOffset, endOffset }) => [
    ...[topic, queueId, fromOffset, endOffset - 1, endOffset - fromOffset],
  ]);
  const heads = ['TOPIC', 'QUEUE', 'FIRST OFFSET', 'LAST OFFSET', 'MESSAGES'];
  return rows.length === 0 ? [] : table(heads, rows);
}
