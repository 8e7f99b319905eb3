import { formatDuration } from '@raftmq/base';
import { type AdminClient, type TopicStorage, UNLIMITED_RETENTION_MS } from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  printChange,
  UsageError,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { unconsumedIn } from '../losses.js';
import { parseTime } from '../message-text.js';
import { bytesOf, counted, sizeText, warnMissing } from '../output.js';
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
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The oldest messages are deleted whether or not they were consumed. A lower limit needs your confirmation. A limit that you omit does not change. The default age is the broker setting retentionMs. When a disk fills, consumed messages can be deleted earlier.',
  ],
  run: ({ positionals, options, output }) => {
    const name = positionals[0]!;
    const change = {
      ...(options.isFlag('age') ? { retentionMs: limitOf(options, 'age', durationMsOf) } : {}),
      ...(options.isFlag('size') ? { retentionBytes: limitOf(options, 'size', bytesOf) } : {}),
    };
    return withAdmin(options, async (admin) => {
      const { topics } = admin;
      const before = await topics.getStorage(name);
      const storage = { ...before, ...change };
      if (!options.flag('yes') && (await keepsLess(admin, name, before, storage)))
        await confirm({ options, output }, `lower the retention of topic ${name}`, async () => [
          `those of its ${sizeText(before.sizeBytes)} of messages that exceed the new limit`,
          ...(await unconsumedIn(admin, name, Infinity)),
        ]);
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
    ...YES_OPTION,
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
    const { messages, missing } = await withAdmin(options, async (admin) => {
      if (!dryRun)
        await confirm({ options, output }, `purge topic ${name}`, async () => {
          const count = (await admin.topics.purge(name, { ...before, dryRun: true })).messages;
          const deletedMax = 'beforeMs' in before ? count : undefined;
          return [
            counted(count, 'message'),
            ...(count > 0 ? await unconsumedIn(admin, name, deletedMax) : []),
          ];
        });
      return admin.topics.purge(name, { ...before, dryRun });
    });
    printChange(
      { options, output },
      `${messages} messages of topic ${name} ${dryRun ? 'would be' : 'are'} dropped`,
      { name, messages, dryRun, missing },
    );
    warnMissing(output, missing);
    return 0;
  },
};

async function keepsLess(
  admin: AdminClient,
  name: string,
  before: TopicStorage,
  after: TopicStorage,
): Promise<boolean> {
  const bytes = ({ retentionBytes }: TopicStorage): number =>
    retentionBytes === 0 ? Infinity : retentionBytes;
  if (bytes(after) < bytes(before)) return true;
  if (after.retentionMs === before.retentionMs) return false;
  const { defaultRetentionMs } = await admin.topics.inspect(name);
  const ageMs = ({ retentionMs }: TopicStorage): number =>
    retentionMs === 0 ? defaultRetentionMs : retentionMs;
  return ageMs(after) < ageMs(before);
}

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
