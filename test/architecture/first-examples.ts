import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CODE_MARKER } from './included-code.js';

const DOCS = join(__dirname, '..', '..', 'docs');
const SECTIONS = ['start', 'develop', 'operate', 'reference', 'concepts', 'internals'];

export const WHAT_A_PAGE_NEEDS = `The first code block of each page in docs/ is run as it is written, in an empty folder where the packed
packages and rocketmq-client-nodejs are installed and \`raftmq dev\` runs (127.0.0.1:8081, 127.0.0.1:9876). Name its language:
  sh          commands that end by themselves with 0; no placeholders, no other machines, nothing outside the folder
  js          a program that ends by itself, behind a line that ends with the name of its file: \`name.mjs\`:
  sql         a filter
  text, json, proto  output, drawings and definitions: the next block counts
An example that needs more gets a line <!-- tested by test/PATH --> in front, which names the program that tries it.
A block behind <!-- code: examples/PATH#REGION --> is tested with its example; see included-code.ts.
Try a page: node scripts/test.mjs jobs test/jobs/packages -t PAGE.md`;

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
  const blocks = readFileSync(join(DOCS, page), 'utf8').matchAll(/(.*)\n+```(\w*)\n([^]*?)^```/gm);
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

/** Of each page that has one. `adr/` and `formats/` have drawings only. */
export function firstExamples(): readonly Example[] {
  const pages = SECTIONS.flatMap((section) =>
    existsSync(join(DOCS, section))
      ? readdirSync(join(DOCS, section)).map((name) => `${section}/${name}`)
      : [],
  ).filter((page) => page.endsWith('.md'));
  return pages.flatMap((page) => examplesOf(page).slice(0, 1));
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
