import { setTimeout as pause } from 'node:timers/promises';
import {
  createMetricsRegistry,
  exposeMetrics,
  isMqError,
  ObservabilityServer,
  silentLogger,
} from '@raftmq/base';
import { Mirror, type MirrorStatus } from '../mirror/mirror.js';
import { type Command, JSON_OPTION, type ParsedOptions } from '../command.js';
import { TLS_OPTIONS, tlsOf } from '../connection.js';

const TOPICS_SHOWN = 3;
/** The first round may have read the standby before the last copy arrived. */
const ROUNDS_TO_BE_SURE = 2;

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
      doc: 'exit with code 0 once nothing is left to copy, for a planned switchover',
    },
    'metrics-port': { value: 'PORT', doc: 'serve /metrics, /livez and /readyz' },
    host: { value: 'HOST', doc: 'listen address for --metrics-port', default: '127.0.0.1' },
    ...TLS_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The command keeps no local state and resumes after a restart on any machine. It waits while a cluster is unavailable.',
  ],
  endsBySignal: true,
  run: async ({ options, output, signal }) => {
    const intervalMs = options.durationMs('interval', 1_000, 3_600_000);
    const ends = options.flag('until-caught-up');
    const tls = tlsOf(options);
    const mirror = new Mirror({
      name: options.text('name'),
      from: { endpoints: options.required('from'), tls },
      to: { endpoints: options.required('to'), tls },
      topics: options.list('topic'),
    });
    let status: MirrorStatus = {
      copied: 0,
      lag: {},
      offsetsBehind: 0,
      skipped: [],
      problems: ['the mirror is starting'],
    };
    const server = options.has('metrics-port') ? await serve(options, () => status) : null;
    try {
      for (let lastLine = '', caughtUpRounds = 0; !signal.aborted;) {
        try {
          status = await mirror.round();
        } catch (error) {
          if (!isMqError(error) || error.code === 'CONFIG_INVALID') throw error;
          status = { ...status, lag: {}, problems: [error.message] };
        }
        const line = options.flag('json') ? JSON.stringify(status) : describe(status);
        if (line !== lastLine) output.data((lastLine = line));
        caughtUpRounds =
          lagOf(status) + status.offsetsBehind + status.problems.length === 0
            ? caughtUpRounds + 1
            : 0;
        if (ends && caughtUpRounds === ROUNDS_TO_BE_SURE) return 0;
        await pause(intervalMs, undefined, { signal }).catch(() => undefined);
      }
      return ends ? 1 : 0;
    } finally {
      await mirror.close();
      await server?.close();
    }
  },
};

function lagOf({ lag }: MirrorStatus): number {
  return Object.values(lag).reduce((sum, count) => sum + count, 0);
}

function describe(status: MirrorStatus): string {
  const { copied, lag, offsetsBehind, skipped, problems } = status;
  const topics = Object.entries(lag).sort(([, a], [, b]) => b - a);
  if (topics.length === 0 && problems.length > 0) return `waiting: ${problems.join('; ')}`;
  const largest = topics
    .slice(0, TOPICS_SHOWN)
    .flatMap(([topic, count]) => (count > 0 ? `${topic} ${count}` : []));
  return [
    `topics ${topics.length}, copied ${copied}, lag ${lagOf(status)}${largest.length > 0 ? ` (${largest.join(', ')})` : ''}`,
    ...(offsetsBehind > 0 ? [`offsets are behind in ${offsetsBehind} queues`] : []),
    ...(skipped.length > 0 ? [`not mirrored, of type LITE: ${skipped.join(', ')}`] : []),
    ...problems,
  ].join('; ');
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
      help: 'Messages not yet copied. Absent while a cluster does not respond.',
      labels: ['topic'],
      read: () =>
        Object.entries(status().lag).map(([topic, value]) => ({ labels: { topic }, value })),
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
      help: 'Number of current problems; /readyz lists them.',
      read: () => status().problems.length,
    },
  ]);
  const server = new ObservabilityServer({
    host: options.text('host'),
    port: options.integer('metrics-port', 1, 65_535),
    registry,
    notReady: () => status().problems,
    logger: silentLogger,
  });
  await server.start();
  return server;
}
