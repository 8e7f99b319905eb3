/*
 * Builds and starts the programs that use RocketMQ's remoting clients (the 4.x protocol).
 * The suites in test/java, test/compat and test/jobs call this module and check what the programs print.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, mkdirSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { CHECKOUT } from '../../checkout.js';
import { toolEnv } from '../../tools.js';
import { buildJava, QUICK_JVM } from '../harness/maven.js';

const SOURCES = join(CHECKOUT, 'test', 'conformance');
/** A program is killed after this time. Its own timeouts are shorter and give better errors. */
const MAX_RUN_MS = 1_200_000;
/** The Jest timeout for building and running a program. */
export const SUITE_TIMEOUT_MS = 2 * MAX_RUN_MS;

/** A running program. */
export interface Running {
  /** Its standard output and standard error so far. */
  readonly lines: readonly string[];
  /** Resolves with its exit code, which is null after a signal. */
  readonly ended: Promise<number | null>;
  writeLine(line: string): void;
  kill(): void;
}

/** Starts a program that finds the NameServers in `NAMESRV_ADDR`. */
export function launch(
  command: string,
  args: readonly string[],
  namesrv = '',
  cwd = CHECKOUT,
): Running {
  const child = spawn(command, args, {
    cwd,
    env: toolEnv({ NAMESRV_ADDR: namesrv }),
    timeout: MAX_RUN_MS,
    killSignal: 'SIGKILL',
  });
  const lines: string[] = [];
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on('line', (line) => lines.push(line));
  child.stdin.on('error', (error) => lines.push(`cannot write to the program: ${error.message}`));
  return {
    lines,
    ended: once(child, 'close').then(([code]) => code as number | null),
    writeLine: (line) => child.stdin.write(`${line}\n`),
    kill: () => child.kill('SIGKILL'),
  };
}

/** Throws, with the end of a program's output, unless the output has this line. */
export function expectLine(lines: readonly string[], expected: string): void {
  if (lines.includes(expected)) return;
  const failures = lines.filter((line) => line.startsWith('FAILED'));
  const shown = [...failures, '...', ...lines.slice(-60)];
  throw new Error(`the program did not print "${expected}":\n${shown.join('\n')}`);
}

/** Starts `java` with these arguments after the class path. */
export type Java = (namesrv: string, ...args: string[]) => Running;

/** @param directory where the programs write their logs and offsets: absolute, or a name below `.build` */
function javaWith(classPath: string, directory: string): Java {
  const work = resolve(CHECKOUT, '.build', directory);
  mkdirSync(work, { recursive: true });
  const options = [
    ...['-Xmx512m', ...QUICK_JVM, `-Duser.home=${work}`, `-Drocketmq.home.dir=${work}`],
    // The default of 3 s includes the time that a busy JVM needs to load Netty.
    '-Dcom.rocketmq.remoting.client.connect.timeout=30000',
  ];
  return (namesrv, ...args) => launch('java', [...options, '-cp', classPath, ...args], namesrv);
}

export type ClientVersion = '4.9.8' | '5.5.0';

/**
 * Builds the programs in `java-remoting/` with a release of the Java client from Maven Central.
 *
 * @param jar a jar whose classes take precedence over all others
 */
export function remotingJava(version: ClientVersion, jar?: string): Java {
  if (jar !== undefined) accessSync(jar);
  const first = jar === undefined ? '' : jar + delimiter;
  return javaWith(first + remotingClassPath(version), `java-remoting-${version}`);
}

/** The directory with the jars of a release of the Java client, and of its dependencies. */
export function remotingJars(version: ClientVersion): string {
  return dirname(remotingClassPath(version).split(delimiter).at(-1)!);
}

/** The compiled programs of `java-remoting/`, and the jars of a release of the Java client. */
export function remotingClassPath(version: ClientVersion): string {
  return buildJava({
    directory: join(SOURCES, 'java-remoting'),
    mavenArgs: [`-Drocketmq.version=${version}`],
    // The other programs use APIs of release 5.
    ...(version === '4.9.8'
      ? { classes: ['Run', 'Version4', 'Crossed', 'Access', 'Outcomes', 'Live', 'Application'] }
      : {}),
  });
}

/** Builds the programs in `java-sdk/`, which use the Java v5 SDK. */
export function sdkJava(): Java {
  return javaWith(buildJava({ directory: join(SOURCES, 'java-sdk') }), 'java-sdk');
}

/** Builds the program in `java-spring/` with a release of rocketmq-spring. */
export function springJava(version: string): Java {
  const directory = join(SOURCES, 'java-spring');
  const classPath = buildJava({ directory, mavenArgs: [`-Drocketmq.version=${version}`] });
  return javaWith(classPath, 'java-spring');
}

/** RocketMQ's example programs with their dependencies, or the rocketmq-streams job. */
export function examplesJava(profile: 'examples' | 'streams', directory = 'java-examples'): Java {
  const classPath = buildJava({
    directory: join(SOURCES, 'java-examples'),
    mavenArgs: [`-P${profile}`],
    ...(profile === 'examples' ? { classes: [] } : {}),
  });
  return javaWith(classPath, directory);
}
