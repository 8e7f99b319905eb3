// npm run release: writes the packages, an archive for each platform, the chart, the image, a
// software bill of materials and the checksums to .build/release. It publishes nothing, and skips the
// chart and the image if their tools are missing.
//
//   --complete   also builds the image for the other architecture, which needs emulation, and fails
//                if anything was skipped
//   --as-built   as for `npm run pack`
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, createReadStream, openSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PLATFORMS } from './archive-formats.mjs';
import { buildVersion, packageVersion } from './build-version.mjs';
import { root, run, runNpm } from './run.mjs';

const packages = join(root, '.build', 'packages');
const target = join(root, '.build', 'release');
/** Node.js's name of each architecture of the image, and Docker's. */
const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' };
const options = process.argv.slice(2);
const missing = [];
const works = (command, ...args) => spawnSync(command, args, { stdio: 'ignore' }).status === 0;

run(process.execPath, [
  join(root, 'scripts', 'pack.mjs'),
  ...options.filter((one) => one !== '--complete'),
]);
rmSync(target, { recursive: true, force: true });
cpSync(packages, target, { recursive: true });
for (const platform of Object.keys(PLATFORMS))
  run(process.execPath, [join(root, 'scripts', 'release-archive.mjs'), target, platform]);

// The bundles contain development dependencies, such as those of the console, so none is omitted.
const sbom = openSync(join(target, `raftmq-${packageVersion}.cdx.json`), 'w');
runNpm(['sbom', '--sbom-format', 'cyclonedx', '--package-lock-only'], {
  stdio: ['ignore', sbom, 'inherit'],
});

// The chart's default image tag is its app version, so both come from the version of the image.
const versions = ['--version', packageVersion, '--app-version', packageVersion];
if (works('helm', 'version'))
  run('helm', ['package', 'deploy/helm/raftmq', ...versions, '--destination', target]);
else missing.push('the chart, because helm is not installed');

// Each build takes the same name, so this machine's architecture is last.
const others = Object.keys(ARCHITECTURES).filter((arch) => arch !== process.arch);
const imageArchitectures = [...(options.includes('--complete') ? others : []), process.arch];
const builder = ['docker', 'podman', 'buildah'].find((command) => works(command, 'info'));
if (builder === undefined)
  missing.push('the image, because none of docker, podman and buildah works here');
else
  for (const arch of imageArchitectures) {
    const image = `raftmq:${packageVersion}`;
    const archive = join(target, `raftmq-image-${packageVersion}-linux-${arch}.tar`);
    const flags = [
      '--platform',
      `linux/${ARCHITECTURES[arch]}`,
      '-f',
      join(root, 'deploy', 'Dockerfile'),
    ];
    run(builder, ['build', ...flags, '-t', image, packages]);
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
