/* The steps of a migration without downtime. `migrate/live/` has their logic. */
import { setTimeout as pause } from 'node:timers/promises';
import pMap from 'p-map';
import { errorText, formatDuration, MqError, tryParseHostPort } from '@raftmq/base';
import { isSettled, MIGRATION_ORDERS, type MigrationOrder } from '@raftmq/protocol';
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
  ADMIN_OPTIONS,
  OLD_CLUSTER_OPTIONS,
  oldSecurityOf,
  securityOf,
} from '../connection.js';
import {
  Clusters,
  isTransient,
  oldTopics,
  requireAvailable,
  type Survey,
} from '../migrate/live/clusters.js';
import { Consumers } from '../migrate/live/consumers.js';
import { copyDefinitions, entriesOf } from '../migrate/live/definitions.js';
import { closedBrokers, finish, lateTopics, undoFinish } from '../migrate/live/finish.js';
import { Move, type MoveOptions, staleRouteMs } from '../migrate/live/move.js';
import { AT_ONCE, defaultOrder, obstacles, plan } from '../migrate/live/plan.js';
import { status, undelivered } from '../migrate/live/status.js';
import { counted } from '../output.js';
import { DRAINED_OPTION, drainedStores } from './migrate-copy.js';
import { finishText, moveNotice, planText, statusText, someOf, waitLines } from './migrate-text.js';

const ROUND_PAUSE_MS = 1_000;
/** While only numbers change, progress is printed this often. */
const PROGRESS_INTERVAL_MS = 10_000;

const COMMON_OPTIONS: OptionTable = {
  except: {
    value: 'NAME',
    doc: 'a topic, consumer group or lost broker group to leave behind; if the name is ambiguous, topic:NAME or group:NAME',
    multiple: true,
  },
  ...ADMIN_OPTIONS,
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
  run: withClusters(async ({ options, output }, clusters) => {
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
  run: withClusters(async (context, clusters) => {
    const survey = await clusters.survey();
    requireAvailable(survey);
    const topics = oldTopics(survey);
    await refuseObstacles(clusters, survey, topics);
    const own = survey.fresh.map(({ broker }) => broker.name);
    const { nameservers } = survey.migration;
    context.output.note(
      `This changes the old cluster: ${own.join(', ')} will be listed as a broker at ${nameservers.join(', ')}, without any topic of yours.`,
    );
    await confirm(context, 'join the old cluster');
    const progress = new Progress(context);
    await copyDefinitions(survey, topics, (text) => progress.show([text]));
    await clusters.store(survey);
    await progress.until(async () => {
      const now = await clusters.survey();
      requireAvailable(now);
      const lacking = now.nameservers.filter(({ brokers }) =>
        own.some((name) => !brokers.some((one) => one.brokerName === name && 0 in one.brokerAddrs)),
      );
      const lines = lacking.map(
        ({ address }) => `waiting for the leaders to register at ${address}`,
      );
      return lines.length === 0 ? null : lines;
    });
    printChange(
      context,
      `Joined the cluster ${survey.clusterName}, and copied ${counted(topics.length, 'topic')}. No traffic has moved.\nNext, run "raftmq migrate switch --topic NAME".`,
      { nameservers, topics },
    );
    return 0;
  }),
};

/** `raftmq migrate switch`. */
export const migrateSwitchCommand: Command = {
  positionals: [],
  options: { ...MOVE_OPTIONS, ...COMMON_OPTIONS },
  notes: [
    'Makes the new queues readable, waits for the consumers to find them, moves the sends, and waits for the producers. The old brokers deliver what they have stored.',
    RESUMABLE,
  ],
  run: withClusters(async (context, clusters) => {
    const survey = await clusters.survey();
    const topics = chosenTopics(context.options, survey, oldTopics(survey));
    await refuseObstacles(clusters, survey, topics);
    await move(context, clusters, survey, 'switch', topics);
    printChange(
      context,
      `The sends of ${counted(topics.length, 'topic')} go to RaftMQ. "raftmq migrate status" shows what the old brokers still hold.`,
      { topics },
    );
    return 0;
  }),
};

/** `raftmq migrate rollback`. */
export const migrateRollbackCommand: Command = {
  positionals: [],
  options: {
    ...MOVE_OPTIONS,
    leave: { doc: 'with --all: also undo the join, when RaftMQ has delivered everything' },
    ...COMMON_OPTIONS,
  },
  notes: ['RaftMQ stays in the routes, and delivers what it has stored.', RESUMABLE],
  run: withClusters(async (context, clusters) => {
    const leaves = context.options.flag('leave');
    if (leaves && !context.options.flag('all')) throw new UsageError('--leave needs --all');
    const survey = await clusters.survey();
    requireAvailable(survey);
    const switched = [...survey.topics.keys(), ...(await lateTopics(survey))];
    const wanted = switched.filter((topic) => survey.isWanted(topic, 'topic'));
    const topics = chosenTopics(context.options, survey, wanted);
    if (survey.old.length === 0) throw refusal('no old broker is running');
    for (const topic of topics)
      if (!switched.includes(topic)) throw refusal(`topic ${topic} has not been switched`);
      else if (entriesOf(survey, topic).length === 0)
        throw refusal(
          `no running old broker has the topic ${topic}; create it there, or add --except topic:${topic}`,
        );
    await move(context, clusters, survey, 'rollback', topics);
    if (leaves) {
      await new Progress(context).until(async () => {
        const now = await clusters.survey();
        requireAvailable(now);
        const lines = [...(await undelivered(clusters, now, 'new')).values()].flat();
        return lines.length === 0 ? null : lines;
      });
      await clusters.admin.migration.end();
    }
    const rest = leaves
      ? 'RaftMQ has left the old cluster.'
      : 'RaftMQ still delivers what it has stored.';
    const sentence = `The sends of ${counted(topics.length, 'topic')} go to the old brokers. ${rest}`;
    printChange(context, sentence, { topics, hasLeft: leaves });
    return 0;
  }),
};

/** `raftmq migrate status`. */
export const migrateStatusCommand: Command = {
  positionals: [],
  options: { ...FROM_OPTION, ...COMMON_OPTIONS },
  notes: [
    'Changes nothing, and needs --from only before the join. Exits with code 1 if a route is wrong, or a server is unavailable.',
  ],
  run: withClusters(async ({ options, output }, clusters) => {
    const found = await status(clusters, await clusters.survey());
    if (options.flag('json')) printJson(output, found);
    else for (const line of statusText(found)) output.data(line);
    return found.problems.length === 0 ? 0 : 1;
  }),
};

/** `raftmq migrate finish`. */
export const migrateFinishCommand: Command = {
  positionals: [],
  options: { ...DRAINED_OPTION, ...INTERVAL_OPTION, ...YES_OPTION, ...COMMON_OPTIONS },
  notes: [
    'Run it again after each action that it names, until it reports that the migration is complete. Exits with code 1 while something has to be waited for.',
  ],
  run: withClusters(async (context, clusters) => {
    const { options, output } = context;
    const waitMs = staleRouteMs(routeIntervalMs(options));
    const result = await finish(clusters, {
      drainedStores: drainedStores(options),
      confirm: (names) => {
        const closes = `${names.join(', ')} will be read-only (brokerPermission=4), and `;
        output.note(
          `This changes the old cluster: ${names.length > 0 ? closes : ''}RaftMQ will get the topics that are created from now on. Sends to an excepted topic that is not switched will fail.`,
        );
        return confirm(context, 'begin to finish the migration');
      },
      awaitRoutes: () => {
        output.note(`waiting ${formatDuration(waitMs)} for producers with an earlier route`);
        return pause(waitMs, undefined, { signal: context.signal });
      },
    });
    if (options.flag('json')) printJson(output, result);
    else for (const line of finishText(result)) output.data(line);
    return result.obstacles.length === 0 ? 0 : 1;
  }),
};

function withClusters(
  run: (context: CommandContext, clusters: Clusters) => Promise<number>,
): Command['run'] {
  return async (context) => {
    const { options, variables, signal } = context;
    const nameservers = options.text('from').match(/[^;,\s]+/g) ?? [];
    const invalid = nameservers.find((address) => tryParseHostPort(address) === null);
    if (invalid !== undefined) throw new UsageError(`--from has "${invalid}"; give host:port`);
    const clusters = new Clusters({
      raftMq: { ...addressesOf(options), ...securityOf(options) },
      old: oldSecurityOf(options, variables),
      nameservers: [...new Set(nameservers)],
      except: options.list('except'),
    });
    signal.addEventListener('abort', () => clusters.close());
    try {
      return await run(context, clusters);
    } finally {
      clusters.close();
    }
  };
}

function routeIntervalMs(options: ParsedOptions): number {
  return options.durationMs('route-interval', 100, 3_600_000);
}

function chosenTopics(
  options: ParsedOptions,
  survey: Survey,
  all: readonly string[],
): readonly string[] {
  const named = [...new Set(options.list('topic'))];
  if (options.flag('all') === named.length > 0) throw new UsageError('give --topic NAME, or --all');
  requireAvailable(survey);
  for (const topic of named)
    if (!survey.isWanted(topic, 'topic'))
      throw refusal(
        `topic ${topic} is excepted; run "raftmq migrate join --from ADDRESSES" without it`,
      );
    else if (!oldTopics(survey).includes(topic))
      throw new MqError('TOPIC_NOT_FOUND', `the old brokers have no topic ${topic}`);
  return named.length > 0 ? named : all;
}

async function refuseObstacles(
  clusters: Clusters,
  survey: Survey,
  topics: readonly string[],
): Promise<void> {
  const found = await obstacles(clusters, survey, topics);
  if (found.length > 0) throw refusal(['these obstacles remain:', ...found].join('\n  - '));
}

function refusal(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', `nothing was changed, because ${reason}`);
}

/** States the changes and their price, asks, and moves the topics. */
async function move(
  context: CommandContext,
  clusters: Clusters,
  survey: Survey,
  direction: MoveOptions['direction'],
  topics: readonly string[],
): Promise<void> {
  const { options, output } = context;
  const given = options.has('order') ? options.choice('order', MIGRATION_ORDERS) : null;
  const intervalMs = routeIntervalMs(options);
  const consumers = new Consumers(survey);
  const orderOf = async (topic: string): Promise<[string, MigrationOrder]> => {
    const { phase = 'preparing', order } = survey.topics.get(topic) ?? {};
    if (
      order === 'none' &&
      (given ?? order) !== order &&
      phase !== 'preparing' &&
      !isSettled(phase)
    )
      throw refusal(`the sends of topic ${topic} have already moved without an order`);
    return [topic, given ?? (await defaultOrder(survey, consumers, topic))];
  };
  const orders = new Map(await pMap(topics, orderOf, AT_ONCE));
  // For a topic that has arrived, the step only restores its permissions.
  const arrived = direction === 'switch' ? 'switched' : 'rolled-back';
  const moved = new Map(
    [...orders].filter(([topic]) => survey.topics.get(topic)?.phase !== arrived),
  );
  const notice = moveNotice(direction, topics, moved, intervalMs);
  const closed = direction === 'rollback' ? await closedBrokers(survey) : [];
  if (closed.length > 0)
    notice.push(
      `${closed.map(({ broker }) => broker.name).join(', ')} will be writable again (brokerPermission=6).`,
    );
  const unordered = topics.filter((topic) => given === null && moved.get(topic) === 'none');
  const groups = new Set((await pMap(unordered, (one) => consumers.awaited(one), AT_ONCE)).flat());
  for (const group of groups)
    if ((await consumers.oldMembers(group)).members.length > 0) groups.delete(group);
  if (groups.size > 0)
    notice.push(
      `No member of ${someOf([...groups])} is connected to a broker. If one of them consumes in order, give --order keep for its topics.`,
    );
  for (const line of notice) output.note(line);
  await confirm(
    context,
    direction === 'switch' ? 'move the sends to RaftMQ' : 'move the sends back',
  );
  if (direction === 'rollback') await undoFinish(clusters, survey);
  const progress = new Progress(context);
  const onProgress = (text: string): void => progress.show([text]);
  const moving = new Move(clusters, await clusters.survey(), {
    direction,
    orders,
    routeIntervalMs: intervalMs,
    onProgress,
  });
  await progress.until(async () => {
    const waits = await moving.round();
    return waits.size === 0 ? null : waitLines(waits);
  });
}

/** Prints what a step waits for: at once if that has changed, and otherwise at an interval. */
class Progress {
  readonly #context: CommandContext;
  #shown = { words: '', atMs: -Infinity };

  constructor(context: CommandContext) {
    this.#context = context;
  }

  show(lines: readonly string[]): void {
    const words = lines.join().replace(/\d+(ms|[smh])?|\s/g, '');
    const nowMs = performance.now();
    if (lines.length === 0) return;
    if (words === this.#shown.words && nowMs - this.#shown.atMs < PROGRESS_INTERVAL_MS) return;
    this.#shown = { words, atMs: nowMs };
    for (const line of lines) this.#context.output.note(line);
  }

  /** Repeats `check` until it returns null, also while a server is unavailable. */
  async until(check: () => Promise<readonly string[] | null>): Promise<void> {
    const { signal } = this.#context;
    for (;;) {
      const lines = await check().catch((error: unknown) => {
        if (!isTransient(error) || signal.aborted) throw error;
        return [`waiting: ${errorText(error)}`];
      });
      if (lines === null) return;
      this.show(lines);
      await pause(lines.length === 0 ? 0 : ROUND_PAUSE_MS, undefined, { signal });
    }
  }
}
