import { accessSync, cpSync, mkdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { build } from '../harness/build.js';

/** These programs run from `.build/test/conformance/remoting`. */
export const CHECKOUT = join(__dirname, '..', '..', '..', '..');
const RUN_MS_MAX = 400_000;

/** A program that runs. */
export interface Running {
  /** What it has printed so far, errors included. */
  readonly lines: readonly string[];
  readonly ended: Promise<unknown>;
  say(line: string): void;
  kill(): void;
}

/** Starts a program that finds the NameServers in `NAMESRV_ADDR`. */
export function launch(command: string, args: readonly string[], namesrv: string): Running {
  const child = spawn(command, args, {
    env: { ...process.env, NAMESRV_ADDR: namesrv },
    timeout: RUN_MS_MAX,
    killSignal: 'SIGKILL',
  });
  const lines: string[] = [];
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on('line', (line) => lines.push(line));
  return {
    lines,
    ended: once(child, 'close'),
    say: (line) => child.stdin.write(`${line}\n`),
    kill: () => child.kill('SIGKILL'),
  };
}

/** Runs `java` with these words behind its class path. */
export type Java = (namesrv: string, ...words: string[]) => Running;

/** Fetches the jars of a RocketMQ release, and compiles our scenarios with them. */
export function javaWith(
  version: string,
  sources = [`Version${version[0]}.java`],
  folder = 'java-remoting',
): Java {
  const cwd = join(CHECKOUT, '.build', `${folder}-${version}`);
  mkdirSync(cwd, { recursive: true });
  cpSync(join(CHECKOUT, 'test', 'conformance', folder), cwd, { recursive: true });
  const path = `${cwd}:${cwd}/lib/*`;
  const goal = 'org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies';
  const failure =
    build('mvn', ['-q', '-B', goal, `-Drocketmq.version=${version}`, '-DoutputDirectory=lib'], {
      cwd,
    }) ?? build('javac', ['-proc:none', '-cp', path, ...sources], { cwd });
  if (failure !== null) throw new Error(failure);
  return builtJava(version, folder);
}

/** As {@link javaWith} has left it. @param jar its classes go before all others */
export function builtJava(version: string, folder = 'java-remoting', jar?: string): Java {
  const cwd = join(CHECKOUT, '.build', `${folder}-${version}`);
  const path = `${jar === undefined ? '' : `${jar}:`}${cwd}:${cwd}/lib/*`;
  if (jar !== undefined) accessSync(jar);
  const options = [
    '-Xmx512m',
    '-XX:+UseSerialGC',
    '-XX:TieredStopAtLevel=1',
    `-Duser.home=${cwd}`,
    `-Drocketmq.home.dir=${cwd}`,
  ];
  return (namesrv, ...words) => launch('java', [...options, '-cp', path, ...words], namesrv);
}
