import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { filesBelow } from '@raftmq/base/testing';

/* The architecture tests' view of the code: every file with its imports and exports. */

export const root = join(__dirname, '..', '..');
export const packageNames = readdirSync(join(root, 'packages')).sort();

interface Import {
  /** As it is written. */
  readonly specifier: string;
  /** The file, below the root; null = it is not of this project. */
  readonly target: string | null;
  /** Null = all that the file exports. */
  readonly names: readonly string[] | null;
  /** Whether the statement is `export … from`. */
  readonly isReExport: boolean;
}

export interface Source {
  /** Below the root, `packages/rpc/src/call.ts`. */
  readonly path: string;
  /** Of its package, `rpc`; '' = of `chaos/`, `scripts/` or `test/`. */
  readonly owner: string;
  readonly text: string;
  readonly imports: readonly Import[];
  /** Those of types included. */
  readonly exports: readonly string[];
}

const STATEMENT = /^(import|export)\b([^'"`;]*?)\bfrom\s+'([^']+)'/gm;
const CALL = /(?:\{([^{}]*)\}\s*=\s*await\s+)?import\(\s*'([^']+)'\s*\)(?:\)\s*\.(\w+))?/g;
const DECLARATION =
  /^export (?:abstract |async )*(?:const|function\*?|class|interface|type) (\w+)/gm;

/** Names in braces: those of the other file, or those that they get here. */
const namesIn = (list: string, side: 0 | -1): string[] =>
  list
    .split(',')
    .map((name) => name.trim().replace(/^type /, ''))
    .filter((name) => name !== '')
    .map((name) => name.split(' as ').at(side)!);

/** Where an import leads: `./x.js`, `@raftmq/NAME`, or an entry point of a package such as `@raftmq/NAME/internal`. */
function targetOf(from: string, specifier: string): string | null {
  if (specifier.startsWith('.'))
    return posix.join(dirname(from), specifier).replace(/\.js$/, '.ts');
  const [, name, entryPoint = ''] = /^@raftmq\/([^/]+)(?:\/(.+))?$/.exec(specifier) ?? [];
  if (name === undefined) return null;
  const manifest = readFileSync(join(root, 'packages', name, 'package.json'), 'utf8');
  const { exports } = JSON.parse(manifest) as { exports: Record<string, { source: string }> };
  const file = exports[entryPoint === '' ? '.' : `./${entryPoint}`]?.source ?? entryPoint;
  return posix.join('packages', name, file);
}

function read(path: string): Source {
  const text = readFileSync(join(root, path), 'utf8');
  const imports: Import[] = [];
  const exports = [...text.matchAll(DECLARATION)].map(([, name]) => name!);
  for (const [, word, clause, specifier] of text.matchAll(STATEMENT)) {
    const list = /\{([^}]*)\}/.exec(clause!)?.[1];
    const isReExport = word === 'export';
    const names = list === undefined ? null : namesIn(list, 0);
    imports.push({ specifier: specifier!, target: targetOf(path, specifier!), names, isReExport });
    if (isReExport) exports.push(...namesIn(list ?? '', -1));
  }
  for (const [, list, specifier, member] of text.matchAll(CALL)) {
    const names =
      list === undefined ? member && [member] : namesIn(list.replaceAll(':', ' as '), 0);
    imports.push({
      specifier: specifier!,
      target: targetOf(path, specifier!),
      names: names || null,
      isReExport: false,
    });
  }
  const owner = /^packages\/([^/]+)/.exec(path)?.[1] ?? '';
  return { path, owner, text, imports, exports };
}

/** All TypeScript of the packages, `chaos/`, `scripts/` and `test/`. */
export const sources: readonly Source[] = [
  ...packageNames.map((name) => posix.join('packages', name, 'src')),
  'chaos/src',
  'scripts',
  'test',
].flatMap((folder) =>
  filesBelow(join(root, folder))
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.d.ts'))
    .map((name) => read(posix.join(folder, name))),
);

export const isTest = ({ path }: Source): boolean => path.endsWith('.test.ts');

/** Fakes and fixtures are not published, so a file that imports them must not be published either. */
export const isForTests = (source: Source): boolean =>
  isTest(source) || source.path.includes('/testing/') || source.owner === 'simulator';

export const ofPackage = (name: string): readonly Source[] =>
  sources.filter(({ owner }) => owner === name);
