// Collects the license texts of the libraries that a bundle contains.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';

/** rocksdb-native omits this license. Its terms are those of Google's files in protobufjs. */
function levelDbSection() {
  const text = readFileSync(join(root, 'node_modules/protobufjs/google/LICENSE'), 'utf8');
  return [
    'LevelDB, as part of RocksDB in rocksdb-native (BSD-3-Clause)',
    'Copyright (c) 2011 The LevelDB Authors. All rights reserved.',
    /^Redistribution and use[^]*SUCH DAMAGE\./m.exec(text)[0],
  ];
}

/**
 * @param inputs paths of the bundled source files, relative to the checkout
 * @returns one section per library, with its name, version, license and license files
 */
export function thirdPartyNotices(inputs) {
  const directories = inputs.flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  );
  const sections = [...new Set(directories)].sort().map((path) => {
    const read = (file) => readFileSync(join(root, path, file), 'utf8').trim();
    const { name, version, license } = JSON.parse(read('package.json'));
    const texts = readdirSync(join(root, path))
      .filter((file) => /^(licen[sc]e|notice|copying|copyrightnotice)\b/i.test(file))
      .map(read);
    if (license === undefined && texts.length === 0)
      throw new Error(`${name} ${version} states no license, so it cannot be bundled`);
    return [`${name} ${version}${license === undefined ? '' : ` (${license})`}`, ...texts];
  });
  sections.push(levelDbSection());
  return [['The programs in this directory contain the following libraries.'], ...sections]
    .map((section) => `${section.join('\n\n')}\n`)
    .join(`\n${'-'.repeat(80)}\n\n`);
}
