/*
 * The one rule for commands that destroy data: show what would be lost, ask in a terminal, and
 * require `--yes` elsewhere. `test/integration/cli/destructive.test.ts` classifies every command.
 */
import { type CommandContext, type OptionTable, UsageError } from './command.js';

export const YES_OPTION: OptionTable = {
  yes: { doc: 'do not show what is lost, and do not ask; required outside a terminal' },
};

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
