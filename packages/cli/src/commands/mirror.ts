import {
  createMetricsRegistry,
  exposeMetrics,
  isMqError,
  ObservabilityServer,
  silentLogger,
} from '@raftmq/base';
import { Mirror } from '../mirror/mirror.js';
import { isCaughtUp, type MirrorStatus } from '../mirror/status.js';
import { type Command, JSON_OPTION, type ParsedOptions } from '../command.js';
import { sideOf, TWO_CLUSTER_OPTIONS } from '../connection.js';
import { counted } from '../output.js';

const TOPICS_SHOWN = 3;
/** One quiet round could be a pause of a producer that still runs. */
const CONFIRMATION_ROUNDS = 2;
/** During a large backlog, a round ends after this time, so that the status stays current. */
const ROUND_MS_MIN = 10_000;
const RETRY_GRACE_MS_MIN = 5_000;

/** `raftmq mirror`. */
export const mirrorCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'ADDRESSES', doc: 'brokers of the active cluster, host:port;host:port' },
    to: { value: 'ADDRESSES', doc: 'brokers of the standby cluster' },
    topic: {
      value: 'TOPIC',
      doc: 'a topic to mirror; by default all, including topics created later',
      multiple: true,
    },
    name: {
      value: 'NAME',
      doc: 'the name under which progress is stored; use one per standby',
      default: 'standby',
    },
    interval: {
      value: 'DURATION',
      doc: 'how often to sync offsets and new topics, and to print the lag',
      default: '2s',
    },
    'until-caught-up': {
      doc: 'for a planned switchover: exit with code 0 once the standby has everything, or name what it lacks and exit with code 1',
    },
    'accept-loss': {
      value: 'TOPIC',
      doc: 'clear the error about a gap or a deletion in this topic; later ones are errors again',
      multiple: true,
    },
    'metrics-port': { value: 'PORT', doc: 'serve /metrics, /livez and /readyz' },
    host: { value: 'HOST', doc: 'listen address for --metrics-port', default: '127.0.0.1' },
    ...TWO_CLUSTER_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The command keeps no local state and resumes after a restart on any machine. It waits while a cluster is unavailable.',
  ],
  endsBySignal: true,
  isServer: true,
  run: async ({ options, output, signal, variables }) => {
    const intervalMs = options.durationMs('interval', 1_000, 3_600_000);
    const ends = options.flag('until-caught-up');
    const mirror = new Mirror({
      name: options.text('name'),
      from: sideOf({ options, variables }, 'from', 'endpoints'),
      to: sideOf({ options, variables }, 'to', 'endpoints'),
      topics: options.list('topic'),
      acceptLoss: options.list('accept-loss'),
      retryGraceMs: Math.max(RETRY_GRACE_MS_MIN, 3 * intervalMs),
    });
    let status: MirrorStatus = {
      copied: 0,
      lag: {},
      lost: {},
      offsetsBehind: 0,
      skipped: [],
      problems: ['the mirror is starting'],
      notCarried: [],
      isSettled: false,
    };
    const after = (durationMs: number): (() => boolean) => {
      const endMs = performance.now() + durationMs;
      return () => signal.aborted || performance.now() >= endMs;
    };
    const server = options.has('metrics-port') ? await serve(options, () => status) : null;
    try {
      for (let lastLine = '', settledRounds = 0; !signal.aborted;) {
        try {
          status = await mirror.round(after(Math.max(ROUND_MS_MIN, 2 * mirror.listingMs)));
        } catch (error) {
          if (!isMqError(error) || error.code === 'CONFIG_INVALID') throw error;
          status = { ...status, lag: {}, problems: [error.message], isSettled: false };
        }
        const line = options.flag('json') ? JSON.stringify(status) : describe(status);
        if (line !== lastLine) output.data((lastLine = line));
        settledRounds = status.isSettled ? settledRounds + 1 : 0;
        if (ends && settledRounds === CONFIRMATION_ROUNDS) return isCaughtUp(status) ? 0 : 1;
        await mirror.keepCopying(after(Math.max(intervalMs, 4 * mirror.listingMs)));
      }
      return ends || total(status.lost) > 0 ? 1 : 0;
    } finally {
      await mirror.close();
      await server?.close();
    }
  },
};

function total(byTopic: Readonly<Record<string, number>>): number {
  return Object.values(byTopic).reduce((all, count) => all + count, 0);
}

function describe(status: MirrorStatus): string {
  const { copied, lag, offsetsBehind, notCarried, problems } = status;
  const topics = Object.entries(lag).sort(([, a], [, b]) => b - a);
  if (topics.length === 0 && problems.length > 0)
    return `${status.isSettled ? 'problem' : 'waiting'}: ${problems.join('; ')}`;
  const largest = topics
    .slice(0, TOPICS_SHOWN)
    .flatMap(([topic, count]) => (count > 0 ? `${topic} ${count}` : []));
  return [
    `topics ${topics.length}, copied ${copied}, lag ${total(lag)}${largest.length > 0 ? ` (${largest.join(', ')})` : ''}`,
    ...(offsetsBehind > 0 ? [`offsets are behind in ${offsetsBehind} queues`] : []),
    ...problems.map((text) => `problem: ${text}`),
    ...notCarried.map((text) => `not carried over: ${text}`),
  ].join('\n  ');
}

async function serve(
  options: ParsedOptions,
  status: () => MirrorStatus,
): Promise<ObservabilityServer> {
  const registry = createMetricsRegistry();
  exposeMetrics(registry, [
    {
      kind: 'counter',
      name: 'raftmq_mirror_copied_total',
      help: 'Messages stored at the standby.',
      read: () => status().copied,
    },
    {
      kind: 'gauge',
      name: 'raftmq_mirror_lag_messages',
      help: 'Messages that the standby lacks, including lost messages. Absent while a cluster does not respond.',
      labels: ['topic'],
      read: () =>
        Object.entries(status().lag).map(([topic, value]) => ({ labels: { topic }, value })),
    },
    {
      kind: 'gauge',
      name: 'raftmq_mirror_lost_messages',
      help: 'Messages that retention or a purge deleted before they were copied. Cleared by --accept-loss.',
      labels: ['topic'],
      read: () =>
        Object.entries(status().lost).map(([topic, value]) => ({ labels: { topic }, value })),
    },
    {
      kind: 'gauge',
      name: 'raftmq_mirror_offsets_behind_queues',
      help: 'Queues of the standby whose offsets are not up to date.',
      read: () => status().offsetsBehind,
    },
    {
      kind: 'gauge',
      name: 'raftmq_mirror_problems',
      help: 'Number of current problems; the output of the mirror lists them.',
      read: () => status().problems.length,
    },
  ]);
  const server = new ObservabilityServer({
    host: options.text('host'),
    port: options.integer('metrics-port', 1, 65_535),
    registry,
    // A problem may quote an error of either cluster, and this port needs no credentials.
    notReady: () => {
      const { length } = status().problems;
      return length === 0 ? [] : [`${counted(length, 'problem')}; see the output of the mirror`];
    },
    logger: silentLogger,
  });
  exposeMetrics(registry, server.metrics());
  await server.start();
  return server;
}
