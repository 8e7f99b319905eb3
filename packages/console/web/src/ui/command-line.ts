/** The arguments of `raftmq`. Those that are false, null or undefined are left out. */
export type CommandArgs = readonly (string | number | false | null | undefined)[];

/** A terminal acts on these before the shell sees any quotes, or displays the line misleadingly. */
const CONTROL = /[\p{Cc}\p{Bidi_Control}]/gu;

function escaped(character: string): string {
  if (character === '\n') return '\\n';
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
}

/** A word can come from a producer, such as a key or a body. */
function quoted(word: string): string {
  if (/^[\w%+,./:@-][\w%+,./:=@-]*$/.test(word)) return word;
  if (word.search(CONTROL) < 0) return `'${word.replaceAll("'", `'\\''`)}'`;
  return `$'${word.replace(/[\\']/g, escaped).replace(CONTROL, escaped)}'`;
}

export const commandLine = (args: CommandArgs): string =>
  ['raftmq', ...args]
    .filter((arg) => typeof arg === 'string' || typeof arg === 'number')
    .map((arg) => quoted(String(arg)))
    .join(' ');
