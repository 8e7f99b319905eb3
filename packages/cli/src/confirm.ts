/*
 * The one rule for commands that destroy data: show what would be lost, ask in a terminal, and
 * require `--yes` elsewhere. `test/integration/cli/destructive.test.ts` classifies every command.
 */
import { isMqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { type CommandContext, type OptionTable, UsageError } from './command.js';
import { amount, counted } from './output.js';

export const YES_OPTION: OptionTable = {
  yes: { doc: 'do not show what is lost, and do not ask; required outside a terminal' },
};

const GROUPS_SHOWN = 20;

/**
 * Returns if the user has given `--yes`, or confirms the loss at the terminal.
 * @param action completes "confirm with --yes to", such as "delete topic orders"
 * @param losses what the action destroys, one item per line; omit it if that is already printed
 * @throws UsageError otherwise
 */
export async function confirm(
  { options, output }: Pick<CommandContext, 'options' | 'output'>,
  action: string,
  losses: () => readonly string[] | Promise<readonly string[]> = () => [],
): Promise<void> {
  if (options.flag('yes')) return;
  const lines = await losses();
  if (lines.length > 0) output.note(`If you ${action}, you lose:`);
  for (const line of lines) output.note(`  - ${line}`);
  const reply = await output.ask?.(`Type yes to ${action}: `);
  if (reply?.trim() !== 'yes')
    throw new UsageError(`nothing was changed: confirm with --yes to ${action}`);
}

/** A user may be allowed to delete what they may not read, so a refusal only becomes a line. */
export async function ifReadable(what: string, count: () => Promise<string[]>): Promise<string[]> {
  try {
    return await count();
  } catch (error) {
    if (!isMqError(error) || error.code !== 'UNAUTHORIZED') throw error;
    return [`${what}, which you are not allowed to count`];
  }
}

/**
 * The consumer groups that have not consumed the messages of a topic.
 * @param deletedMax the most messages that the action deletes, if it may keep some
 */
export function unconsumedIn(
  admin: AdminClient,
  topic: string,
  deletedMax?: number,
): Promise<string[]> {
  return ifReadable('unconsumed messages', async () => {
    const { items, missing } = await admin.consumerGroups.summarize({ topic, sort: 'lag' });
    const behind = items.filter(({ lag }) => lag > 0);
    const lines = behind.slice(0, GROUPS_SHOWN).map(({ name, lag, lagEstimated }) => {
      const count =
        deletedMax === undefined ? amount(lag, lagEstimated) : `up to ${Math.min(lag, deletedMax)}`;
      return `${count} that consumer group ${name} has not consumed`;
    });
    if (behind.length > GROUPS_SHOWN)
      lines.push(`the backlog of ${counted(behind.length - GROUPS_SHOWN, 'more consumer group')}`);
    if (items.length === 0)
      lines.push('all of them unconsumed: no consumer group that you may list has read the topic');
    for (const { brokerGroup } of missing)
      lines.push(`an unknown number on ${brokerGroup}, which did not respond`);
    return lines;
  });
}
