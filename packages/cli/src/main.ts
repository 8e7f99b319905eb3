import {
  errorText,
  isMqError,
  type MqError,
  nearest,
  stopSignal,
  unknownVariables,
} from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import {
  type Command,
  commandHelp,
  parseCommandLine,
  type ParsedOptions,
  UsageError,
} from './command.js';
import { type Output, processOutput } from './output.js';
import { withTimeout } from './retries.js';
import { version } from './version.js';

/** What `main` takes from the process; tests give their own. */
export interface MainEnvironment {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly output: Output;
  readonly signal: AbortSignal;
}

type Loader = () => Promise<Command>;

/**
 * All commands of this package, loaded when they are called: `raftmq --help` must not pay for gRPC.
 * The words are those that people type; the first word alone names a family.
 */
const COMMANDS: Readonly<Record<string, { readonly summary: string; readonly load: Loader }>> = {
  dev: {
    summary: 'run a whole cluster on this machine',
    load: async () => (await import('./commands/dev.js')).devCommand,
  },
  quickstart: {
    summary: 'send and receive 1000 messages, and say how it went',
    load: async () => (await import('./commands/quickstart.js')).quickstartCommand,
  },
  'quickstart producer': {
    summary: 'send messages to a topic',
    load: async () => (await import('./commands/quickstart.js')).quickstartProducerCommand,
  },
  'quickstart consumer': {
    summary: 'receive and acknowledge messages of a topic',
    load: async () => (await import('./commands/quickstart.js')).quickstartConsumerCommand,
  },
  doctor: {
    summary: 'say whether all is well, else what is wrong and what to do',
    load: async () => (await import('./commands/doctor.js')).doctorCommand,
  },
  'topic create': {
    summary: 'create a topic, or change one',
    load: async () => (await import('./commands/topic.js')).topicCreateCommand,
  },
  'topic delete': {
    summary: 'delete a topic and its messages',
    load: async () => (await import('./commands/topic.js')).topicDeleteCommand,
  },
  'topic list': {
    summary: 'list the topics',
    load: async () => (await import('./commands/topic.js')).topicListCommand,
  },
  'topic describe': {
    summary: 'show the queues of a topic and their offsets',
    load: async () => (await import('./commands/topic.js')).topicDescribeCommand,
  },
  'topic retention': {
    summary: 'show the size of a topic, or limit it by age and size',
    load: async () => (await import('./commands/topic-storage.js')).topicRetentionCommand,
  },
  'topic purge': {
    summary: 'drop the messages of a topic',
    load: async () => (await import('./commands/topic-storage.js')).topicPurgeCommand,
  },
  'group create': {
    summary: 'create a consumer group, or change one',
    load: async () => (await import('./commands/group.js')).groupCreateCommand,
  },
  'group update': {
    summary: 'change a consumer group: retries, start, pause',
    load: async () => (await import('./commands/group.js')).groupUpdateCommand,
  },
  'group delete': {
    summary: 'delete a consumer group and its progress',
    load: async () => (await import('./commands/group.js')).groupDeleteCommand,
  },
  'group list': {
    summary: 'list the consumer groups',
    load: async () => (await import('./commands/group.js')).groupListCommand,
  },
  'group describe': {
    summary: 'show the progress and the lag of a consumer group',
    load: async () => (await import('./commands/group.js')).groupDescribeCommand,
  },
  'consumer progress': {
    summary: 'show the lag of a consumer group per queue',
    load: async () => (await import('./commands/consumer.js')).consumerProgressCommand,
  },
  'consumer reset': {
    summary: 'put a consumer group somewhere else in a topic',
    load: async () => (await import('./commands/consumer.js')).consumerResetCommand,
  },
  'consumer stack': {
    summary: 'show what a member of a consumer group is doing',
    load: async () => (await import('./commands/consumer.js')).consumerStackCommand,
  },
  'client list': {
    summary: 'list connected clients, their filters and what they hold',
    load: async () => (await import('./commands/client.js')).clientListCommand,
  },
  'dlq list': {
    summary: 'list the dead letters of a consumer group',
    load: async () => (await import('./commands/dlq.js')).dlqListCommand,
  },
  'dlq resend': {
    summary: 'send dead letters again',
    load: async () => (await import('./commands/dlq.js')).dlqResendCommand,
  },
  'transaction get': {
    summary: 'show what became of a transaction',
    load: async () => (await import('./commands/transaction.js')).transactionGetCommand,
  },
  'transaction list': {
    summary: 'list transactions without a decision',
    load: async () => (await import('./commands/transaction.js')).transactionListCommand,
  },
  'transaction resume': {
    summary: 'ask again about parked transactions',
    load: async () => (await import('./commands/transaction.js')).transactionResumeCommand,
  },
  'transaction commit': {
    summary: 'commit a transaction in the place of its producer',
    load: async () => (await import('./commands/transaction.js')).transactionCommitCommand,
  },
  'transaction rollback': {
    summary: 'roll a transaction back in the place of its producer',
    load: async () => (await import('./commands/transaction.js')).transactionRollbackCommand,
  },
  'message send': {
    summary: 'send one message, for trying',
    load: async () => (await import('./commands/message.js')).messageSendCommand,
  },
  'message get': {
    summary: 'show a message by its id',
    load: async () => (await import('./commands/message.js')).messageGetCommand,
  },
  'message query': {
    summary: 'find messages of a topic by key',
    load: async () => (await import('./commands/message.js')).messageQueryCommand,
  },
  'message list': {
    summary: 'show messages of a topic without consuming them',
    load: async () => (await import('./commands/message.js')).messageListCommand,
  },
  'message tail': {
    summary: 'show messages of a topic as they come',
    load: async () => (await import('./commands/message-tail.js')).messageTailCommand,
  },
  'message trace': {
    summary: 'show what happened to a message',
    load: async () => (await import('./commands/message.js')).messageTraceCommand,
  },
  'message verify': {
    summary: 'have a consumer try a stored message',
    load: async () => (await import('./commands/message.js')).messageVerifyCommand,
  },
  'config list': {
    summary: 'show the settings of running brokers',
    load: async () => (await import('./commands/config.js')).configListCommand,
  },
  'config set': {
    summary: 'change a setting of all brokers while they run',
    load: async () => (await import('./commands/config.js')).configSetCommand,
  },
  'config unset': {
    summary: 'take such a change back',
    load: async () => (await import('./commands/config.js')).configUnsetCommand,
  },
  'cluster list': {
    summary: 'list broker groups, replicas and leaders',
    load: async () => (await import('./commands/cluster.js')).clusterListCommand,
  },
  'cluster join': {
    summary: 'give a new broker group its share of the ordered topics',
    load: async () => (await import('./commands/cluster-moves.js')).clusterJoinCommand,
  },
  'cluster retire': {
    summary: 'take a broker group out of the cluster, once it is consumed empty',
    load: async () => (await import('./commands/cluster-moves.js')).clusterDecommissionCommand,
  },
  'cluster forget': {
    summary: 'no longer expect a broker group that is gone for good',
    load: async () => (await import('./commands/cluster.js')).clusterForgetCommand,
  },
  'raft status': {
    summary: 'show term, leader and log position of every replica',
    load: async () => (await import('./commands/raft.js')).raftStatusCommand,
  },
  'raft transfer': {
    summary: 'hand the leadership of a group to another replica',
    load: async () => (await import('./commands/raft.js')).raftTransferCommand,
  },
  'raft add': {
    summary: 'add replicas to a broker group while it works',
    load: async () => (await import('./commands/replicas.js')).raftAddCommand,
  },
  'raft remove': {
    summary: 'take replicas out of a broker group',
    load: async () => (await import('./commands/replicas.js')).raftRemoveCommand,
  },
  'raft replace': {
    summary: 'put another machine in the place of a lost one',
    load: async () => (await import('./commands/replicas.js')).raftReplaceCommand,
  },
  mirror: {
    summary: 'keep a standby cluster supplied with messages and offsets',
    load: async () => (await import('./commands/mirror.js')).mirrorCommand,
  },
  migrate: {
    summary: 'copy a running Apache RocketMQ, and say when it is safe to switch',
    load: async () => (await import('./commands/migrate.js')).migrateCommand,
  },
  backup: {
    summary: 'copy a running cluster into a folder',
    load: async () => (await import('./commands/backup.js')).backupCommand,
  },
  'backup list': {
    summary: 'show what backups are in a folder',
    load: async () => (await import('./commands/backup.js')).backupListCommand,
  },
  'backup verify': {
    summary: 'compare a backup with its checksums',
    load: async () => (await import('./commands/backup.js')).backupVerifyCommand,
  },
  restore: {
    summary: 'begin a broker group with a backup',
    load: async () => (await import('./commands/restore.js')).restoreCommand,
  },
  'restore topic': {
    summary: 'bring one topic of a backup into a running cluster',
    load: async () => (await import('./commands/restore-topic.js')).restoreTopicCommand,
  },
  'bench produce': {
    summary: 'send load, with latency percentiles',
    load: async () => (await import('./commands/bench.js')).benchProduceCommand,
  },
  'bench consume': {
    summary: 'receive and acknowledge as fast as possible',
    load: async () => (await import('./commands/bench.js')).benchConsumeCommand,
  },
  'bench pull': {
    summary: 'read by offset as fast as possible',
    load: async () => (await import('./commands/bench.js')).benchPullCommand,
  },
  'bench pipe': {
    summary: 'send and receive, with latency from send to receive',
    load: async () => (await import('./commands/bench.js')).benchPipeCommand,
  },
};

/** Commands that the launcher answers before this package is loaded. */
const LAUNCHED: Readonly<Record<string, string>> = {
  namesrv: 'run one NameServer in the foreground',
  broker: 'run one broker in the foreground',
  sim: 'run the deterministic simulator',
  chaos: 'break a cluster of real processes, and judge what its clients were told',
};

/**
 * The `raftmq` command.
 * @param argv the words behind `raftmq`
 * @returns the exit code: 0 done, 1 failed, 2 wrong usage, 70 an assertion failed
 */
export async function main(
  argv: readonly string[],
  environment: MainEnvironment = processEnvironment(),
): Promise<number> {
  const { output } = environment;
  try {
    if (argv[0] === '--version' || argv[0] === 'version') {
      output.data(`raftmq ${version()}`);
      return 0;
    }
    const found = findCommand(argv);
    if (found === null) {
      output.data(overviewHelp(argv[0] === undefined || argv[0].startsWith('-') ? '' : argv[0]));
      return argv.length === 0 ? 2 : 0;
    }
    const command = await found.load();
    const parsed = parseCommandLine(command, found.words, environment.variables);
    if (parsed.help) {
      output.data(commandHelp(command));
      return 0;
    }
    for (const { variable, nearest: near } of unknownVariables(environment.variables))
      output.note(`${variable} is set, but nothing reads it; did you mean ${near}?`);
    const work = command.run({
      positionals: parsed.positionals,
      options: parsed.options,
      output,
      variables: environment.variables,
      signal: environment.signal,
    });
    const ended = command.endsBySignal
      ? work
      : Promise.race([work, interrupted(environment.signal)]);
    const explained = 'endpoints' in command.options && !command.measures;
    return await (explained ? withRetries(ended, parsed.options, output) : ended);
  } catch (error) {
    return report(error, output);
  }
}

/** Tells why a cluster lets `ended` wait. */
function withRetries(
  ended: Promise<number>,
  options: ParsedOptions,
  output: Output,
): Promise<number> {
  const status = async (): ReturnType<AdminClient['raftStatus']> => {
    const { withAdmin } = await import('./connection.js');
    return withAdmin(options, (admin) => admin.raftStatus());
  };
  return withTimeout(ended, { output, status });
}

/** Fails when somebody does not want to wait any longer. */
function interrupted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = (): void => reject(new Error('interrupted; what it asked for may still be done'));
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop, { once: true });
  });
}

function processEnvironment(): MainEnvironment {
  const controller = new AbortController();
  void stopSignal().then(() => controller.abort());
  return { variables: process.env, output: processOutput(), signal: controller.signal };
}

/** The command that `argv` names and the words behind it; null when help is asked for. */
function findCommand(argv: readonly string[]): { load: Loader; words: readonly string[] } | null {
  const [first = '', second = ''] = argv;
  if (first === '' || first === '--help' || first === '-h' || first === 'help') return null;
  const two = `${first} ${second}`;
  if (Object.hasOwn(COMMANDS, two)) return { load: COMMANDS[two]!.load, words: argv.slice(2) };
  if (Object.hasOwn(COMMANDS, first) && (second === '' || second.startsWith('-'))) {
    return { load: COMMANDS[first]!.load, words: argv.slice(1) };
  }
  const family = Object.keys(COMMANDS).filter((name) => name.startsWith(`${first} `));
  if (family.length > 0 && (second === '' || second === '--help' || second === '-h')) {
    if (second === '')
      throw new UsageError(`raftmq ${first} needs one of: ${family.map(tail).join(', ')}`);
    return null;
  }
  if (family.length > 0) {
    const near = nearest(second, family.map(tail));
    throw new UsageError(`unknown command "${two}"; did you mean "raftmq ${first} ${near}"?`);
  }
  if (Object.hasOwn(COMMANDS, first)) return { load: COMMANDS[first]!.load, words: argv.slice(1) };
  const words = [...Object.keys(COMMANDS).map(head), ...Object.keys(LAUNCHED)];
  throw new UsageError(
    `unknown command "${first}"; did you mean "raftmq ${nearest(first, words)}"?`,
  );
}

const head = (name: string): string => name.split(' ')[0]!;
const tail = (name: string): string => name.split(' ')[1]!;

function overviewHelp(family: string): string {
  const all = [
    ...Object.entries(COMMANDS).map(([name, command]) => [name, command.summary] as const),
    ...Object.entries(LAUNCHED),
  ];
  const rows = all.filter(([name]) => family === '' || family === 'help' || head(name) === family);
  const width = Math.max(...rows.map(([name]) => name.length));
  return [
    'raftmq COMMAND [flags]',
    '',
    ...rows.map(([name, summary]) => `  ${name.padEnd(width)}  ${summary}`),
    '',
    '`raftmq COMMAND --help` explains the flags of a command; `raftmq --version` says which one this is.',
    'Exit codes: 0 done, 1 failed, 2 wrong usage.',
  ].join('\n');
}

function report(error: unknown, output: Output): number {
  if (error instanceof UsageError) {
    output.note(`raftmq: ${error.message}`);
    output.note('`raftmq --help` lists the commands; --help behind a command explains its flags');
    return 2;
  }
  if (isMqError(error)) {
    output.note(`raftmq: ${error.code}: ${error.message}`);
    const hint = hintAt(error);
    if (hint !== null) output.note(hint);
    return error.code === 'CONFIG_INVALID' ? 2 : 1;
  }
  const assertion = (error as { name?: unknown } | null)?.name === 'AssertionFailure';
  const stack = (error as { stack?: unknown } | null)?.stack;
  output.note(`raftmq: ${assertion && typeof stack === 'string' ? stack : errorText(error)}`);
  return assertion ? 70 : 1;
}

/** What people who just began are likely to have missed. */
function hintAt({ code, message }: MqError): string | null {
  if (code === 'HA_NOT_AVAILABLE' && message.includes('cannot connect to')) {
    return '`raftmq dev` starts a cluster on this machine; --namesrv or --endpoints say where another one is';
  }
  if (code === 'NOT_IMPLEMENTED') {
    return '--endpoints takes the gRPC addresses of brokers, --namesrv those of NameServers';
  }
  return null;
}
