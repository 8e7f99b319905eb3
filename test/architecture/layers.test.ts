import { describe, expect, test } from '@jest/globals';
import { dirname } from 'node:path';
import { isTest, packageNames, sources } from './sources.js';

/**
 * The layers of each package, lowest first. A file may import from its own layer and from those
 * before it; type imports count. `.` stands for the files directly in `src/`. A folder belongs to
 * the layer of its parent, unless it is listed itself.
 */
const LAYERS: Readonly<Record<string, readonly string[]>> = {
  base: ['.', 'os', 'config', 'disk', 'net', 'observability', 'shares'],
  rpc: ['generated', '.', 'tls', 'http2', 'remoting', 'client', 'server'],
  protocol: [
    'generated',
    'model',
    'fields',
    'stored',
    'sdk',
    'filter',
    'grpc',
    'remoting',
    'handles',
    'nameserver',
  ],
  auth: ['.'],
  raft: ['core', '.', 'log', 'driver', 'tcp'],
  'broker-store': [
    '.',
    'commitlog',
    'consumequeue',
    'messageindex',
    'archive',
    'schema',
    'kv',
    'state-store',
    'install',
    'backup',
    's3',
  ],
  namesrv: ['.'],
  broker: [
    '.',
    'state',
    'leader',
    'config',
    'cluster',
    'maintenance',
    'archive',
    'api',
    'node',
    'witness',
  ],
  client: ['.', 'consumer', 'producer', 'admin'],
  console: ['.', 'api', 'server'],
  cli: [
    '.',
    'dev',
    'bench',
    'copy',
    'mirror',
    'verify',
    'migrate',
    'restore',
    'kubernetes',
    'apply',
    'init',
    'commands',
  ],
  'start-scripts': ['.'],
  testkit: ['embedded'],
  simulator: ['model', 'sim', 'suites'],
  chaos: [
    'util',
    'history',
    'checkers',
    'clients',
    'machines',
    'targets',
    'faults',
    'runner',
    'report',
    '.',
  ],
};
/** Entry points and test fixtures, which may import from every layer. */
const ENTRIES = /^(index|internal|main)\.ts$|(^|\/)testing\//;

type Edge = readonly [from: string, to: string];

/** The edges that remain after repeatedly removing files without importers or without imports. */
function cycles(edges: readonly Edge[]): string[] {
  const importing = new Set(edges.map(([from]) => from));
  const imported = new Set(edges.map(([, to]) => to));
  const left = edges.filter(([from, to]) => from !== to && imported.has(from) && importing.has(to));
  if (left.length < edges.length) return cycles(left);
  return [...new Set(left.map(([from, to]) => `${from} -> ${to}`))];
}

describe.each([...packageNames, 'chaos'])('inside %s', (name) => {
  const start = name === 'chaos' ? 'chaos/src/' : `packages/${name}/src/`;
  const isLayer = (path: string): boolean => path.startsWith(start) && !ENTRIES.test(inside(path));
  const inside = (path: string): string => path.slice(start.length);
  const files = sources.filter((source) => !isTest(source) && isLayer(source.path));
  const edges = files.flatMap(({ path, imports }) =>
    imports
      .filter(({ target }) => target?.startsWith(start))
      .map(({ target }): Edge => [inside(path), inside(target!)]),
  );

  test('layers import only from lower layers', () => {
    const layers = LAYERS[name]!;
    const layerOf = (path: string): string => {
      const folder = dirname(path);
      return layers.includes(folder) || !folder.includes('/') ? folder : layerOf(folder);
    };
    expect([...new Set(files.map(({ path }) => layerOf(inside(path))))].sort()).toEqual(
      [...layers].sort(),
    );
    const level = (file: string): number =>
      ENTRIES.test(file) ? Infinity : layers.indexOf(layerOf(file));
    expect(edges.filter(([from, to]) => level(to) > level(from))).toEqual([]);
  });

  test('no files and no folders import each other in a cycle', () => {
    expect(cycles(edges)).toEqual([]);
    expect(cycles(edges.map(([from, to]) => [dirname(from), dirname(to)]))).toEqual([]);
  });
});

test('cycles are found', () => {
  const edges: Edge[] = [
    ['a', 'b'],
    ['b', 'c'],
    ['c', 'b'],
    ['c', 'd'],
  ];
  expect(cycles(edges)).toEqual(['b -> c', 'c -> b']);
});
