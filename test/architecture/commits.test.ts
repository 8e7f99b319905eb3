import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './sources.js';

const SKIPPED =
  /^(\..*|node_modules|dist|bundle|typedoc|test|testing|adr|findings|.*\.test\.tsx?)$/;
/** A word of 7 to 12, or 40, hexadecimal digits, with both a decimal digit and a letter. */
const COMMIT = /(?<![\w#.-])(?=[a-f]*\d)(?=\d*[a-f])([\da-f]{7,12}|[\da-f]{40})(?![\w-])/g;
/** The tested versions of Apache RocketMQ's projects, and the magic number of a command. */
const ALLOWED = new Set(['85da68c9', '3e60073', 'da8271b5', '5155a18', 'e1ab2dd', '524d5107']);

function commitsIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (SKIPPED.test(entry.name)) return [];
    if (entry.isDirectory()) return commitsIn(path);
    if (!/\.(md|tsx?|mjs|proto)$/.test(path)) return [];
    // Code blocks show digests and IDs in the output of commands.
    const text = readFileSync(join(root, path), 'utf8').replace(/^```[^]*?^```/gm, '');
    return (text.match(COMMIT) ?? [])
      .filter((word) => !ALLOWED.has(word))
      .map((commit) => `${path}: ${commit}`);
  });
}

test('no product source file or guide names a commit of this project', () => {
  expect('since `12ab34c`, 1000000 defaced'.match(COMMIT)).toEqual(['12ab34c']);
  expect(commitsIn('')).toEqual([]);
});
