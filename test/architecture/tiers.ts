/*
 * Works out, by reading sources, which test programs the test tiers run.
 *
 * The roots are the test files that a Jest project matches, and the scripts that Jest loads.
 * `tiers.test.ts` and `first-examples.test.ts` use the result.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { TIERS } from '../jobs/jobs.js';
import {
  JEST_SCRIPTS,
  PROGRAM,
  programFinder,
  SOURCE,
  TEST_FILE,
  type Files,
} from '../jobs/references.js';

const FOLDERS = ['test', 'chaos', 'deploy', 'examples', 'packages', 'scripts'];
const GENERATED = ['node_modules', 'dist', 'bundle', 'target', '__pycache__', '.venv'];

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

/** The test files and test programs, in any language, that no tier runs. */
export function programsNotRun(files: Files): string[] {
  const programs = [...files.keys()].filter((path) => PROGRAM.test(path));
  const tests = programs.filter((path) => TEST_FILE.test(path) && isMatchedByJest(path));
  const reached = programFinder(files)([...JEST_SCRIPTS, ...tests]);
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
