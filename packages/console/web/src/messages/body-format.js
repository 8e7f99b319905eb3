'use strict';
/* Formats a message body without interpreting it, so that the view shows exactly what is stored. */
Object.defineProperty(exports, '__esModule', { value: true });
exports.isJson = isJson;
exports.indentJson = indentJson;
exports.hexDump = hexDump;
/** A string (possibly cut off), a punctuation mark, or a number or keyword. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Deeper levels are not indented further, which keeps the output proportional to the body. */
const INDENT_LEVELS_MAX = 16;
const BYTES_PER_LINE = 16;
/** @param isComplete false for the beginning of a body, which cannot be validated */
function isJson(text, isComplete) {
  if (!/^\s*[{[]/.test(text)) return false;
  if (!isComplete) return /^\s*(\{\s*"|\[\s*[-\d"{[])/.test(text);
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
/**
 * Indents JSON. Only white space changes: parsing would round large numbers, reorder numeric names
 * and drop repeated ones.
 */
function indentJson(text) {
  const words = text.match(TOKEN) ?? [];
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.max(0, Math.min(depth, INDENT_LEVELS_MAX)))}`;
  const opens = (word) => word === '{' || word === '[';
  const closes = (word) => word === '}' || word === ']';
  return words.map((word, i) => {
    if (opens(word)) {
      depth++;
      return { kind: 'syntax', text: closes(words[i + 1]) ? word : word + line() };
    }
    if (closes(word)) {
      depth--;
      return { kind: 'syntax', text: opens(words[i - 1]) ? word : line() + word };
    }
    if (word === ',') return { kind: 'syntax', text: word + line() };
    if (word === ':') return { kind: 'syntax', text: ': ' };
    if (!word.startsWith('"')) return { kind: 'literal', text: word };
    return { kind: words[i + 1] === ':' ? 'name' : 'string', text: word };
  });
}
/** Lines of an offset, 16 bytes in hexadecimal, and those bytes as ASCII. */
function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += BYTES_PER_LINE) {
    const row = [...bytes.subarray(at, at + BYTES_PER_LINE)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const ascii = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.'));
    lines.push(
      `${at.toString(16).padStart(8, '0')}  ${hex.padEnd(3 * BYTES_PER_LINE)} ${ascii.join('')}`,
    );
  }
  return lines.join('\n');
}
//# sourceMappingURL=body-format.js.map
