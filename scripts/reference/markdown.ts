/*
 * The generators of the pages in `docs/reference/`, one file per page, and their Markdown helpers.
 * `test/integration/docs/reference-pages.test.ts` fails when a page differs from its generator's output.
 * `npm run docs:generate` rewrites the pages.
 */

/** The start of a generated page: the title, and a comment that names its source. */
export const pageHead = (title: string, source: string): string =>
  `# ${title}\n\n<!-- Generated from ${source} by \`npm run docs:generate\`. Do not edit. -->`;

export const code = (text: string): string => `\`${text}\``;

/** Escapes plain text for Markdown. Code spans in the text are kept. */
export const prose = (text: string): string =>
  text.replace(/`[^`]*`|[<*[\\]/g, (part) => (part.length > 1 ? part : `\\${part}`));

/** Turns a part of an error message into a sentence. */
export const sentence = (text: string): string =>
  `${prose(text[0]!.toUpperCase() + text.slice(1))}.`;

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n');
}

/** Joins blocks with blank lines. */
export const page = (...blocks: readonly string[]): string => `${blocks.join('\n\n')}\n`;
