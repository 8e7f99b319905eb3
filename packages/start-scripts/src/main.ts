import { homedir } from 'node:os';
import { join } from 'node:path';
import { errorText, isMqError, standardOutput, stopSignal } from '@raftmq/base';
import { helpOf, readCommandLine, type Script } from './command-line.js';
import { invalid, propertiesIn, tlsOptionsIn, type Variables } from './entries.js';
import { logFile } from './log-file.js';
import { obstacleOf, type Hosting, type Server, type Sources } from './server.js';
import {
  acceptShutdown,
  randomName,
  shutDown,
  stopRequests,
  writeRunFile,
  type Kind,
} from './shutdown.js';

const EXIT_USAGE = 2;
const SECRET_VARIABLE = 'RAFTMQ_CLUSTER_SECRET';

const runDirectory = (): string => join(homedir(), '.raftmq', 'run');
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const printNote = (script: string, line: string): void =>
  standardOutput('stderr').write(`${script}: ${line}\n`, 'essential');

/**
 * Runs a start script.
 *
 * @param argv the name of the script, then its arguments
 * @returns the exit code: 0 success, 1 failure, 2 usage error
 */
export async function main([script, ...args]: readonly string[]): Promise<number> {
  let copyLog: Hosting['copyLog'] = () => undefined;
  const note = (line: string): void => {
    printNote(script!, line);
    copyLog(`${script}: ${line}\n`, 'essential');
  };
  // A closed pipe, as after `| head`, is not a failure.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  try {
    if (script === 'mqshutdown') return await mqshutdown(args);
    const line = readCommandLine(script as Script, args);
    if (line.action === 'help') {
      print(helpOf(script as Script));
      return 0;
    }
    const kind: Kind = script === 'mqnamesrv' ? 'namesrv' : line.hasProxy ? 'proxy' : 'broker';
    if (line.action === 'run') copyLog = logFiles(kind, script!);
    const server = await configure(kind, {
      entries: [...tlsOptionsIn(process.env), ...line.entries],
      variables: withSecretFile(process.env),
      userDirectory: homedir(),
      hasProxy: line.hasProxy,
    });
    if (line.action !== 'run') {
      const values = line.action === 'all' ? { ...server.shown, ...server.settings } : server.shown;
      for (const [key, value] of Object.entries(values))
        print(`${key}=${[value].flat().join(';')}`);
      return 0;
    }
    server.check();
    for (const one of [...line.notes, ...server.notes]) note(one);
    const announce = (text: string): void => {
      standardOutput('stdout').write(`${text}\n`, 'essential');
      copyLog(`${text}\n`, 'essential');
    };
    const { onRequest, requested, ...hooks } = stopRequests();
    const signalled = Promise.race([requested, stopSignalUnderNohup()]);
    await acceptShutdown(runDirectory(), kind, onRequest).catch((error: unknown) =>
      note(`mqshutdown will not find this process; stop it with SIGTERM: ${errorText(error)}`),
    );
    return await server.run({ signalled, copyLog, announce, ...hooks });
  } catch (error) {
    if (!isMqError(error)) throw error;
    note(error.message);
    return EXIT_USAGE;
  }
}

/**
 * `raftmq config convert`: the settings that differ from the defaults of `raftmq`, or that the file
 * names. The environment is not read.
 *
 * @throws MqError CONFIG_INVALID
 */
export async function convert(
  kind: 'broker' | 'namesrv',
  path: string,
): Promise<{ settings: object; notes: readonly string[] }> {
  const sources = { entries: propertiesIn(path), variables: {}, userDirectory: homedir() };
  const server = await configure(kind, { ...sources, hasProxy: false });
  const obstacle = obstacleOf(server);
  const notes = [
    ...server.notes,
    ...(server.adminPassword === undefined
      ? []
      : ['the password in initAuthenticationUser is left out: set adminPasswordFile.']),
    ...(obstacle === null ? [] : [`before you start the server: ${obstacle}`]),
  ];
  const settings = Object.entries(server.settings).filter(([name]) => server.given.has(name));
  return { settings: Object.fromEntries(settings), notes };
}

/** A NameServer does not load the broker. */
async function configure(kind: Kind, sources: Sources): Promise<Server> {
  const module = await (kind === 'namesrv' ? import('./namesrv.js') : import('./broker.js'));
  return module.configure(sources);
}

async function mqshutdown([kind, excess]: readonly string[]): Promise<number> {
  const usage = 'usage: mqshutdown broker | namesrv | proxy';
  if (kind === '-h' || kind === '--help') {
    print(
      `${usage}\n\nStop the servers that you started on this machine with mqbroker or mqnamesrv.`,
    );
    return 0;
  }
  if (kind === 'controller' || kind === 'brokerContainer')
    throw invalid(`RaftMQ has no ${kind}; ${usage}`);
  if ((kind !== 'broker' && kind !== 'namesrv' && kind !== 'proxy') || excess !== undefined)
    throw invalid(usage);
  return shutDown(runDirectory(), kind, print);
}

/** Appends to the files that RocketMQ's instructions tell you to watch. */
function logFiles(kind: Kind, script: string): Hosting['copyLog'] {
  const warn = (line: string): void => printNote(script, line);
  const files = (kind === 'proxy' ? ['proxy', 'broker'] : [kind]).map((name) =>
    logFile(join(homedir(), 'logs', 'rocketmqlogs', `${name}.log`), warn),
  );
  return (text, lineKind) => files.forEach((file) => file.write(text, lineKind));
}

/** Lets a container get its cluster secret from a variable, without a mounted file. */
function withSecretFile(variables: Variables): Variables {
  const secret = variables[SECRET_VARIABLE] ?? '';
  if (secret === '') return variables;
  if (variables['RAFTMQ_CLUSTER_SECRET_FILE'] !== undefined)
    throw invalid(`set ${SECRET_VARIABLE} or RAFTMQ_CLUSTER_SECRET_FILE, not both`);
  try {
    const path = writeRunFile(runDirectory(), `${randomName()}.secret`, secret);
    return { ...variables, RAFTMQ_CLUSTER_SECRET_FILE: path };
  } catch (error) {
    throw invalid(`cannot store ${SECRET_VARIABLE}; use clusterSecretFile: ${errorText(error)}`);
  }
}

/** Node.js undoes what `nohup` sets, so SIGHUP is ignored here unless the output is a terminal. */
function stopSignalUnderNohup(): Promise<string> {
  if (process.stdout.isTTY) return stopSignal();
  const on = (signal: string, stop: () => void): unknown =>
    process.on(signal, signal === 'SIGHUP' ? () => undefined : stop);
  return stopSignal({ on: on as NodeJS.Process['on'], exit: (code) => process.exit(code) });
}
