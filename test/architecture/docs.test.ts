/* Static checks of the documentation. `test/integration/docs/docs-site.slow.test.ts` builds the site. */
import { expect, test } from '@jest/globals';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDead, linksOf, markdownFiles, readPage } from './pages.js';
import { root } from './sources.js';
import { readRepository } from './tiers.js';

const GUARANTEES = 'docs/concepts/guarantees.md';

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

test('each guarantee names an existing test for each protocol, or says that it does not apply', () => {
  const rows = readPage(GUARANTEES)
    .split('## Tests')[1]!
    .split('\n')
    .filter((line) => line.startsWith('| '))
    .slice(1);
  const guarantees = [...readPage(GUARANTEES).matchAll(/\*\*(G\d+)\b/g)].map(([, id]) => id);
  expect(rows.map((row) => row.split(' ')[1])).toEqual(guarantees);
  const wrong = rows.flatMap((row) => {
    const [id, ...cells] = row.split(' | ');
    expect(cells).toHaveLength(2);
    return cells.flatMap((cell) => {
      const links = linksOf(GUARANTEES, cell).filter(({ path }) => !path.endsWith('.md'));
      if (links.length === 0) return cell.startsWith('Not ') ? [] : [`${id}: no test`];
      return links
        .filter(({ text, path }) => text === '' || !readPage(path).includes(text))
        .map(({ text, path }) => `${id}: "${text}" is not in ${path}`);
    });
  });
  expect(wrong).toEqual([]);
});

test.each(markdownFiles('docs/zh'))('%s has as many sections as its English original', (page) => {
  const sections = (path: string) => readPage(path).match(/^##+ /gm)?.length;
  expect(sections(page)).toBe(sections(page.replace('/zh/', '/')));
});
