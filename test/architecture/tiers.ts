/*
 * Works out, by reading sources, which test programs the test tiers run.
 *
 * The roots are the test files that a Jest project matches, and the scripts that Jest loads. A file
 * is reached when a reached file imports it or names it in code. A mention in a comment does not
 * count. `tiers.test.ts` and `first-examples.test.ts` use the result.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, posix } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { TIERS } from '../jobs/jobs.js';

/** File contents by path from the root of the repository. */
export type Files = ReadonlyMap<string, string>;

const FOLDERS = ['test', 'chaos', 'deploy', 'examples', 'packages', 'scripts'];
const GENERATED = ['node_modules', 'dist', 'bundle', 'target', '__pycache__', '.venv'];
const SOURCE = /\.([cm]?[jt]s|java|go|py|rs|sh|c|test\.ya?ml)$/;
const PROGRAM =
  /^(test\/|examples\/|chaos\/porcupine\/|deploy\/.*\.test\.ya?ml$)|\.test\.[cm]?[jt]s$/;
const SCRIPT = /\.[cm]?[jt]s$/;
/** Jest loads the first, and its global setup runs the second. */
const JEST_SCRIPTS = ['jest.config.js', 'scripts/bundle.mjs'];

function pathsBelow(folder: string): string[] {
  return readdirSync(join(CHECKOUT, folder), { withFileTypes: true }).flatMap((entry) => {
    if (GENERATED.includes(entry.name)) return [];
    const path = `${folder}/${entry.name}`;
    return entry.isDirectory() ? pathsBelow(path) : SOURCE.test(path) ? [path] : [];
  });
}

export function readRepository(): Files {
  const paths = ['jest.config.js', ...FOLDERS.flatMap(pathsBelow)];
  return new Map(paths.map((path) => [path, readFileSync(join(CHECKOUT, path), 'utf8')]));
}

/** Supports what `jest.config.js` uses: `*`, `**` and `{a,b}`. */
function globToRegExp(glob: string): RegExp {
  const parts = { '**/': '(.*/)?', '*': '[^/]*', '{': '(', '}': ')', ',': '|', '.': '\\.' };
  const source = glob.replace(/\*\*\/|[*{},.]/g, (part) => parts[part as keyof typeof parts]);
  return new RegExp(`^${source}$`);
}

interface Project {
  readonly testMatch: readonly string[];
  readonly testPathIgnorePatterns?: readonly string[];
}

function isMatchedByJest(path: string): boolean {
  const { projects } = createRequire(__filename)('../../jest.config.js') as { projects: Project[] };
  const full = `<rootDir>/${path}`;
  return projects.some(
    ({ testMatch, testPathIgnorePatterns = [] }) =>
      testMatch.some((glob) => globToRegExp(glob).test(full)) &&
      !testPathIgnorePatterns.some((pattern) => new RegExp(pattern).test(full)),
  );
}

const withoutComments = (text: string): string =>
  text.replace(/^\s*\/\*[^]*?\*\/|^\s*(\/\/|#).*| \/\/ .*/gm, '');
const withoutExtension = (path: string): string => path.replace(/\.\w+$/, '');
const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, found]) => found!);

/** Returns a predicate for the programs that a JavaScript or TypeScript file imports or starts. */
function usedByScript(from: string, code: string): (path: string) => boolean {
  const strings = captures(code, /['`]([\w./<>-]+)['`]/g).map((s) => s.replace('<rootDir>/', ''));
  const files = strings.filter((text) => SOURCE.test(text));
  const imported = files.map((file) => withoutExtension(posix.join(posix.dirname(from), file)));
  // The architecture tests name files in order to read them, not to run them.
  if (from.startsWith('test/architecture/'))
    return (path) => imported.includes(withoutExtension(path));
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
    return imported.includes(stem) || files.some(isNamed);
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

/** The test files and test programs, in any language, that no tier runs. */
export function programsNotRun(files: Files): string[] {
  const programs = [...files.keys()].filter((path) => PROGRAM.test(path));
  const isTest = (path: string): boolean => /\.test\.[cm]?[jt]s$/.test(path);
  const reached = new Set([...JEST_SCRIPTS, ...programs.filter(isTest).filter(isMatchedByJest)]);
  const helpers = programs.filter((path) => !isTest(path));
  // The iteration also visits the paths that the loop adds.
  for (const from of reached) {
    const code = withoutComments(files.get(from) ?? '');
    const uses = (SCRIPT.test(from) ? usedByScript : usedByOther)(from, code);
    for (const path of helpers) if (!reached.has(path) && uses(path)) reached.add(path);
  }
  return programs.filter((path) => !reached.has(path));
}

/** The test files and test programs that a tier runs. */
export function programsRun(files: Files): string[] {
  const notRun = programsNotRun(files);
  return [...files.keys()].filter((path) => PROGRAM.test(path) && !notRun.includes(path));
}

/** The first tier that runs a test file or program, as docs/internals/verification.md names it. */
export function tierOf(path: string): string {
  if (!existsSync(join(CHECKOUT, path))) return 'missing';
  if (path.startsWith('test/manual/')) return 'manual';
  if (/^test\/compat\/|\.slow\.test\.ts$/.test(path)) return 'extended';
  if (!/^test\/(jobs|soak|bench)\//.test(path)) return 'change';
  const tiers = Object.entries(TIERS);
  return tiers.find(([, jobs]) => jobs.some(({ source }) => source === path))?.[0] ?? 'none';
}
