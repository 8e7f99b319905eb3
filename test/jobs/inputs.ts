/*
 * Decides which files a job reads, and whether it covers a change.
 *
 * Invariant: a job reads every file, unless a rule here shows that it does not. So a change to the
 * product, or a file of an unforeseen kind, invalidates every result.
 */
import { createHash } from 'node:crypto';
import { statSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runTool } from '../tools.js';
import { type Job } from './job.js';
import {
  captures,
  JEST_SCRIPTS,
  programFinder,
  SOURCE,
  TEST_FILE,
  withoutComments,
} from './references.js';

/** Findings, workflows and recorded figures. */
const NEVER_READ = /^(findings|\.github)\/|^test\/.*\/results\.json$/;
/** A job reads a page only if its code names it. The README of a package is a part of the product. */
const PAGE = /^docs\/|^[^/]+\.md$/;
/** A job reads such a file, or a test file, only if it uses it: see `references.ts`. */
const TEST_CODE = /^test\/.*\.(ts|sh)$/;
/** The tests of each change run this code too, so it is no job's own. */
const HARNESS = /^test\/(harness|jest|workers)\//;
/** The end of a string that names a page. If that is only the extension, it names all pages. */
const PAGE_NAME = /(?:\.\.\/)*([\w./-]*\.md)['`]/g;

const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');
const isBelow = (path: string, folder: string): boolean =>
  folder === '.' || `${path}/`.startsWith(`${folder}/`);

function gitPaths(checkout: string, command: string, ...args: string[]): string[] {
  return runTool('git', [command, '-z', ...args], { cwd: checkout })
    .split('\0')
    .slice(0, -1);
}

/**
 * The files that differ from the last common commit with `base`, including new and deleted ones.
 *
 * @throws if Git does not know `base`
 */
export function changedSince(checkout: string, base: string): string[] {
  const options = ['--name-only', '--no-renames', '--merge-base', '--end-of-options'];
  return [
    ...gitPaths(checkout, 'diff', ...options, base, '--'),
    ...gitPaths(checkout, 'ls-files', '--others', '--exclude-standard'),
  ];
}

/** The files that one job uses by name. */
interface Named {
  /** Its source, and the programs that this uses. */
  readonly own: ReadonlySet<string>;
  /** These, and what Jest and the build use. */
  readonly programs: ReadonlySet<string>;
  /** The ends of paths. */
  readonly pages: readonly string[];
}

/** The files of a checkout at one moment, committed or not, except those that Git ignores. */
export class Inputs {
  /** The digest of each file's content and executable bit, in the order of the paths. */
  readonly #digests = new Map<string, string>();
  readonly #modifiedAtMs = new Map<string, number>();
  readonly #sources = new Map<string, string>();
  readonly #findPrograms: (roots: readonly string[]) => Set<string>;
  readonly #named = new Map<string, Named>();

  /** @throws unless `checkout` is in a Git repository */
  constructor(checkout: string) {
    const paths = gitPaths(checkout, 'ls-files', '--cached', '--others', '--exclude-standard');
    for (const path of paths.sort()) {
      const stats = statSync(join(checkout, path), { throwIfNoEntry: false });
      if (stats?.isFile() !== true) continue;
      const content = readFileSync(join(checkout, path));
      this.#digests.set(path, `${sha256(content)} ${stats.mode & 0o100}`);
      this.#modifiedAtMs.set(path, stats.mtimeMs);
      if (SOURCE.test(path)) this.#sources.set(path, content.toString());
    }
    this.#findPrograms = programFinder(this.#sources);
  }

  get paths(): string[] {
    return [...this.#digests.keys()];
  }

  /** Whether the result of a job can depend on this file, which need not exist. */
  reads(job: Job, path: string): boolean {
    if (job.readsAll === true) return true;
    if (NEVER_READ.test(path)) return false;
    const { programs, pages } = this.#namedBy(job);
    if (PAGE.test(path)) return pages.some((end) => path.endsWith(end));
    return programs.has(path) || !(TEST_CODE.test(path) || TEST_FILE.test(path));
  }

  /** A job covers what it reads of its folders, of its own code, and of the pages that it names. */
  covers(job: Job, path: string): boolean {
    if (!this.reads(job, path)) return false;
    const { own, pages } = this.#namedBy(job);
    if (PAGE.test(path)) return pages.some((end) => path.endsWith(end));
    if (own.has(path) && !HARNESS.test(path)) return true;
    return job.covers.some((folder) => isBelow(path, folder));
  }

  /** Identifies the files that a job reads. */
  digestOf(job: Job): string {
    return sha256(JSON.stringify([...this.#digests].filter(([path]) => this.reads(job, path))));
  }

  /** A file that a job reads, and that was written since `earlier`, even if it has its old content again. */
  writtenSince(earlier: Inputs, job: Job): string | undefined {
    const isSame = (path: string): boolean =>
      this.#digests.get(path) === earlier.#digests.get(path) &&
      this.#modifiedAtMs.get(path) === earlier.#modifiedAtMs.get(path);
    return [...this.paths, ...earlier.paths].find(
      (path) => !isSame(path) && (this.reads(job, path) || earlier.reads(job, path)),
    );
  }

  #namedBy({ source }: Job): Named {
    if (!this.#named.has(source)) {
      const roots = [...this.#sources.keys()].filter((path) => isBelow(path, source));
      const own = this.#findPrograms(roots);
      const programs = this.#findPrograms([...JEST_SCRIPTS, ...roots]);
      const pages = [...programs].flatMap((path) =>
        captures(withoutComments(path, this.#sources.get(path) ?? ''), PAGE_NAME),
      );
      this.#named.set(source, { own, programs, pages });
    }
    return this.#named.get(source)!;
  }
}
