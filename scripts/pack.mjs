// npm run pack: writes the tarball of every published package to .build/packages.
//
//   --as-built    packs the existing build output instead of building from scratch
//   --only NAME   packs only this folder of packages/
//   --out DIR     writes to this directory instead
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { build, root, runNpm } from './run.mjs';

const { values: options } = parseArgs({
  options: { 'as-built': { type: 'boolean' }, only: { type: 'string' }, out: { type: 'string' } },
});
const target = resolve(options.out ?? join(root, '.build', 'packages'));
const staging = mkdtempSync(join(tmpdir(), 'raftmq-pack-'));
const names = options.only ? [options.only] : readdirSync(join(root, 'packages'));

/**
 * Copies a package to the staging directory and adds the files that it shares with the others.
 * @returns the directory of the copy, or null for a private package
 */
function stage(name) {
  const source = join(root, 'packages', name);
  const manifest = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'));
  if (manifest.private) return null;
  const directory = join(staging, name);
  const ownFiles = manifest.files.filter((file) => !file.startsWith('!') && file !== 'proto');
  for (const file of [...ownFiles, 'README.md'])
    cpSync(join(source, file), join(directory, file), { recursive: true });
  for (const file of ['LICENSE', 'NOTICE', ...manifest.files.filter((one) => one === 'proto')])
    cpSync(join(root, file), join(directory, file), { recursive: true });
  // The only script is the one that refuses `npm pack` in the source directory.
  const published = { ...manifest, files: [...manifest.files, 'NOTICE'], scripts: undefined };
  // npm accepts a provenance statement only for a package that names the repository of the workflow.
  const { GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: repository } = process.env;
  if (repository !== undefined) {
    const url = `git+${server}/${repository}.git`;
    published.repository = { type: 'git', url, directory: `packages/${name}` };
  }
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify(published, null, 2)}\n`);
  return directory;
}

if (!options['as-built']) {
  // The output of source files that no longer exist must not be published.
  for (const name of names)
    for (const output of ['dist', 'bundle'])
      rmSync(join(root, 'packages', name, output), { recursive: true, force: true });
  build();
}
if (options.out === undefined) rmSync(target, { recursive: true, force: true });
mkdirSync(target, { recursive: true });
const staged = names.map(stage).filter((directory) => directory !== null);
runNpm(['pack', '--silent', '--pack-destination', target, ...staged]);
rmSync(staging, { recursive: true });
