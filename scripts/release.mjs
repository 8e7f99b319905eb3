// npm run release: writes the packages, this platform's archive, the chart, the image, a software bill
// of materials and the checksums to .build/release. It publishes nothing. `--as-built` is as for `npm run pack`.
// It skips the chart and the image if their tools are missing; with `--complete`, that is a failure.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, createReadStream, openSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildVersion, packageVersion } from './build-version.mjs';
import { root, run } from './run.mjs';

const packages = join(root, '.build', 'packages');
const target = join(root, '.build', 'release');
const options = process.argv.slice(2);
const missing = [];
const works = (command, ...args) => spawnSync(command, args, { stdio: 'ignore' }).status === 0;

run(process.execPath, [
  join(root, 'scripts', 'pack.mjs'),
  ...options.filter((one) => one !== '--complete'),
]);
rmSync(target, { recursive: true, force: true });
cpSync(packages, target, { recursive: true });
run(process.execPath, [join(root, 'scripts', 'release-archive.mjs'), target]);

// The bundles contain development dependencies, such as those of the console, so none is omitted.
const sbom = openSync(join(target, `raftmq-${packageVersion}.cdx.json`), 'w');
run('npm', ['sbom', '--sbom-format', 'cyclonedx', '--package-lock-only'], {
  stdio: ['ignore', sbom, 'inherit'],
});

// The chart's default image tag is its app version, so both come from the version of the image.
const versions = ['--version', packageVersion, '--app-version', packageVersion];
if (works('helm', 'version'))
  run('helm', ['package', 'deploy/helm/raftmq', ...versions, '--destination', target]);
else missing.push('the chart, because helm is not installed');

const builder = ['docker', 'podman', 'buildah'].find((command) => works(command, 'info'));
if (builder === undefined)
  missing.push('the image, because none of docker, podman and buildah works here');
else {
  const image = `raftmq:${packageVersion}`;
  const archive = join(target, `raftmq-image-${packageVersion}.tar`);
  run(builder, ['build', '-f', join(root, 'deploy', 'Dockerfile'), '-t', image, packages]);
  if (builder === 'buildah') run(builder, ['push', image, `docker-archive:${archive}:${image}`]);
  else run(builder, ['save', '-o', archive, image]);
}

let checksums = '';
for (const name of readdirSync(target).sort()) {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(join(target, name))) hash.update(chunk);
  checksums += `${hash.digest('hex')}  ${name}\n`;
}
writeFileSync(join(target, 'SHA256SUMS'), checksums);
console.log(`RaftMQ ${buildVersion()} is in ${target}:\n${checksums}`);
for (const what of missing) console.error(`NOT BUILT: ${what}.`);
if (missing.length > 0 && options.includes('--complete')) process.exitCode = 3;
