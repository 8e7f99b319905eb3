/* The console's web app uses this file too, so it imports nothing. */

/** A terminal acts on these before the shell sees any quotes, or displays the line misleadingly. */
const CONTROL = /[\p{Cc}\p{Bidi_Control}]/gu;
/** PowerShell interprets these within double quotes, and `cmd.exe` has no way to escape them. */
const SPECIAL_IN_POWERSHELL = /[$`\u201c-\u201e]/;

/**
 * Quotes an argument for a shell. The text may come from a client, so no text becomes a command.
 * Most words get a form that works in `sh`, `cmd.exe` and PowerShell alike.
 *
 * @returns on Windows, the placeholder `VALUE` for a text that cannot be quoted for both shells
 */
export function quoteWord(text: string, isWindows: boolean): string {
  if (isWindows && !isSafeOnWindows(text)) return 'VALUE';
  if (/^[\w%+./:-][\w%+./:=@-]*$/.test(text)) return text;
  // Backslashes are special on Windows only before a quote.
  if (isWindows) return `"${text.replace(/(\\*)("|$)/g, '$1$1$2$2')}"`;
  const hasControl = text.search(CONTROL) >= 0;
  if (!hasControl && !SPECIAL_IN_POWERSHELL.test(text) && !/["\\!]/.test(text)) return `"${text}"`;
  if (!hasControl) return `'${text.replaceAll("'", `'\\''`)}'`;
  return `$'${text.replace(/[\\']/g, escaped).replace(CONTROL, escaped)}'`;
}

function isSafeOnWindows(text: string): boolean {
  if (text.search(CONTROL) >= 0 || SPECIAL_IN_POWERSHELL.test(text)) return false;
  // `cmd.exe` expands variables also within quotes, and across words. These two are not defined.
  if (text.includes('%')) return /^(\w+:)?%(RETRY|DLQ)%[\w-]*$/.test(text);
  // PowerShell passes a word to a batch file in quotes only if it has a space, and escapes none.
  return !/[&|<>^]/.test(text) || (text.includes(' ') && !text.includes('"'));
}

function escaped(character: string): string {
  if (character === '\n') return '\\n';
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
}
