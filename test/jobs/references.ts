/*
 * Works out, by reading sources, which test programs a test or a job uses. This file is pure.
 *
 * A file uses another if it imports it, or names it in code. A mention in a comment does not count.
 */
import { posix } from 'node:path';

/** File contents by path from the root of the repository. */
export type Files = ReadonlyMap<string, string>;

export const SOURCE = /\.([cm]?[jt]s|java|go|py|rs|sh|c|test\.ya?ml)$/;
/** Among the sources, the tests and the programs that serve only tests. */
export const PROGRAM =
  /^(test\/|examples\/|chaos\/porcupine\/|deploy\/.*\.test\.ya?ml$)|\.test\.[cm]?[jt]s$/;
export const TEST_FILE = /\.test\.[cm]?[jt]s$/;
const SCRIPT = /\.[cm]?[jt]s$/;
/** These files name programs in order to describe them, and not to run them. */
const ONLY_DESCRIBES = /^test\/(architecture\/|jobs\/tiers\.ts$|integration\/jobs\/coverage\.)/;
/** Jest loads the first, and its global setup runs the second. */
export const JEST_SCRIPTS = ['jest.config.js', 'scripts/bundle.mjs'];

/** In a script, a line that starts with `#` declares a private member. */
export function withoutComments(path: string, text: string): string {
  const code = text.replace(/^\s*\/\*[^]*?\*\/|^\s*\/\/.*| \/\/ .*/gm, '');
  return SCRIPT.test(path) ? code : code.replace(/^\s*#.*/gm, '');
}

const withoutExtension = (path: string): string => path.replace(/\.\w+$/, '');
export const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, found]) => found!);

/** Returns a predicate for the programs that a JavaScript or TypeScript file imports or starts. */
function usedByScript(from: string, code: string, all: Files): (path: string) => boolean {
  const strings = captures(code, /['`]([\w./<>-]+)['`]/g).map((s) => s.replace('<rootDir>/', ''));
  const files = strings.filter((text) => SOURCE.test(text));
  const imported = files.map((file) => withoutExtension(posix.join(posix.dirname(from), file)));
  if (ONLY_DESCRIBES.test(from)) return (path) => imported.includes(withoutExtension(path));
  // The name of a neighbor means only that file. Any other name can be the end of a path.
  const ends = files.filter((file) => !all.has(posix.join(posix.dirname(from), file)));
  // The harness derives the names of an SDK's programs from the scenario ids.
  const scenarios = captures(code, /(?:\bid: |\.program\()'(\w+)'/g);
  return (path) => {
    const stem = withoutExtension(path);
    const name = posix.basename(stem);
    // An example is built and run as a whole: by its directory, or as a single script.
    if (path.startsWith('examples/')) return strings.includes(path.split('/', 2).join('/'));
    if (/\.(go|rs)$/.test(path)) {
      const folder = posix.dirname(path).replace(/\/src$/, '');
      const isBuilt = strings.includes(folder) || strings.includes(posix.basename(folder));
      return isBuilt && (path.endsWith('.go') || name === 'main');
    }
    if (/\/(node|java)-sdk\//.test(path) && scenarios.includes(name.toLowerCase())) return true;
    if (path.endsWith('.java')) return strings.includes(name);
    const isNamed = (file: string): boolean => `/${stem}`.endsWith(`/${withoutExtension(file)}`);
    return imported.includes(stem) || ends.some(isNamed);
  };
}

/** Returns a predicate for the files in the same folder that a Java, Python, Rust or shell file uses. */
function usedByOther(from: string, code: string): (path: string) => boolean {
  const names = from.endsWith('.java')
    ? captures(code, /\b([A-Z]\w+)/g)
    : captures(
        code,
        from.endsWith('.sh') ? /\/([\w-]+)\.\w+/g : /^(?:import|from|(?:pub )?mod) (\w+)/gm,
      );
  const stems = new Set(names.map((name) => posix.join(posix.dirname(from), name)));
  return (path) => stems.has(withoutExtension(path));
}

/** Returns a function that gives its roots, and all programs that they use directly or indirectly. */
export function programFinder(files: Files): (roots: readonly string[]) => Set<string> {
  const helpers = [...files.keys()].filter((path) => PROGRAM.test(path) && !TEST_FILE.test(path));
  const known = new Map<string, string[]>();
  function usedBy(from: string): string[] {
    if (!known.has(from)) {
      const code = withoutComments(from, files.get(from) ?? '');
      known.set(
        from,
        helpers.filter((SCRIPT.test(from) ? usedByScript : usedByOther)(from, code, files)),
      );
    }
    return known.get(from)!;
  }
  return (roots) => {
    const reached = new Set(roots);
    // The iteration also visits the paths that the loop adds.
    for (const from of reached) for (const path of usedBy(from)) reached.add(path);
    return reached;
  };
}
