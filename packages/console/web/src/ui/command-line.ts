import { quoteWord } from '@raftmq/base/shell-word';

/** The arguments of `raftmq`. Those that are false, null or undefined are left out. */
export type CommandArgs = readonly (string | number | false | null | undefined)[];

/** The command is pasted on the machine of the browser. */
function isWindows(): boolean {
  const { navigator } = globalThis as { navigator?: { userAgent: string } };
  return navigator?.userAgent.includes('Windows') === true;
}

/** An argument can come from a producer, such as a key or a body. */
export const commandLine = (args: CommandArgs): string =>
  ['raftmq', ...args]
    .filter((arg) => typeof arg === 'string' || typeof arg === 'number')
    .map((arg) => quoteWord(String(arg), isWindows()))
    .join(' ');
