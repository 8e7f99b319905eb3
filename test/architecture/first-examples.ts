import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DOCS, examplesOf, type Example } from './examples.js';

const SECTIONS = ['start', 'develop', 'operate', 'reference', 'concepts', 'internals'];

export const WHAT_A_PAGE_NEEDS = `The first code block of each page in docs/ is run as it is written, in an empty folder where the packed
packages and rocketmq-client-nodejs are installed and \`raftmq dev\` runs (127.0.0.1:8081, 127.0.0.1:9876). Name its language:
  sh          commands that end by themselves with 0; no placeholders, no other machines, nothing outside the folder
  js          a program that ends by itself, behind a line that ends with the name of its file: \`name.mjs\`:
  sql         a filter
  text, json, proto  output, drawings and definitions: the next block counts
An example that needs more gets a line <!-- tested by test/PATH --> in front, which names the program that tries it.
A block behind <!-- code: examples/PATH#REGION --> is tested with its example; see included-code.ts.
Try a page: npm test -- compat first-examples -t PAGE.md`;

/** Of each page that has one. `adr/` and `formats/` have drawings only. */
export function firstExamples(): readonly Example[] {
  const pages = SECTIONS.flatMap((section) =>
    existsSync(join(DOCS, section))
      ? readdirSync(join(DOCS, section)).map((name) => `${section}/${name}`)
      : [],
  ).filter((page) => page.endsWith('.md'));
  return pages.flatMap((page) => examplesOf(page).slice(0, 1));
}
