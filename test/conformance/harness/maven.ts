/*
 * Builds the Java test programs: Maven resolves the jars, and javac compiles the sources.
 *
 * Each output directory is named after a hash of its inputs and appears only when it is complete.
 * A changed source file is therefore always compiled, and parallel test workers can share a build.
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  readlinkSync,
} from 'node:fs';
import { delimiter, join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { runTool } from '../../tools.js';

const WORK = join(CHECKOUT, '.build', 'java');
const COPY_JARS = 'org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies';

/** JVM options for short-lived programs: they start faster and use less CPU. */
export const QUICK_JVM = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

/** Runs `work` in one process at a time: neither Maven 3.8 nor pip locks the directory that it installs into. */
export function withInstallLock(work: () => void): void {
  mkdirSync(WORK, { recursive: true });
  const lock = join(WORK, 'lock');
  for (;;) {
    try {
      symlinkSync(String(process.pid), lock);
      break;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    try {
      process.kill(Number(readlinkSync(lock)), 0);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    } catch (error) {
      // ESRCH: the owner of the lock was killed.
      if ((error as NodeJS.ErrnoException).code === 'ESRCH') rmSync(lock, { force: true });
    }
  }
  try {
    work();
  } finally {
    rmSync(lock, { force: true });
  }
}

/** Returns the output directory for these inputs, and calls `fill` if it does not exist yet. */
function cached(inputs: readonly string[], fill: (directory: string) => void): string {
  const hash = createHash('sha256').update(JSON.stringify(inputs)).digest('hex');
  const directory = join(WORK, hash.slice(0, 16));
  if (existsSync(directory)) return directory;
  withInstallLock(() => {
    if (existsSync(directory)) return;
    const partial = `${directory}.partial`;
    rmSync(partial, { recursive: true, force: true });
    mkdirSync(partial);
    fill(partial);
    renameSync(partial, directory);
  });
  return directory;
}

interface JavaProject {
  /** The directory of `pom.xml`. */
  readonly directory: string;
  /** Further Maven arguments, such as `-Drocketmq.version=4.9.8`. */
  readonly mavenArgs?: readonly string[];
  /** The classes to compile. The default is every source file below `directory`. */
  readonly classes?: readonly string[];
}

/**
 * Builds a project unless it is already built from the same files.
 *
 * @returns its class path
 * @throws if the jars cannot be resolved or a source file does not compile
 */
export function buildJava({ directory, mavenArgs = [], classes }: JavaProject): string {
  const read = (file: string): string => readFileSync(join(directory, file), 'utf8');
  const jarDirectory = cached([read('pom.xml'), ...mavenArgs], (out) => {
    const args = ['-q', '-B', COPY_JARS, `-DoutputDirectory=${out}`, ...mavenArgs];
    runTool('mvn', args, { cwd: directory, env: { JDK_JAVA_OPTIONS: QUICK_JVM.join(' ') } });
  });
  const jars = join(jarDirectory, '*');
  const sources =
    classes?.map((name) => `${name}.java`) ??
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.java'))
      .sort();
  if (sources.length === 0) return jars;
  const classDirectory = cached([jars, ...sources, ...sources.map(read)], (out) => {
    const options = [...QUICK_JVM.map((flag) => `-J${flag}`), '-proc:none', '-encoding', 'UTF-8'];
    runTool('javac', [...options, '-cp', jars, '-d', out, ...sources], { cwd: directory });
  });
  return [classDirectory, jars].join(delimiter);
}
