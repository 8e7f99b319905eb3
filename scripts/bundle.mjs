// Bundles each program that `raftmq` starts into one file (docs/internals/adr/0007-bundles.md). It reads the
// sources, so it needs no build first. `--test-workers` adds the worker threads of the tests.
import { build } from 'esbuild';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { adaptedFiles } from '../packages/broker-store/native/adapt-rocksdb.js';
import { buildVersion } from './build-version.mjs';
import { bundleWeb } from './bundle-web.mjs';
import { root } from './run.mjs';
import { thirdPartyNotices } from './third-party-notices.mjs';

/** Entry points; `packages/cli/bin/raftmq.js` knows the same list. */
const PROGRAMS = {
  'packages/cli/bundle/broker': 'packages/broker/src/main.ts',
  'packages/cli/bundle/namesrv': 'packages/namesrv/src/main.ts',
  'packages/cli/bundle/witness': 'packages/broker/src/witness/main.ts',
  'packages/cli/bundle/main': 'packages/cli/src/main.ts',
  // What the launcher loads before a broker.
  'packages/cli/bundle/v8-tuning': 'packages/base/src/v8-tuning.ts',
  // What `raftmq console` loads.
  'packages/cli/bundle/console': 'packages/console/src/index.ts',
  // mqnamesrv, mqbroker, mqproxy, mqshutdown and `raftmq config convert`.
  'packages/cli/bundle/start-scripts': 'packages/start-scripts/src/main.ts',
  // What backups in S3 and the S3 tier load.
  'packages/cli/bundle/aws-client': 'packages/broker-store/src/s3/aws-client.ts',
};

/** What only a checkout has: `files` in `packages/cli/package.json` leaves each of them out. */
const TEST_PROGRAMS = {
  'packages/cli/bundle/sim': 'packages/simulator/src/sim/run/main.ts',
  'packages/cli/bundle/chaos': 'chaos/src/main.ts',
  // What `raftmq chaos` finds beside itself.
  'packages/cli/bundle/chaos-client': 'chaos/src/clients/main.ts',
  'packages/cli/bundle/chaos-relay': 'chaos/src/machines/relay.ts',
  'packages/cli/bundle/shim': 'chaos/src/machines/shim.c',
  'packages/cli/bundle/RemotingClient': 'chaos/src/clients/RemotingClient.java',
};

/** The worker threads that a broker finds beside itself. They start often, so they must be small. */
const WORKERS = {
  'packages/cli/bundle/archive-worker': 'packages/broker/src/archive/write/archive-worker.ts',
};

/** Leaves out the modules that are imported only because an `index.ts` exports them. */
const omitUnusedModules = {
  name: 'omit-unused-modules',
  setup: (bundler) =>
    bundler.onResolve({ filter: /^\..*\.js$/ }, ({ path, importer, resolveDir }) =>
      importer.endsWith('.ts')
        ? { path: join(resolveDir, path.replace(/js$/, 'ts')), sideEffects: false }
        : undefined,
    ),
};

/** rocksdb-native for older Linux systems (ADR 0082), in each package that loads RocksDB. */
const ADAPTED_ROCKSDB = ['cli', 'broker-store'].map(
  (name) => `packages/${name}/bundle/adapted-rocksdb`,
);

/** A program finds that copy beside itself. */
const findAdaptedRocksDb = {
  name: 'find-adapted-rocksdb',
  setup: (bundler) =>
    bundler.onResolve({ filter: /\/adapted-rocksdb\/index\.js$/ }, () => ({
      path: './adapted-rocksdb/index.js',
      external: true,
    })),
};

/** Makes the JavaScript of rocksdb-native load the adapted binary. */
const loadAdaptedBinary = {
  name: 'load-adapted-binary',
  setup: (bundler) =>
    bundler.onLoad({ filter: /rocksdb-native[\\/]binding\.js$/ }, () => ({
      contents:
        'module.exports = require(`${__dirname}/prebuilds/linux-${process.arch}/rocksdb-native.node`);',
    })),
};

/** Three folders below the root, like the programs, so that they find `proto/`. */
const TEST_WORKERS = {
  '.build/bundles/test-workers/seed-worker': 'test/sim/seed-worker.ts',
  '.build/bundles/test-workers/model-worker': 'test/model/model-worker.ts',
};

/**
 * Writes the bundles of these entry points, in about a second.
 * @returns the paths of the source files that they contain
 */
export async function bundle(entryPoints, plugins = []) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints,
    plugins: [findAdaptedRocksDb, ...plugins],
    outdir: root,
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'cjs',
    // Our packages are taken from their sources: between modules of one scope a call is a call, and not a look-up
    // among the hundreds of accessors that CommonJS makes of an index.ts.
    conditions: ['source'],
    // The packages find their native libraries beside themselves. The AWS client is a bundle of its own.
    external: ['rocksdb-native', '@node-rs/crc32', 'lz4-napi', './aws-client.js'],
    // As globals these are getters, which cost 25 ns at each use.
    banner: { js: '"use strict";\nconst { Buffer, performance, process } = globalThis;' },
    loader: { '.c': 'copy', '.java': 'copy' },
    define: {
      BUNDLED_VERSION: JSON.stringify(buildVersion()),
      // The warning is about later releases of the AWS client, and would break a log of JSON lines.
      'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"',
    },
    logLevel: 'warning',
    metafile: true,
    write: false,
  });
  for (const { path, text } of outputFiles) {
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, inOneByte(text));
  }
  return Object.keys(metafile.inputs);
}

/**
 * The program without characters beyond ASCII. They can be in comments only: esbuild writes all others as escapes. A
 * single one makes V8 keep the whole source with two bytes a character, in each process as long as it runs.
 */
function inOneByte(text) {
  return text.replace(/[^\x00-\x7f]/g, '?');
}

/** Never writes in place, because a running process may have loaded the file. */
async function replaceFile(path, bytes) {
  if ((await readFile(path).catch(() => null))?.equals(bytes)) return;
  await mkdir(dirname(path), { recursive: true });
  await writeFile(`${path}.${process.pid}`, bytes);
  await rename(`${path}.${process.pid}`, path);
}

async function bundleAdaptedRocksDb() {
  const source = 'node_modules/rocksdb-native/index.js';
  const entryPoints = Object.fromEntries(ADAPTED_ROCKSDB.map((one) => [`${one}/index`, source]));
  const notices = thirdPartyNotices(await bundle(entryPoints, [loadAdaptedBinary]));
  const files = [...adaptedFiles(), ['THIRD-PARTY-NOTICES.txt', Buffer.from(notices)]];
  for (const directory of ADAPTED_ROCKSDB)
    for (const [path, bytes] of files) await replaceFile(join(root, directory, path), bytes);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [, , ...published] = await Promise.all([
    bundleAdaptedRocksDb(),
    bundle(TEST_PROGRAMS),
    bundle(PROGRAMS),
    bundle(WORKERS, [omitUnusedModules]),
    bundleWeb(),
  ]);
  const notices = thirdPartyNotices(published.flat());
  await writeFile(join(root, 'packages', 'cli', 'bundle', 'THIRD-PARTY-NOTICES.txt'), notices);
  if (process.argv[2] === '--test-workers') await bundle(TEST_WORKERS);
}
