/*
 * RocketMQ's `tools.sh` and `mqadmin`. The two programs of its quickstart are `raftmq` commands, so
 * they need no Java. Everything else runs from the jars in `$ROCKETMQ_HOME/lib`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { errorText } from '@raftmq/base';
import { type CommandContext } from './command.js';
import { equivalentsOfClass, equivalentsOfCommand } from './java-equivalents.js';
import { LAUNCHER } from './launcher.js';

type Environment = Pick<CommandContext, 'variables' | 'output' | 'signal'>;

const MQADMIN = 'org.apache.rocketmq.tools.command.MQAdminStartup';
const BUILT_IN = new Map([
  ['org.apache.rocketmq.example.quickstart.Producer', 'quickstart producer --print'],
  [
    'org.apache.rocketmq.example.quickstart.Consumer',
    'quickstart consumer --print --follow --group please_rename_unique_group_name_4',
  ],
]);

const USAGE = `usage: tools.sh CLASS [ARGUMENT...]

These classes need no Java. Add -h to see their options.
${[...BUILT_IN.keys()].map((name) => `  ${name}`).join('\n')}

For other classes, install Java and set ROCKETMQ_HOME to an unpacked Apache RocketMQ release.`;

/**
 * Runs one of the two scripts.
 *
 * @param raftmq runs a `raftmq` command and returns its exit code
 * @returns the exit code of the program, or 2 if Java, the jars or the class name are missing
 */
export async function runJavaTool(
  script: 'tools.sh' | 'mqadmin',
  args: readonly string[],
  environment: Environment,
  raftmq: (argv: readonly string[]) => Promise<number>,
): Promise<number> {
  const { variables, output } = environment;
  const words = script === 'mqadmin' ? [MQADMIN, ...args] : args;
  const [first = '', ...rest] = words;
  if (['', '-h', '--help'].includes(first)) {
    output.data(USAGE);
    return first === '' ? 2 : 0;
  }
  const command = BUILT_IN.get(first);
  if (command !== undefined) {
    if (/-D(tls|rocketmq)\./.test(variables['JAVA_OPT'] ?? ''))
      output.note(`${script}: this class does not read JAVA_OPT; add -h to see its options`);
    return raftmq([...command.split(' '), ...rest.map((one) => one.replace(/^-n$/, '--namesrv'))]);
  }
  try {
    return await runJava(words, environment);
  } catch (error) {
    output.note(`${script}: ${errorText(error)}`);
    output.note(alternativeTo(words));
    return 2;
  }
}

/** @throws if the jars or Java are missing */
async function runJava(
  words: readonly string[],
  { variables, signal }: Environment,
): Promise<number> {
  const { ROCKETMQ_HOME, JAVA_HOME, JAVA_OPT = '', CLASSPATH } = variables;
  const base = resolve(ROCKETMQ_HOME || join(LAUNCHER, '..', '..'));
  const lib = join(base, 'lib');
  if (!existsSync(lib) || !readdirSync(lib).some((name) => /^rocketmq-.*\.jar$/.test(name)))
    throw new Error(
      `this program needs Java and RocketMQ's jars, which are not in ${lib}; set ROCKETMQ_HOME to an unpacked Apache RocketMQ release`,
    );
  const logging = join(base, 'conf', 'rmq.tools.logback.xml');
  const options = [
    words[0] === MQADMIN && existsSync(logging) ? `-Drmq.logback.configurationFile=${logging}` : '',
    ...JAVA_OPT.split(/\s+/),
    '-cp',
    ['.', join(base, 'conf'), join(lib, '*'), CLASSPATH].filter(Boolean).join(delimiter),
  ].filter(Boolean);
  const java = JAVA_HOME ? join(JAVA_HOME, 'bin', 'java') : 'java';
  const child = spawn(java, [...options, ...words], {
    stdio: 'inherit',
    env: { ...variables, ROCKETMQ_HOME: base },
  });
  signal.addEventListener('abort', () => child.kill(), { once: true });
  await once(child, 'exit').catch((error: NodeJS.ErrnoException) => {
    throw new Error(`cannot run ${java} (${error.code}); install Java, or set JAVA_HOME to it`);
  });
  return child.exitCode ?? 128 + constants.signals[child.signalCode!];
}

function alternativeTo(words: readonly string[]): string {
  const [name = '', command = ''] = words.filter((one) => !one.startsWith('-') && one !== 'help');
  const commands = name === MQADMIN ? equivalentsOfCommand(command) : equivalentsOfClass(name);
  if (commands.length === 0) return 'Run "raftmq --help" for the commands that need no Java.';
  return `Without Java, use ${commands.map((one) => `"raftmq ${one}"`).join(' or ')}. Add -h to see its options.`;
}
