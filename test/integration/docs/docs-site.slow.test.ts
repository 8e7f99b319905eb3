/* Builds the documentation site, which fails on a dead link. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { promisify } from 'node:util';
import { CHECKOUT } from '../../checkout.js';
import { markdownFiles } from '../../architecture/pages.js';

const docs = (...args: string[]) =>
  promisify(execFile)(process.execPath, [join(CHECKOUT, 'scripts/docs.mjs'), ...args]);

test('the site builds, and every page can be reached from the start page', async () => {
  await docs('build');
  const reached = new Set(['/index.html']);
  for (const page of reached) {
    const html = readFileSync(join(CHECKOUT, '.build/docs/site', page), 'utf8');
    expect(html).not.toMatch(/<(script|link|img)[^>]* (src|href)="https?:/);
    for (const [, href] of html.matchAll(/<a [^>]*href="([./][^"#]*)/g))
      reached.add(posix.resolve(posix.dirname(page), href!.replace(/\/$/, '/index.html')));
  }
  const pages = markdownFiles('docs').map((path) => path.replace(/^docs(.*)\.md$/, '$1.html'));
  expect(pages.filter((page) => !reached.has(page))).toEqual([]);
  expect(reached).toContain('/reference/client-api/classes/Producer.html');
});
