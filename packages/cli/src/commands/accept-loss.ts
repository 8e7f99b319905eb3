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
    'Refused while a replica is down, or a repair may still succeed. Consumers then skip the lost offsets, and all other messages keep theirs.',
    'If a replica has a copy that fits the damage but cannot be proven to be the same entries, the command offers that copy instead.',
    'This cannot be undone. Each replica keeps damaged log entries in commitlog/quarantine, and its partial copies of archive files in archive.damaged.',
  ],
  run: ({ positionals: [group = ''], options, output }) =>
    withAdmin(options, async ({ replicas }) => {
      const isJson = options.flag('json');
      const loss = await replicas.findLoss({ brokerGroup: group });
      if (!isJson) for (const line of lossLines(group, loss)) output.data(line);
      if ((loss.entries === '' && loss.archiveFiles.length === 0) || options.flag('dry-run'))
        return isJson ? printJson(output, { group, accepted: false, ...loss }) : 0;
      await confirm(
        { options, output },
        loss.copyTerm > 0 ? 'accept this copy' : 'accept this loss',
        () => (isJson ? lossLines(group, loss) : []),
      );
      const accepted = await replicas.acceptLoss({ brokerGroup: group, loss });
      printChange({ options, output }, acceptedText(group, loss), {
        group,
        accepted: true,
        ...accepted,
      });
      return 0;
    }),
};

function acceptedText(group: string, loss: Loss): string {
  const { archiveFiles, copyTerm, copyNodeId, writerId } = loss;
  if (archiveFiles.length > 0)
    return `${group} continues without the unreadable messages of ${counted(archiveFiles.length, 'archive file')}; run "raftmq doctor" to see whether more are lost`;
  if (copyTerm > 0)
    return `replica ${writerId} of ${group} is copying ${entriesText(loss)} from replica ${copyNodeId}; run "raftmq doctor" to see whether damage is left`;
  return `${group} continues without ${entriesText(loss)}; each replica keeps its damaged bytes in commitlog/quarantine`;
}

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
  if (loss.copyTerm > 0)
    return [
      `Replica ${loss.writerId} of ${group} has lost the headers of ${entriesText(loss)}. Replica ${loss.copyNodeId} has an intact copy that fits the damage, but no replica can prove that it is the original.`,
      'If it is the original, nothing is lost. Otherwise, writes that were never acknowledged replace the original ones, and later entries may not apply.',
      `Copy the data directory of replica ${loss.writerId} before you accept.`,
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
