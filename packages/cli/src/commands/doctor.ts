import { FORMAT_VERSION_UNSET, formatDuration, isMqError } from '@raftmq/base';
import {
  type Diagnosis,
  type ElectionCause,
  type Finding,
  type LeaderChange,
} from '@raftmq/client';
import { decodeReason, finding } from '@raftmq/protocol';
import { type Command, JSON_OPTION, type ParsedOptions, printJson } from '../command.js';
import { checkConnection, START_REMEDY } from '../connection-check.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { timeText } from '../message-text.js';
import { counted, printable } from '../output.js';

const EXIT_CODES = { well: 0, failing: 1, attention: 3 } as const;
const RECENT_MS = 3_600_000;
const RECENT_MAX = 5;
/** What happened to the previous leader, by cause. */
const CAUSES: Readonly<Record<Exclude<ElectionCause, 'start'>, string>> = {
  'handed-over': 'transferred leadership (a graceful shutdown, a command, or a disk problem)',
  'connection-lost': 'lost its connections (its process exited, or the network failed)',
  silent: 'stopped responding (its machine or its network failed, or its process hung)',
  'no-majority': 'lost its quorum and stepped down (it was partitioned, or the others were down)',
  stalled: 'stalled (its process was paused, or starved of CPU)',
  outvoted: 'was replaced in an election that another replica started',
};

/** `raftmq doctor`. */
export const doctorCommand: Command = {
  positionals: [],
  options: {
    history: {
      doc: 'show all recorded leader changes, not only the last five of the past hour',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Each finding starts with its code in brackets. The guide "Respond to an alert" has a row for each code.',
    'Exit codes: 0 healthy, 3 something needs attention, 1 client requests are failing.',
  ],
  measures: true,
  run: async ({ options, output }) => {
    const diagnosis = await withAdmin(options, (admin) =>
      admin.cluster.diagnose({ consumers: true }).catch((error) => unreachable(error, options)),
    );
    if (options.flag('json')) printJson(output, diagnosis);
    else
      for (const line of linesOf(diagnosis, options.flag('history'))) output.data(printable(line));
    return EXIT_CODES[diagnosis.verdict];
  },
};

/** Turns an unreachable cluster into a failing diagnosis. */
async function unreachable(error: unknown, options: ParsedOptions): Promise<Diagnosis> {
  if (!isMqError(error) || error.code === 'UNAUTHORIZED') throw error;
  const problem =
    decodeReason(error).reason === 'users-unknown'
      ? {
          isListening: true,
          what: `a broker runs, but refuses this client (${error.message})`,
          remedy: 'add --cluster-secret-file FILE',
        }
      : await checkConnection(options);
  const { what, remedy } = problem?.isListening
    ? problem
    : { what: error.message, remedy: START_REMEDY };
  const outage = finding('unreachable', { error: what }, what, remedy, true);
  return {
    verdict: 'failing',
    isDown: false,
    brokerGroups: 0,
    replicas: 0,
    findings: [{ ...outage, brokerGroup: '', nodeIds: [] }],
    notices: [],
    leaderChanges: [],
    missing: [],
    nodes: [],
  };
}

function linesOf(diagnosis: Diagnosis, wholeHistory: boolean): readonly string[] {
  const { verdict, brokerGroups, replicas, findings, leaderChanges } = diagnosis;
  const [mostSevere, ...others] = findings;
  const outage = diagnosis.isDown ? 'the cluster is down. ' : '';
  const recent = leaderChanges
    .filter(({ cause, electedAtMs }) => cause !== 'start' && Date.now() - electedAtMs < RECENT_MS)
    .slice(-RECENT_MAX);
  return [
    mostSevere === undefined
      ? `all is well: ${counted(brokerGroups, 'broker group')}, ${counted(replicas, 'replica')}`
      : `${verdict.toUpperCase()}: ${outage}${findingText(mostSevere)}`,
    ...others.map((one) =>
      one.isConsequence === true ? `    - ${problemText(one)}` : `  also ${findingText(one)}`,
    ),
    ...diagnosis.notices.map((notice) => `  note ${findingText(notice)}`),
    ...versionLines(diagnosis.nodes),
    ...(wholeHistory ? leaderChanges : recent).map(changeText),
  ];
}

function versionLines(nodes: Diagnosis['nodes']): readonly string[] {
  const distinct = (values: readonly (string | number)[]): string =>
    [...new Set(values)].sort().join(', ');
  const running = nodes.filter(({ formatVersion }) => formatVersion !== null);
  if (running.length === 0) return [];
  const builds = distinct(running.map(({ facts }) => facts?.version ?? 'unknown'));
  const formats = running
    .map(({ formatVersion }) => formatVersion!)
    .filter((version) => version !== FORMAT_VERSION_UNSET);
  return [`  RaftMQ ${builds}; format version ${distinct(formats) || 'unknown'}`];
}

function findingText(finding: Finding): string {
  return `${problemText(finding)}. To do: ${finding.remedy}`;
}

function problemText({ code, brokerGroup, nodeIds, what }: Finding): string {
  const replicas = nodeIds.length === 0 ? '' : ` replica ${nodeIds.join(', ')}`;
  return `[${code}] ${brokerGroup || 'the cluster'}${replicas}: ${what}`;
}

function changeText(change: LeaderChange): string {
  const { brokerGroup, term, leaderId, previousId, cause, electedAtMs, leaderlessMs } = change;
  const head = `  ${timeText(electedAtMs)} ${brokerGroup}: replica ${leaderId} leads term ${term}`;
  if (cause === 'start') return `${head}, after the broker group was started`;
  return `${head} after ${formatDuration(leaderlessMs)} without a leader: replica ${previousId} ${CAUSES[cause] ?? cause}`;
}
