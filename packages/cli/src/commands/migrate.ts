/* The steps of a migration without downtime. `migrate/live/` has their logic. */
import { hostname, userInfo } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { formatDuration, systemClock, tryParseHostPort } from '@raftmq/base';
import { AdminClient } from '@raftmq/client';
import { MIGRATION_ORDERS } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  type ParsedOptions,
  printChange,
  printJson,
  UsageError,
} from '../command.js';
import { confirm } from '../confirm.js';
import {
  addressesOf,
  CLIENT_OPTIONS,
  OLD_CLUSTER_OPTIONS,
  oldSecurityOf,
  securityOf,
} from '../connection.js';
import { RISKS } from '../migrate/live/clusters.js';
import { type MoveRequest } from '../migrate/live/commands.js';
import { type DrainOptions } from '../migrate/live/holdings.js';
import {
  Clusters,
  finish,
  join,
  restore,
  rollBack,
  Run,
  status,
  switchTopics,
} from '../migrate/live/index.js';
import { someOf } from '../migrate/live/operator.js';
import { plan } from '../migrate/live/plan.js';
import { staleRouteMs } from '../migrate/live/steps/timing.js';
import { counted } from '../output.js';
import { DRAINED_OPTION, drainedStores } from './migrate-copy.js';
import { finishText, planText, section, statusText } from './migrate-text.js';

/** Longer than the default, because both clusters often share their hosts during a migration. */
const ADMIN_TIMEOUT_MS = 10_000;
const QUIET_ROUTE_INTERVALS = 4;

const COMMON_OPTIONS: OptionTable = {
  except: {
    value: 'NAME',
    doc: 'a topic, consumer group or lost broker group to leave behind; if the name is ambiguous, topic:NAME or group:NAME',
    multiple: true,
  },
  accept: {
    value: 'RISK',
    doc: 'a risk that an obstacle has named, such as release:4.9.4; later steps remember it',
    multiple: true,
  },
  ...CLIENT_OPTIONS,
  ...OLD_CLUSTER_OPTIONS,
  ...JSON_OPTION,
};
const FROM_OPTION: OptionTable = {
  from: { value: 'ADDRESSES', doc: 'all NameServers of Apache RocketMQ, as host:port;host:port' },
};
const YES_OPTION: OptionTable = {
  yes: { doc: 'change the old cluster without asking; required outside a terminal' },
};
const INTERVAL_OPTION: OptionTable = {
  'route-interval': {
    value: 'DURATION',
    doc: 'the longest time between two route queries of a client (pollNameServerInterval)',
    default: '30s',
  },
};
const QUIET_OPTION: OptionTable = {
  'quiet-period': {
    value: 'DURATION',
    doc: `for how long a broker must store no message before it may go; give the longest time between two sends of a producer that names its queues. Default: ${QUIET_ROUTE_INTERVALS} route intervals`,
  },
};
const MOVE_OPTIONS: OptionTable = {
  topic: { value: 'NAME', doc: 'a topic to move', multiple: true },
  all: { doc: 'move every topic that is not excepted' },
  order: {
    value: 'MODE',
    doc: 'keep: consumers first drain the previous queues; strict: sends also pause, for keys that several producers share; none. Default: keep for ordered topics, none for others',
  },
  ...INTERVAL_OPTION,
  ...YES_OPTION,
};
const RESUMABLE = 'You can interrupt the command, and run it again on any machine.';

/** `raftmq migrate plan`. */
export const migratePlanCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...COMMON_OPTIONS },
  notes: ['Changes nothing. Exits with code 1 if there is an obstacle.'],
  run: withRun('plan', async ({ options, output }, { clusters }) => {
    const found = await plan(clusters, await clusters.survey());
    if (options.flag('json')) printJson(output, found);
    else for (const line of planText(found)) output.data(line);
    return found.obstacles.length === 0 ? 0 : 1;
  }),
};

/** `raftmq migrate join`. */
export const migrateJoinCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...YES_OPTION, ...COMMON_OPTIONS },
  notes: [
    'No route of a topic changes, so no client connects to RaftMQ yet. With --from, the command replaces the stored NameServers and --except names.',
    RESUMABLE,
  ],
  run: withRun('join', async (context, run) => {
    const { survey, topics } = await join(run);
    const rest =
      survey.topics.size === 0
        ? 'No traffic has moved.\nNext, run "raftmq migrate switch --topic NAME".'
        : 'The sends go where they went before; see "raftmq migrate status".';
    printChange(
      context,
      `Joined the cluster ${survey.clusterName}, and copied ${counted(topics.length, 'topic')}. ${rest}`,
      { nameservers: survey.migration.nameservers, topics },
    );
    return 0;
  }),
};

/** `raftmq migrate switch`. */
export const migrateSwitchCommand: Command = {
  positionals: [],
  options: { ...MOVE_OPTIONS, ...COMMON_OPTIONS },
  notes: [
    'Makes the new queues readable, waits for the connected clients to use them, moves the sends, and checks that they arrive. The old brokers deliver what they have stored.',
    'Exits with code 1 if it has undone the switch of a topic, or a producer has stayed behind.',
    RESUMABLE,
  ],
  run: withRun('switch', async (context, run) => {
    const result = await switchTopics(run, moveRequestOf(context.options));
    const { topics, undone, problems } = result;
    const moved = topics.length - undone.length;
    const lines = [
      ...(moved > 0 || undone.length === 0
        ? [
            `The sends of ${counted(moved, 'topic')} go to RaftMQ. "raftmq migrate status" shows what the old brokers still hold.`,
          ]
        : []),
      ...(undone.length > 0
        ? [`The switch of ${someOf(undone)} was undone, so those sends go to the old brokers.`]
        : []),
      ...section('Problems', problems),
    ];
    printChange(context, lines.join('\n'), result);
    return problems.length === 0 ? 0 : 1;
  }),
};

/** `raftmq migrate rollback`. */
export const migrateRollbackCommand: Command = {
  positionals: [],
  options: {
    ...MOVE_OPTIONS,
    leave: { doc: 'with --all: also undo the join, when RaftMQ has delivered everything' },
    ...QUIET_OPTION,
    ...COMMON_OPTIONS,
  },
  notes: [
    'RaftMQ stays in the routes, and delivers what it has stored. The command needs only one NameServer, and stops any other step that is running. While RaftMQ is down, use "raftmq migrate restore".',
    RESUMABLE,
  ],
  run: withRun('rollback', async (context, run) => {
    const { options } = context;
    const leaves = options.flag('leave');
    if (leaves && !options.flag('all')) throw new UsageError('--leave needs --all');
    const result = await rollBack(
      run,
      moveRequestOf(options),
      leaves ? drainOptionsOf(options) : null,
    );
    const { topics, hasLeft, leftovers, problems } = result;
    const rest = hasLeft
      ? 'RaftMQ has left the old cluster.'
      : 'RaftMQ still delivers what it has stored.';
    const lines = [
      problems.length === 0
        ? `The sends of ${counted(topics.length, 'topic')} go to the old brokers. ${rest}`
        : 'The rollback is not complete for every topic.',
      ...section('Unconsumed messages that stay in RaftMQ', leftovers),
      ...section('Problems', problems),
    ];
    printChange(context, lines.join('\n'), { topics, hasLeft, leftovers, problems });
    return problems.length === 0 ? 0 : 1;
  }),
};

/** `raftmq migrate restore`. */
export const migrateRestoreCommand: Command = {
  positionals: [],
  options: {
    from: {
      value: 'ADDRESSES',
      doc: 'one or more NameServers of Apache RocketMQ, as host:port;host:port',
    },
    cluster: { value: 'NAME', doc: 'the name of the old cluster, if the NameServers have several' },
    except: {
      value: 'TOPIC',
      doc: 'a topic that you have restricted yourself, and that stays so',
      multiple: true,
    },
    ...YES_OPTION,
    ...OLD_CLUSTER_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Makes every topic readable and writable at the old brokers, in any phase, and does not need RaftMQ. It keeps no order. The messages in RaftMQ are delivered when it runs again.',
  ],
  run: async (context) => {
    const { options } = context;
    options.required('from');
    const request = {
      nameservers: nameserversOf(options),
      cluster: options.text('cluster'),
      except: options.list('except'),
    };
    const result = await running(context, 'restore', null, (run) => restore(run, request));
    const { topics, unavailable, problems } = result;
    const lines = [
      problems.length === 0
        ? `The old brokers${unavailable.length > 0 ? ' that have responded' : ''} take the sends of all their topics; ${topics.length} had to be opened. When RaftMQ runs again, run "raftmq migrate rollback --all".`
        : 'The old cluster is not restored for every topic.',
      ...section(
        'These servers did not respond. If one is an old broker, repeat the command when it does',
        unavailable,
      ),
      ...section('Problems', problems),
    ];
    printChange(context, lines.join('\n'), result);
    return problems.length === 0 ? 0 : 1;
  },
};

/** `raftmq migrate status`. */
export const migrateStatusCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...COMMON_OPTIONS },
  notes: [
    'Changes nothing, and needs --from only before the join. Exits with code 1 if a topic has no writable queue at a NameServer, a queue is not readable, a route is wrong, or a server is unavailable.',
  ],
  run: withRun('status', async ({ options, output }, { clusters }) => {
    const found = await status(clusters);
    if (options.flag('json')) printJson(output, found);
    else for (const line of statusText(found)) output.data(line);
    return found.problems.length === 0 ? 0 : 1;
  }),
};

/** `raftmq migrate finish`. */
export const migrateFinishCommand: Command = {
  positionals: [],
  options: {
    ...DRAINED_OPTION,
    ...INTERVAL_OPTION,
    ...QUIET_OPTION,
    ...YES_OPTION,
    ...COMMON_OPTIONS,
  },
  notes: [
    'Run it again after each action that it names, until it reports that the migration is complete. Exits with code 1 while something has to be waited for.',
  ],
  run: withRun('finish', async ({ options, output }, run) => {
    const drain = { ...drainOptionsOf(options), drainedStores: drainedStores(options) };
    const result = await finish(run, drain);
    if (options.flag('json')) printJson(output, result);
    else for (const line of finishText(result, drain.quietMs)) output.data(line);
    return result.obstacles.length === 0 ? 0 : 1;
  }),
};

function withRun(
  step: string,
  work: (context: CommandContext, run: Run) => Promise<number>,
): Command['run'] {
  return (context) => {
    const raftMq = { ...addressesOf(context.options), ...securityOf(context.options) };
    return running(context, step, raftMq, (run) => work(context, run));
  };
}

/** @param raftMq null for a step that does not connect to it */
async function running<T>(
  context: CommandContext,
  step: string,
  raftMq: ConstructorParameters<typeof AdminClient>[0] | null,
  work: (run: Run) => Promise<T>,
): Promise<T> {
  const { options, variables, signal, output } = context;
  const accept = options.list('accept');
  const unknown = accept.find((risk) => !RISKS.some((kind) => new RegExp(`^${kind}:.`).test(risk)));
  if (unknown !== undefined)
    throw new UsageError(
      `--accept has "${unknown}"; give KIND:NAME, where KIND is ${RISKS.join(', ')}`,
    );
  const nameservers = nameserversOf(options);
  const clients = {
    oldClient: new RemotingClient(oldSecurityOf(options, variables)),
    admin: new AdminClient({
      requestTimeoutMs: ADMIN_TIMEOUT_MS,
      ...(raftMq ?? { namesrv: nameservers.join(';') }),
    }),
    newClient: new RemotingClient(raftMq ?? {}),
    plainClient: new RemotingClient(),
  };
  const close = (): void => Object.values(clients).forEach((client) => client.close());
  signal.addEventListener('abort', close);
  const sleep = (ms: number): Promise<void> => pause(ms, undefined, { signal });
  const clusters = new Clusters(
    { ...clients, clock: systemClock, sleep },
    { nameservers, except: options.list('except'), accept },
  );
  const operator = {
    description: `"raftmq migrate ${step}" of ${userName()} on ${hostname()}, process ${process.pid}, since ${new Date().toISOString()}`,
    ask: options.flag('yes') ? null : (action: string) => confirm(context, action),
    note: (line: string) => output.note(line),
  };
  try {
    return await work(new Run(clusters, operator));
  } finally {
    close();
  }
}

/** A container may run with a user ID that has no name. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return 'an unknown user';
  }
}

function nameserversOf(options: ParsedOptions): string[] {
  const nameservers = options.text('from').match(/[^;,\s]+/g) ?? [];
  const invalid = nameservers.find((address) => tryParseHostPort(address) === null);
  if (invalid !== undefined) throw new UsageError(`--from has "${invalid}"; give host:port`);
  return [...new Set(nameservers)];
}

function routeIntervalOf(options: ParsedOptions): number {
  return options.durationMs('route-interval', 100, 3_600_000);
}

function moveRequestOf(options: ParsedOptions): MoveRequest {
  const named = [...new Set(options.list('topic'))];
  if (options.flag('all') === named.length > 0) throw new UsageError('give --topic NAME, or --all');
  return {
    topics: named.length > 0 ? named : null,
    order: options.has('order') ? options.choice('order', MIGRATION_ORDERS) : null,
    routeIntervalMs: routeIntervalOf(options),
  };
}

function drainOptionsOf(options: ParsedOptions): DrainOptions {
  const routeIntervalMs = routeIntervalOf(options);
  const quietMs = options.has('quiet-period')
    ? options.durationMs('quiet-period', 100, 7 * 86_400_000)
    : QUIET_ROUTE_INTERVALS * routeIntervalMs;
  const leastMs = staleRouteMs(routeIntervalMs);
  if (quietMs < leastMs)
    throw new UsageError(
      `--quiet-period must be at least ${formatDuration(leastMs)}, in which every client queries its route`,
    );
  return { drainedStores: [], routeIntervalMs, quietMs };
}
