import { finding, type FindingCode, type HealthFinding } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { foldConsequences } from './consequences.js';
import { consumerFindings, consumerNotices } from './consumer-findings.js';
import { isRunning, missingGroups, type ReplicaResponse } from './every-replica.js';
import { assessmentOf } from './group-recovery.js';
import { type ConsumerGroupSummary } from './summary-model.js';
import { nodesOf, type NodeInfo } from './nodes.js';
import { upgradeStatusOf } from './upgrade.js';
import { type MissingBrokerGroup } from './model.js';

/** A problem found by a health check. */
export interface Finding extends HealthFinding {
  /** The affected broker group; empty if the problem concerns the whole cluster. */
  readonly brokerGroup: string;
  /** The affected replicas; empty if the problem concerns the whole broker group. */
  readonly nodeIds: readonly number[];
  /**
   * Whether the problem follows from another one, and needs no action of its own. Its cause is the
   * last finding before it that is not a consequence.
   */
  readonly isConsequence?: boolean;
}

/**
 * The causes of a leader change, from least to most specific. For example, followers report a
 * `silent` leader, while that leader knows that it `stalled`.
 */
export const ELECTION_CAUSES = [
  'start',
  'outvoted',
  'silent',
  'connection-lost',
  'no-majority',
  'handed-over',
  'stalled',
] as const;

/** What ended the previous leader's term; `start` if the broker group was started or restarted. */
export type ElectionCause = (typeof ELECTION_CAUSES)[number];

/** A leader election in a broker group. */
export interface LeaderChange {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The Raft term of the new leader. */
  readonly term: number;
  /** The node ID of the new leader. */
  readonly leaderId: number;
  /** The term of the previous leader, or -1 if no running replica remembers one. */
  readonly previousTerm: number;
  /** The node ID of the previous leader, or -1 if no running replica remembers one. */
  readonly previousId: number;
  /** What ended the previous leader's term. */
  readonly cause: ElectionCause;
  /** The time of the election, in Unix milliseconds. */
  readonly electedAtMs: number;
  /** For how many milliseconds the reporting replica was running without a leader. */
  readonly leaderlessMs: number;
  /** Milliseconds without a leader before the election; null if no replica measured them. */
  readonly downtimeMs: number | null;
}

/** The result of `AdminClient.cluster.diagnose`. */
export interface Diagnosis {
  /** `well` without findings, `failing` if any finding is failing, otherwise `attention`. */
  readonly verdict: 'well' | 'attention' | 'failing';
  /** Whether no broker group has a leader, so that the cluster accepts no messages. */
  readonly isDown: boolean;
  /** The number of broker groups checked. */
  readonly brokerGroups: number;
  /** The number of replicas, including those that did not respond. */
  readonly replicas: number;
  /** The problems, with the failing ones first. Consequences follow their cause. */
  readonly findings: readonly Finding[];
  /**
   * States that may need no action, and do not affect the verdict: problems of the last 24 hours
   * that are over, and consumer groups that are reconnecting or have no members.
   */
  readonly notices: readonly Finding[];
  /** Recent elections, oldest first. Each replica keeps the last 256 on disk. */
  readonly leaderChanges: readonly LeaderChange[];
  /** Every replica with its role, version and resource usage, by broker group and node ID. */
  readonly nodes: readonly NodeInfo[];
  /** The broker groups of which no replica responded. Their elections are unknown. */
  readonly missing: readonly MissingBrokerGroup[];
}

type Replicas = readonly ReplicaResponse<adminProto.GetHealthResponse>[];

/** A host that has disappeared stays registered until its registration expires. */
const CHECK_ADDRESS =
  'a replica that does not respond is registered at the NameServer: if it runs, correct its advertisedHost (brokerIP1) or the firewall';
const CORRECT_ADDRESS =
  "correct advertisedHost (brokerIP1), advertisedPort or the firewall. If the address is only for clients outside, connect to an internal address or to the NameServer's internalPort";
const UNSTABLE_CHANGES = 3;
const UNSTABLE_WINDOW_MS = 600_000;

/** Combines the health reports of all replicas, and the states of consumer groups. */
export function diagnose(
  groups: readonly Replicas[],
  consumerGroups: readonly ConsumerGroupSummary[] = [],
  consumersError = '',
): Diagnosis {
  const findings = groups
    .flatMap((replicas) => [...ofGroup(replicas), ...ofReplicas(replicas, 'findings')])
    .concat([...ofVersions(groups)])
    .concat(consumerFindings(consumerGroups, consumersError).map(ofCluster))
    .sort((a, b) => urgencyOf(b) - urgencyOf(a));
  const [gravest] = findings;
  const down = findings.filter(({ code }) => code === 'group-down' || code === 'master-down');
  return {
    verdict: gravest === undefined ? 'well' : gravest.failing ? 'failing' : 'attention',
    isDown: down.length > 0 && down.length === groups.length,
    brokerGroups: groups.length,
    replicas: groups.flat().length,
    findings: foldConsequences(findings),
    notices: groups
      .flatMap((replicas) => [...ofReplicas(replicas, 'notices')])
      .concat(consumerNotices(consumerGroups).map(ofCluster)),
    leaderChanges: groups.flatMap(leaderChanges).sort((a, b) => a.electedAtMs - b.electedAtMs),
    nodes: groups.flatMap(nodesOf),
    missing: missingGroups(groups),
  };
}

function ofCluster(one: HealthFinding): Finding {
  return { brokerGroup: '', nodeIds: [], ...one };
}

/** A rebuild needs no action of its own, and may wait for the remedy of another finding. */
function urgencyOf({ failing, code }: Finding): number {
  return 2 * Number(failing) - Number(failing && code === 'rebuilding');
}

function* ofVersions(groups: readonly Replicas[]): Iterable<Finding> {
  const cluster = { brokerGroup: '', nodeIds: [] };
  // A new broker group has no format version of its own until it has joined.
  const isServing = (replicas: Replicas): boolean =>
    replicas.some(({ status }) => (status?.leaderId ?? -1) >= 0) &&
    !replicas.some(({ response }) => response?.findings.some(({ code }) => code === 'joining'));
  const { state, formatVersion, targetFormatVersion, replicas, witnesses } = upgradeStatusOf(
    groups.filter(isServing),
  );
  const builds = [
    ...replicas.flatMap(({ version }) => version ?? []),
    // A witness does not report its build.
    ...witnesses.flatMap(({ formatVersionMax: max }) =>
      max !== null && max < targetFormatVersion ? `witness (format ${max})` : [],
    ),
  ];
  const versions = [...new Set(builds)].sort();
  if (versions.length > 1)
    yield {
      ...cluster,
      ...finding(
        'versions-differ',
        { versions: versions.join(', ') },
        `the brokers run different versions: ${versions.join(', ')}`,
        'finish the upgrade, or go back; "raftmq cluster upgrade status" shows the version of each replica',
      ),
    };
  if (state === 'pending')
    yield {
      ...cluster,
      ...finding(
        'upgrade-pending',
        { formatVersion, targetFormatVersion },
        `the upgrade is not finalized: the format version is ${formatVersion}, and all brokers support ${targetFormatVersion}`,
        'run "raftmq cluster upgrade finalize" once you no longer need to go back',
      ),
    };
}

/** The one finding for a broker group without a leader. Its advice is that of the recovery plan. */
function ofLeaderless(replicas: Replicas): HealthFinding | null {
  const { brokerGroup } = replicas[0]!;
  const assessment = assessmentOf(replicas);
  // A leader that is unreachable only from this client still has followers that name it.
  const isLed = replicas.some(
    ({ status, response }) => ((response?.reports[0] ?? status)?.leaderId ?? -1) >= 0,
  );
  if (isLed || assessment?.verdict === 'led') return null;
  if (assessment?.verdict === 'promote')
    return finding(
      'master-down',
      { brokerGroup },
      'the master is down; its slave serves remoting consumers, and accepts no messages',
      assessment.remedy,
      true,
    );
  const { verdict = 'unknown', memberIds = [], recovery = null, reason = '' } = assessment ?? {};
  const responding = replicas.filter(isRunning).length;
  const lack = verdict === 'wait' ? lackOf(replicas) : null;
  const caution =
    lack === null
      ? ''
      : `. Keep the data of a replica that is down: it may have the only intact copy of ${lack}`;
  const parameters = {
    responding,
    replicas: replicas.length,
    verdict,
    members: memberIds.join(', '),
    loss: recovery === null ? '' : recovery.isLossless ? 'none' : 'possible',
    time: recovery === null ? '' : new Date(recovery.lastStoredAtMs).toISOString(),
  };
  return finding(
    'group-down',
    parameters,
    `the broker group has no leader and accepts no messages; ${responding} of ${replicas.length} replicas respond${reason && `, and ${reason}`}`,
    (assessment?.remedy ?? remedyWithoutReports(replicas)) + caution,
    true,
  );
}

function remedyWithoutReports(replicas: Replicas): string {
  if (replicas.some(({ refusal }) => refusal !== undefined))
    return 'run "raftmq doctor --cluster-secret-file FILE", which the replicas do not refuse';
  const down = replicas.filter(({ status }) => status === null);
  if (down.length === 0) return 'read the logs of its replicas';
  const start = `start replica ${down.map(({ nodeId }) => nodeId).join(', ')} again`;
  if (down.some(({ isRegistered }) => isRegistered)) return `${CHECK_ADDRESS}; otherwise ${start}`;
  if (down.length < replicas.length) return start;
  return `${start}, or run "raftmq cluster forget ${replicas[0]!.brokerGroup}" if it is permanently lost`;
}

/** What the replicas that run lack, and may only get from one that is down; null if nothing. */
function lackOf(replicas: Replicas): string | null {
  const responses = replicas.flatMap(({ response }) => response ?? []);
  const has = (...codes: readonly string[]): boolean =>
    responses.some(({ findings }) => findings.some(({ code }) => codes.includes(code)));
  if (has('log-damaged', 'log-lost')) return 'damaged log entries';
  const lacksFiles =
    has('archive-missing', 'archive-damaged') ||
    responses.some(({ reports }) => reports.some((one) => one.missingArchiveFiles > 0));
  return lacksFiles ? 'archive files that a running replica lacks' : null;
}

function remedyForDown(replicas: Replicas): string {
  const lack = lackOf(replicas);
  return lack === null
    ? 'restart or replace the replica, and do not stop another one until then'
    : `restart the replica with its data, because it may have the only intact copy of ${lack}`;
}

function* ofGroup(replicas: Replicas): Iterable<Finding> {
  if (replicas.length === 0) return;
  const { brokerGroup } = replicas[0]!;
  const whole = { brokerGroup, nodeIds: [] };
  const leaderless = ofLeaderless(replicas);
  if (leaderless !== null) yield { ...whole, ...leaderless };
  for (const replica of replicas) {
    const { nodeId, address, status, response, failure, unreachableAddress, connectedAt } = replica;
    const one = { brokerGroup, nodeIds: [nodeId] };
    if (unreachableAddress !== undefined)
      yield {
        ...one,
        ...finding(
          'address-unreachable',
          { address: unreachableAddress, reachedAt: address },
          `the replica runs at ${address}, but advertises ${unreachableAddress}, which is unreachable from here`,
          CORRECT_ADDRESS,
        ),
      };
    if (connectedAt !== undefined)
      yield {
        ...one,
        ...finding(
          'address-unreachable',
          { address, reachedAt: connectedAt },
          `the replica runs, and its peers reach it at ${connectedAt}, but ${address} is unreachable from here (${failure})`,
          CORRECT_ADDRESS,
        ),
      };
    if (replica.refusal !== undefined) {
      yield {
        ...one,
        ...finding(
          'replica-refuses',
          { address, reason: replica.refusal },
          `the replica runs at ${address}, but refuses this client (${replica.refusal})`,
          'correct the credentials or the TLS options. If the replica does not have your user yet, add --cluster-secret-file FILE',
        ),
      };
      continue;
    }
    if (response !== null || connectedAt !== undefined) continue;
    yield status === null
      ? {
          ...one,
          ...finding(
            'replica-down',
            { address },
            `the replica does not respond at ${address}`,
            remedyForDown(replicas),
          ),
        }
      : {
          ...one,
          ...finding(
            'not-examined',
            { error: failure },
            `the health check of the replica failed (${failure})`,
            'read its log',
          ),
        };
  }
  const sinceMs =
    Math.max(...replicas.map(({ response }) => response?.nowMs ?? 0)) - UNSTABLE_WINDOW_MS;
  const unplanned = leaderChanges(replicas).filter(
    ({ cause, electedAtMs }) =>
      electedAtMs > sinceMs && cause !== 'start' && cause !== 'handed-over',
  );
  if (unplanned.length >= UNSTABLE_CHANGES)
    yield {
      ...whole,
      ...finding(
        'leader-unsteady',
        { count: unplanned.length, minutes: UNSTABLE_WINDOW_MS / 60_000 },
        `the broker group lost its leader ${unplanned.length} times in 10 minutes`,
        'check CPU, memory and network of its machines; "raftmq raft elections" shows the causes',
      ),
    };
}

/** Merges identical findings of several replicas. */
function ofReplicas(replicas: Replicas, list: 'findings' | 'notices'): Iterable<Finding> {
  const found = new Map<string, Finding>();
  for (const { brokerGroup, nodeId, response } of replicas) {
    for (const reported of response?.[list] ?? []) {
      const { nodeIds = [], failing = false } = found.get(reported.what) ?? {};
      found.set(reported.what, {
        ...reported,
        code: reported.code as FindingCode,
        brokerGroup,
        nodeIds: [...nodeIds, nodeId],
        failing: failing || reported.failing,
      });
    }
  }
  return found.values();
}

/** One change per term, with the earliest reported time and the most specific cause. */
function leaderChanges(replicas: Replicas): readonly LeaderChange[] {
  const seen = replicas.flatMap(({ brokerGroup, response }) =>
    (response?.leaderChanges ?? []).map((change) => ({
      brokerGroup,
      ...change,
      cause: change.cause as ElectionCause,
    })),
  );
  return [...new Set(seen.map(({ term }) => term))].map((term) => {
    const ofTerm = seen.filter((change) => change.term === term);
    // A replica that was down reports an older leader as the previous one.
    const previousTerm = Math.max(...ofTerm.map((change) => change.previousTerm));
    const reports = ofTerm.filter((change) => change.previousTerm === previousTerm);
    const { cause } = reports.sort(
      (a, b) => ELECTION_CAUSES.indexOf(b.cause) - ELECTION_CAUSES.indexOf(a.cause),
    )[0]!;
    const first = reports.sort((a, b) => a.electedAtMs - b.electedAtMs)[0]!;
    return { ...first, cause, downtimeMs: cause === 'start' ? null : first.leaderlessMs };
  });
}
