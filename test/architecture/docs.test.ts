/* Static checks of the documentation. `test/integration/docs/docs-site.slow.test.ts` builds the site. */
import { expect, test } from '@jest/globals';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDead, linksOf, markdownFiles, readPage } from './pages.js';
import { root } from './sources.js';
import { readRepository } from './tiers.js';

test('no page has a link to a missing file or heading', () => {
  const dead = markdownFiles().flatMap((page) =>
    linksOf(page)
      .filter(isDead)
      .map(({ path, anchor }) => `${page}: ${path}#${anchor}`),
  );
  expect(dead).toEqual([]);
});

test.each([
  ['[a](missing.md)', true],
  ['[a](reference/glossary.md#missing)', true],
  ['![a](images/missing.svg)', true],
  ['[a](reference/glossary.md#topics-and-consumers)', false],
])('the link %s is dead: %s', (markdown, dead) => {
  expect(linksOf('docs/index.md', markdown).map(isDead)).toEqual([dead]);
});

test('the pages that comments, scripts and deployment files name exist', () => {
  const dead = [...readRepository()].flatMap(([file, text]) =>
    [...text.matchAll(/\bdocs\/[\w/.-]+\.md\b/g)]
      .filter(([page]) => !existsSync(join(root, page)))
      .map(([page]) => `${file}: ${page}`),
  );
  expect(dead).toEqual([]);
});

test('a file of the broker that states an invariant has an assertion, or names what checks it', () => {
  const files = readRepository();
  const unchecked = [...files]
    .filter(([path]) => /^packages\/broker\/src\/(api|cluster|archive|maintenance)\//.test(path))
    .filter(([, text]) => /^ \* Invariants?:/m.test(text))
    .filter(([path, text]) => {
      const named = (text.match(/^ \* Invariants?:[^]*?\*\//m)![0].match(/[\w/.-]+\.ts\b/g) ?? [])
        .flatMap((name) => [name, `${dirname(path)}/${name}`])
        .filter((one) => files.has(one));
      const sources = [text, ...named.map((one) => files.get(one)!)];
      return (
        !named.some((one) => one.endsWith('.test.ts')) &&
        !sources.some((one) => one.includes('assert('))
      );
    });
  expect(unchecked.map(([path]) => path)).toEqual([]);
});

test.each(['storage', 'guarantees', 'threat-model'])(
  'docs/concepts/%s.md has at most 1,200 words; rare cases go into the reference',
  (name) => {
    const words = readPage(`docs/concepts/${name}.md`).match(/\S+/g)!;
    expect(words.length).toBeLessThanOrEqual(1_200);
  },
);

test('CONTRIBUTING.md has at most 700 words; details go into docs/internals', () => {
  expect(readPage('CONTRIBUTING.md').match(/\S+/g)!.length).toBeLessThanOrEqual(700);
});

test.each(markdownFiles('docs/zh'))('%s has as many sections as its English original', (page) => {
  const sections = (path: string) => readPage(path).match(/^##+ /gm)?.length;
  expect(sections(page)).toBe(sections(page.replace('/zh/', '/')));
});

// The tutorials are left out: `included-code.test.ts` and the tests of the examples check their code.
test.each([...markdownFiles('docs/zh/develop'), ...markdownFiles('docs/zh/operate')])(
  '%s has the code blocks of its English original',
  (page) => {
    const blocks = (path: string) => readPage(path).match(/^ *```[^]*?^ *```/gm);
    expect(blocks(page)).toEqual(blocks(page.replace('/zh/', '/')));
  },
);
