import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import Slugger from 'github-slugger';
import { CHECKOUT } from '../checkout.js';

const NOT_OURS = /^(node_modules|dist|bundle|target|typedoc|\.git|\.build|raftmq-chaos)$/;

/** The Markdown files below a folder, as paths from the root of the repository. */
export function markdownFiles(folder = '.'): string[] {
  return readdirSync(join(CHECKOUT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isDirectory()) return NOT_OURS.test(entry.name) ? [] : markdownFiles(path);
    return path.endsWith('.md') ? [path] : [];
  });
}

export const readPage = (path: string): string => readFileSync(join(CHECKOUT, path), 'utf8');

const withoutCodeBlocks = (text: string): string => text.replace(/^ *```[^]*?^ *```/gm, '');

export interface Link {
  readonly text: string;
  /** From the root of the repository. */
  readonly path: string;
  /** Without the `#`; empty if the link has none. */
  readonly anchor: string;
}

/** The links and images of a page that point into the repository. */
export function linksOf(page: string, markdown = readPage(page)): Link[] {
  const links = withoutCodeBlocks(markdown).matchAll(
    /\[((?:[^\][]|\[[^\]]*\])*)\]\((?![a-z]+:)([^)#\s]*)#?([^)\s]*)\)/g,
  );
  return [...links].map(([, text, target, anchor]) => ({
    text: text!,
    path: target === '' ? page : posix.join(posix.dirname(page), target!),
    anchor: decodeURIComponent(anchor!),
  }));
}

/** The anchors of a page, as GitHub and the site derive them from its headings. */
function anchorsOf(page: string): Set<string> {
  const markdown = withoutCodeBlocks(readPage(page));
  const slugger = new Slugger();
  const headings = [...markdown.matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    slugger.slug(heading!.replace(/\]\([^)]*\)/g, '')),
  );
  return new Set([
    ...headings,
    ...[...markdown.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => id!),
  ]);
}

export function isDead({ path, anchor }: Link): boolean {
  if (!existsSync(join(CHECKOUT, path))) return true;
  return anchor !== '' && path.endsWith('.md') && !anchorsOf(path).has(anchor);
}
