import { formatDuration } from '@raftmq/base';
import { type TopicStorage, UNLIMITED_RETENTION_MS } from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  printChange,
  UsageError,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { parseTime } from '../message-text.js';
import { bytesOf, sizeText, warnMissing } from '../output.js';
import { durationMsOf } from '../times.js';

/** `raftmq topic retention`. */
export const topicRetentionCommand: Command = {
  positionals: ['NAME'],
  options: {
    age: {
      value: 'DURATION',
      doc: 'maximum age, such as 30m, 12h or 90d; unlimited; or none for the default',
    },
    size: { value: 'SIZE', doc: 'maximum size per broker group, such as 500MiB or 2GiB; or none' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The oldest messages are deleted whether or not they were consumed. A limit that you omit does not change. The default age is the broker setting retentionMs. When a disk fills, consumed messages can be deleted earlier.',
  ],
  run: ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const change = {
      ...(options.isFlag('age') ? { retentionMs: limitOf(options, 'age', durationMsOf) } : {}),
      ...(options.isFlag('size') ? { retentionBytes: limitOf(options, 'size', bytesOf) } : {}),
    };
    return withAdmin(options, async ({ topics }) => {
      const storage = { ...(await topics.getStorage(name)), ...change };
      if (Object.keys(change).length > 0) await topics.setRetention(name, storage);
      printChange({ options, output }, `topic ${name} has ${storageText(storage)}`, {
        name,
        ...storage,
      });
      warnMissing(output, storage.missing);
      return 0;
    });
  },
};

/** `raftmq topic purge`. */
export const topicPurgeCommand: Command = {
  positionals: ['NAME'],
  options: {
    before: {
      value: 'TIME',
      doc: 'only messages older than a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
    },
    'dry-run': { doc: 'count the messages without deleting them' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'This affects all consumer groups and cannot be undone. Delayed messages that are not due and pending transactions are kept.',
  ],
  run: async ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const dryRun = options.flag('dry-run');
    const before = options.isFlag('before')
      ? { beforeMs: Math.max(0, parseTime('before', options.text('before'), Date.now())) }
      : {};
    const { messages, missing } = await withAdmin(options, (admin) =>
      admin.topics.purge(name, { ...before, dryRun }),
    );
    printChange(
      { options, output },
      `${messages} messages of topic ${name} ${dryRun ? 'would be' : 'are'} dropped`,
      { name, messages, dryRun, missing },
    );
    warnMissing(output, missing);
    return 0;
  },
};

/** Parses a retention limit. The unit is required, because omitting it could empty the topic. */
function limitOf(
  options: ParsedOptions,
  flag: string,
  parse: (text: string) => number | null,
): number {
  const text = options.text(flag);
  if (text === 'none') return 0;
  if (text === 'unlimited') return flag === 'age' ? UNLIMITED_RETENTION_MS : 0;
  const limit = parse(text) ?? 0;
  if (limit > 0 && Number.isSafeInteger(limit)) return limit;
  throw new UsageError(
    `--${flag} is "${text}"; it must be above 0 and have a unit: ${topicRetentionCommand.options[flag]!.doc}`,
  );
}

function storageText({
  sizeBytes,
  sizeEstimated,
  retentionMs,
  retentionBytes,
}: TopicStorage): string {
  const limit = retentionMs === 0 ? "the broker's retentionMs" : formatDuration(retentionMs);
  const age = retentionMs === UNLIMITED_RETENTION_MS ? 'without an age limit' : `for ${limit}`;
  const size =
    retentionBytes === 0 ? '' : `, ${sizeText(retentionBytes)} at most on each broker group`;
  return `${sizeEstimated ? '~' : ''}${sizeText(sizeBytes)} of messages, and keeps them ${age}${size}`;
}
