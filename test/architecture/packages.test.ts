import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isForTests, isTest, ofPackage, packageNames, root, sources } from './sources.js';

/** The packages that each package may import, as listed in `docs/internals/code-map.md`. */
const ALLOWED_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  rpc: ['base'],
  protocol: ['base', 'rpc'],
  auth: ['base', 'rpc', 'protocol'],
  raft: ['base'],
  'broker-store': ['base', 'protocol', 'raft'],
  namesrv: ['base', 'rpc', 'protocol', 'auth'],
  broker: ['base', 'rpc', 'protocol', 'auth', 'raft', 'broker-store'],
  client: ['base', 'rpc', 'protocol'],
  console: ['base', 'client'],
  // Backups are commit logs and saved states, also where no broker runs.
  cli: ['base', 'rpc', 'protocol', 'auth', 'client', 'console', 'broker-store'],
  'start-scripts': ['base', 'protocol', 'auth', 'namesrv', 'broker'],
  testkit: ['base', 'broker', 'client'],
  simulator: ['base', 'rpc', 'protocol', 'raft', 'broker-store', 'namesrv', 'broker', 'client'],
};

/** Exports that no file imports, and why they exist. */
const UNUSED_EXPORTS: Readonly<Record<string, readonly string[]>> = {
  // A test calls the first in a process of its own, and the launcher calls the second.
  'packages/base/src/v8-tuning.ts': ['collectKeepingCode', 'postponeMemoryReducer'],
  // The launcher starts the bundles of these.
  'packages/broker/src/main.ts': ['main'],
  'packages/broker/src/witness/main.ts': ['main'],
  'packages/namesrv/src/main.ts': ['main'],
  'packages/start-scripts/src/main.ts': ['main', 'convert'],
  // Compiled declarations of every settings table name it.
  'packages/base/src/index.ts': ['Setting'],
};

const manifestOf = (name: string): string =>
  readFileSync(join(root, 'packages', name, 'package.json'), 'utf8');

describe('dependencies between packages', () => {
  test('every package has a list of allowed imports', () => {
    expect(packageNames).toEqual(Object.keys(ALLOWED_IMPORTS).sort());
  });

  test('every server checks requests with the authorizer', () => {
    const serving = packageNames
      .flatMap(ofPackage)
      .filter((source) => !isForTests(source))
      .filter(({ path }) => readFileSync(join(root, path), 'utf8').includes('new RpcServer('));
    expect(serving.map(({ path }) => path)).toEqual([
      'packages/auth/src/guarded-server.ts',
      // It has no methods, and only says where the others are.
      'packages/rpc/src/server/wrong-port-responder.ts',
    ]);
  });

  test.each(packageNames)('%s imports only what it may', (name) => {
    const wrong = ofPackage(name).flatMap((source) =>
      source.imports
        .filter(({ specifier, target }) => {
          if (target === null) return false;
          const [, other, entryPoint] = /^@raftmq\/([^/]+)(\/.*)?$/.exec(specifier) ?? [];
          if (other === undefined) return !target.startsWith(`packages/${name}/`);
          const allowed =
            ALLOWED_IMPORTS[name]!.includes(other) || (isTest(source) && other === 'simulator');
          const open =
            entryPoint === '/internal' ||
            entryPoint === '/schema' ||
            (entryPoint === '/main' && name === 'start-scripts') ||
            (['/arguments', '/command-line'].includes(entryPoint ?? '') && name !== 'client') ||
            (entryPoint === '/testing' && isForTests(source));
          return !allowed || (entryPoint !== undefined && !open);
        })
        .map(({ specifier }) => `${source.path}: ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });

  test.each(packageNames)(
    'package.json of %s names what its code imports, and no more of ours',
    (name) => {
      const manifest = JSON.parse(manifestOf(name)) as Record<string, object>;
      // What the command is published with is in its bundles.
      const bundled = name === 'cli' ? manifest['devDependencies'] : {};
      const dependencies = {
        ...manifest['dependencies'],
        ...manifest['optionalDependencies'],
        ...manifest['peerDependencies'],
        ...bundled,
      };
      const ours = Object.keys(dependencies).filter((one) => one.startsWith('@raftmq/'));
      expect(
        ours.filter((one) => !ALLOWED_IMPORTS[name]!.includes(one.slice('@raftmq/'.length))),
      ).toEqual([]);
      const imported = ofPackage(name)
        .filter((source) => !isTest(source))
        .flatMap(({ path, imports }) =>
          imports
            .map(({ specifier }) => specifier)
            // Only tests load the `testing` folders, which are not published.
            .filter((specifier) => specifier !== '@jest/globals' || !path.includes('/testing/')),
        )
        .filter((specifier) => !/^(\.|node:)/.test(specifier))
        .map((specifier) => /^(@[^/]+\/)?[^/]+/.exec(specifier)![0]);
      expect(imported.filter((one) => !Object.hasOwn(dependencies, one))).toEqual([]);
    },
  );

  test('testing/ folders are for tests, and are not published', () => {
    const isInside = ({ specifier }: { readonly specifier: string }): boolean =>
      /(^|\/)testing(\/|$)/.test(specifier);
    const importing = sources.filter(
      (source) => source.owner !== '' && !isForTests(source) && source.imports.some(isInside),
    );
    expect(importing.map(({ path }) => path)).toEqual([]);
    const published = packageNames.filter(
      (name) =>
        ofPackage(name).some(({ path }) => path.includes('/testing/')) &&
        !manifestOf(name).includes('"!dist/**/testing"'),
    );
    expect(published).toEqual([]);
  });

  test('only one file imports RocksDB, only one imports grpc-js, and in raft only tcp/ uses sockets', () => {
    const knowing = (specifier: string): string[] =>
      sources
        .filter((source) => source.owner !== '' && !isTest(source))
        .filter(({ imports }) => imports.some((one) => one.specifier.startsWith(specifier)))
        .map(({ path }) => path.slice('packages/'.length));
    expect(knowing('rocksdb-native')).toEqual(['broker-store/src/kv/rocksdb-engine.ts']);
    expect(knowing('@grpc/grpc-js')).toEqual(['client/src/admin/grpc-transport.ts']);
    expect(knowing('@grpc/proto-loader').filter((path) => !path.startsWith('rpc/'))).toEqual([]);
    expect(knowing('node:net').filter((path) => /^raft\/src\/(?!tcp\/)/.test(path))).toEqual([]);
  });

  test('only one file sets V8 flags', () => {
    const setting = sources.filter(
      (source) =>
        source.owner !== '' && !isTest(source) && source.text.includes('setFlagsFromString'),
    );
    expect(setting.map(({ path }) => path)).toEqual(['packages/base/src/v8-tuning.ts']);
  });

  test('only settings tables and entry points read the environment', () => {
    const reading = sources
      .filter((source) => !['', 'simulator'].includes(source.owner) && !isTest(source))
      .filter(({ text }) => /process\.env\b/.test(text))
      .map(({ path }) => path);
    expect(reading.filter((path) => !/\/(main|config)\.ts$/.test(path))).toEqual([]);
  });
});

test('every export is imported', () => {
  const used = new Set<string>();
  const use = (file: string, name: string): void => {
    const key = `${file} ${name}`;
    if (used.has(key)) return;
    used.add(key);
    // Using a re-export also uses the original.
    for (const { target, names, isReExport } of byPath.get(file)?.imports ?? [])
      if (isReExport && target !== null && names?.includes(name)) use(target, name);
  };
  const byPath = new Map(sources.map((source) => [source.path, source]));
  for (const { imports } of sources) {
    for (const { target, names, isReExport } of imports) {
      if (target === null || isReExport) continue;
      for (const name of names ?? byPath.get(target)?.exports ?? []) use(target, name);
    }
  }
  // Applications import these.
  for (const name of ['client', 'testkit']) {
    const library = byPath.get(`packages/${name}/src/index.ts`)!;
    for (const one of library.exports) use(library.path, one);
  }

  const unused = sources
    .filter((source) => source.owner !== '' && !isTest(source))
    .flatMap(({ path, text, exports }) => {
      const isEntryPoint = /\/src\/(index|internal)\.ts$/.test(path);
      // Types may be exported beside what is made of them.
      const isType = (name: string): boolean =>
        !isEntryPoint && new RegExp(`^export (interface|type) ${name}\\b`, 'm').test(text);
      return exports
        .filter((name) => !used.has(`${path} ${name}`) && !isType(name))
        .filter((name) => UNUSED_EXPORTS[path]?.includes(name) !== true)
        .map((name) => `${path}: ${name}`);
    });
  expect(unused).toEqual([]);
});
