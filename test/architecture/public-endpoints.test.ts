/*
 * The security guide lists every HTTP path that needs no credentials. running-cluster.slow.test.ts
 * compares it with the RPCs and request codes that a secured cluster serves.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { root, sources } from './sources.js';

const products = sources.filter(
  ({ path }) => /^packages\/[\w-]+\/src\//.test(path) && !/\.test\.ts$|\/testing\//.test(path),
);
const filesWith = (pattern: RegExp): string[] =>
  products.flatMap(({ path, text }) => (pattern.test(text) ? path : [])).sort();

/** The files that define the paths of HTTP servers, apart from the console's API. */
const HTTP_FILES = [
  'packages/base/src/observability/observability-server.ts',
  'packages/broker/src/node/quorum-endpoints.ts',
  'packages/broker/src/witness/quorum-endpoints.ts',
  'packages/console/src/server/server.ts',
];
const PATH = /(?<=['`}])\/[a-z][\w/-]*(?=['`])/g;

function publicPaths(): string[] {
  const paths = products.flatMap(({ path, text }) => {
    if (!HTTP_FILES.includes(path))
      return Array.from(
        text.matchAll(/'\w+ (\/\S*)': route\(\{(?:(?!route\()[^])*?withoutLogin: true/g),
        ([, route]) => `/api/v1${route}`,
      );
    const constants = (text.match(/\b\w+_PATH\b/g) ?? []).flatMap((name) =>
      products.flatMap((one) => new RegExp(`const ${name} = '(.*)'`).exec(one.text)?.[1] ?? []),
    );
    return [...(text.match(PATH) ?? []), ...constants];
  });
  // The prefixes of the console's API.
  return [...new Set(paths)].filter((path) => !['/api/', '/api/v1'].includes(path)).sort();
}

test('only the known files define HTTP paths', () => {
  const server =
    /(?<!function )\bcreateHttpServer\(|\bfastify\(|ReadonlyMap<string, \(\) => Promise<\{ status/;
  expect(filesWith(server)).toEqual(HTTP_FILES);
  const withEndpoints =
    /new ObservabilityServer\(\{(?:(?!\}\);)[^])*\bendpoints\b(?!: quorumEndpoints\()/;
  expect(filesWith(withEndpoints)).toEqual([]);
});

test.each(['docs/operate/security.md', 'docs/zh/operate/security.md'])(
  '%s lists exactly the HTTP paths that need no credentials',
  (guide) => {
    const lines = readFileSync(join(root, guide), 'utf8').split('\n');
    const listed = lines.flatMap(
      (line) => (line.startsWith('|') && line.match(/(?<=`)\/[\w/]+(?=`)/g)) || [],
    );
    expect([...new Set(listed)].sort()).toEqual(publicPaths());
  },
);
