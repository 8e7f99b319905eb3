/* Builds the documentation site, which fails on a dead link, and checks the client API pages. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix } from 'node:path';
import { promisify } from 'node:util';
import { CHECKOUT } from '../../checkout.js';
import { markdownFiles } from '../../architecture/pages.js';

const docs = (...args: string[]) =>
  promisify(execFile)(process.execPath, [join(CHECKOUT, 'scripts/docs.mjs'), ...args]);

function contentsOf(folder: string): Record<string, string> {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return Object.fromEntries(
    paths
      .filter((path) => path.endsWith('.md'))
      .map((path) => [path, readFileSync(join(folder, path), 'utf8')]),
  );
}

test('the client API reference is up to date (to update it: npm run docs:generate)', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'raftmq-client-api-'));
  try {
    await docs('client-api', folder);
    expect(contentsOf(join(CHECKOUT, 'docs/reference/client-api'))).toEqual(contentsOf(folder));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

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
});
