/* The code blocks of one page of the docs. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CODE_MARKER } from './included-code.js';

export const DOCS = join(__dirname, '..', '..', 'docs');

export interface Example {
  readonly page: string;
  readonly language: string;
  readonly code: string;
  /** The name that the page gives to its file. */
  readonly file: string | undefined;
  /** Path in the checkout of a program that tries it, as it needs more than Node.js. */
  readonly testedBy: string | undefined;
  /** Packages that the page has told to install before. */
  readonly packages: readonly string[];
}

/** The code blocks of a page in `docs/` that can be run, in their order. */
export function examplesOf(page: string): readonly Example[] {
  // A block in a list item is indented. It counts if a comment names its test.
  const text = readFileSync(join(DOCS, page), 'utf8').replace(
    /^( +)<!-- .* -->\n\1```\w+\n[^]*?^\1```/gm,
    (block, indent: string) => block.replace(new RegExp(`^${indent}`, 'gm'), ''),
  );
  const blocks = text.matchAll(/(.*)\n+```(\w*)\n([^]*?)^```/gm);
  const examples: Example[] = [];
  let packages: readonly string[] = [];
  for (const [, before = '', language = '', code = ''] of blocks) {
    const installed = /^npm install (?:--save-dev )?([@\w].*)\n$/.exec(code)?.[1];
    if (installed !== undefined) packages = [...packages, ...installed.split(' ')];
    if (installed !== undefined || ['text', 'json', 'proto'].includes(language)) continue;
    const file = /`([\w.-]+\.[cm]?js)`:$/.exec(before)?.[1];
    const testedBy =
      /^<!-- tested by (\S+) -->$/.exec(before)?.[1] ?? CODE_MARKER.exec(before)?.[1];
    examples.push({ page, language, code, file, testedBy, packages });
  }
  return examples;
}

/** Adds `--yes` to the destructive commands of the guides, which a reader confirms in a terminal. */
export function confirmed(code: string): string {
  const commands = /^raftmq (topic (delete|purge|retention)|consumer reset|dlq discard)\b/gm;
  return code.replace(commands, '$& --yes');
}

/** Why it cannot be run in an empty folder, as far as reading tells; null when it can. */
export function obstacleOf({ language, code, file }: Example): string | null {
  if (!['sh', 'js', 'sql'].includes(language)) return `its language is "${language}"`;
  if (language === 'js' && file === undefined) return 'its file has no name';
  // `IP:` marks a name in a certificate.
  const address = /\b(?<!IP:)(?!127\.0\.0\.1|localhost)((\d+\.){3}\d+|[a-z][\w.-]*:\d{4,5})\b/.exec(
    code,
  );
  if (address !== null) return `it names another machine, ${address[0]}`;
  const path = language === 'sh' ? /[ =](\/\w\S*)/.exec(code) : null;
  return path === null ? null : `it names ${path[1]!}, outside its folder`;
}
