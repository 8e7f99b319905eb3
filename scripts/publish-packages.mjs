// node scripts/publish-packages.mjs DIRECTORY [ARGS]: publishes the npm packages in DIRECTORY, with
// these arguments for `npm publish`. It can be repeated after an interruption: it skips each package
// that the registry already has with the same bytes, and publishes none if one has other bytes.
// A package follows its dependencies, so each published package can be installed at any time.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { run } from './run.mjs';

function fail(message) {
  console.error(message);
  process.exit(1);
}

/** The digest that the registry has for this version, or undefined if it does not have the version. */
function publishedIntegrity(spec) {
  const args = ['view', spec, 'dist.integrity', '--json', '--prefer-online'];
  const { status, stdout, stderr } = spawnSync('npm', args, { encoding: 'utf8' });
  const answer = JSON.parse(stdout || 'null');
  if (status === 0) return [answer ?? undefined].flat()[0];
  if (answer?.error?.code !== 'E404') fail(`cannot look up ${spec}:\n${stderr}`);
  return undefined;
}

function readPackage(file) {
  return { ...JSON.parse(execFileSync('tar', ['-xzOf', file, 'package/package.json'])), file };
}

function inDependencyOrder(packages) {
  const seen = new Set();
  const withDependencies = (one) => {
    if (seen.has(one)) return [];
    seen.add(one);
    const needed = { ...one.dependencies, ...one.optionalDependencies, ...one.peerDependencies };
    const before = packages.filter(({ name }) => Object.hasOwn(needed, name));
    return [...before.flatMap(withDependencies), one];
  };
  return packages.flatMap(withDependencies);
}

function isPublished({ name, version, file }) {
  const integrity = publishedIntegrity(`${name}@${version}`);
  if (integrity === undefined) return false;
  if (integrity !== `sha512-${createHash('sha512').update(readFileSync(file)).digest('base64')}`)
    fail(
      `${name}@${version} is already published, and differs from ${file}; nothing was published. ` +
        'Use the files of the first attempt, or release a new version',
    );
  console.log(`${name}@${version} is already published`);
  return true;
}

const [directory, ...args] = process.argv.slice(2);
if (directory === undefined) fail('usage: node scripts/publish-packages.mjs DIRECTORY [ARGS]');
const files = readdirSync(directory)
  .filter((name) => name.endsWith('.tgz'))
  .map((name) => resolve(directory, name));
if (files.length === 0) fail(`${directory} has no npm package; run "npm run pack" first`);
const missing = inDependencyOrder(files.map(readPackage)).filter((one) => !isPublished(one));
for (const { file } of missing) run('npm', ['publish', file, ...args]);
