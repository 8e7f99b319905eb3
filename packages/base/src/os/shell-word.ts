/* The console's web app uses this file too, so it imports nothing. */

/** A terminal acts on these before the shell sees any quotes, or displays the line misleadingly. */
const CONTROL = /[\p{Cc}\p{Bidi_Control}]/gu;
/** PowerShell interprets these within double quotes, and `cmd.exe` has no way to escape them. */
const SPECIAL_IN_POWERSHELL = /[$`\u201c-\u201e]/;

/**
 * Quotes an argument for a shell. The text may come from a client, so no text becomes a command.
 * Most words get a form that works in `sh`, `cmd.exe` and PowerShell alike.
 *
 * @returns on Windows, the placeholder `VALUE` for a text that its two shells would read differently
 */
export function quoteWord(text: string, isWindows: boolean): string {
  if (/^[\w%+./:-][\w%+./:=@-]*$/.test(text)) return text;
  const hasControl = text.search(CONTROL) >= 0;
  const isLiteral = !hasControl && !SPECIAL_IN_POWERSHELL.test(text);
  if (isWindows) {
    // Backslashes are special only before a quote.
    const inner = text.replace(/(\\*)("|$)/g, '$1$1$2$2');
    return isLiteral ? `"${inner}"` : 'VALUE';
  }
  if (isLiteral && !/["\\!]/.test(text)) return `"${text}"`;
  if (!hasControl) return `'${text.replaceAll("'", `'\\''`)}'`;
  return `$'${text.replace(/[\\']/g, escaped).replace(CONTROL, escaped)}'`;
}

function escaped(character: string): string {
  if (character === '\n') return '\\n';
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
}
