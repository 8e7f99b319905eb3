import { type adminProto } from '@raftmq/rpc';
import { type ReplicaResponse } from './every-replica.js';

/** Something that is wrong. */
export interface Finding {
  /** A fixed word: see `docs/troubleshooting.md`. */
  readonly code: string;
  /** Clients are refused because of it. */
  readonly failing: boolean;
  readonly brokerGroup: string;
  /** The replicas that have it; none = the broker group as a whole. */
  readonly nodeIds: readonly number[];
  readonly what: string;
  readonly remedy: string;
}

export interface LeaderChange {
  readonly brokerGroup: string;
  readonly term: number;
  readonly leaderId: number;
  /** Both -1 when no replica that runs remembers a leader before. */
  readonly previousTerm: number;
  readonly previousId: number;
  /** `stalled`, `handed-over`, `no-majority`, `connection-lost`, `silent`, `outvoted` or `start`. */
  readonly cause: string;
  /** Unix milliseconds. */
  readonly electedAtMs: number;
  /** Time before that without a leader. */
  readonly leaderlessMs: number;
}

export interface Diagnosis {
  readonly verdict: 'well' | 'attention' | 'failing';
  readonly brokerGroups: number;
  readonly replicas: number;
  /** The gravest first. */
  readonly findings: readonly Finding[];
  /** Oldest first; a replica remembers 32, until it stops. */
  readonly leaderChanges: readonly LeaderChange[];
}

type Replicas = readonly ReplicaResponse<adminProto.GetHealthResponse>[];

/** Each explains more than those before: followers found silent a leader which knows that it stood still. */
const CAUSES = [
  'start',
  'outvoted',
  'silent',
  'connection-lost',
  'no-majority',
  'handed-over',
  'stalled',
];
const UNSTEADY_CHANGES = 3;
const UNSTEADY_WINDOW_MS = 600_000;

/** One verdict out of what the replicas of all broker groups said. */
export function diagnose(groups: readonly Replicas[]): Diagnosis {
  const findings = groups
    .flatMap((replicas) => [...ofGroup(replicas), ...ofReplicas(replicas)])
    .sort((a, b) => Number(b.failing) - Number(a.failing));
  const [gravest] = findings;
  return {
    verdict: gravest === undefined ? 'well' : gravest.failing ? 'failing' : 'attention',
    brokerGroups: groups.length,
    replicas: groups.flat().length,
    findings,
    leaderChanges: groups.flatMap(leaderChanges).sort((a, b) => a.electedAtMs - b.electedAtMs),
  };
}

function* ofGroup(replicas: Replicas): Iterable<Finding> {
  if (replicas.length === 0) return;
  const { brokerGroup } = replicas[0]!;
  const whole = { brokerGroup, nodeIds: [] };
  // A leader that only this client cannot reach is still followed.
  if (!replicas.some(({ status }) => status !== null && status.leaderId >= 0)) {
    const down = replicas.filter(({ status }) => status === null);
    const start = `start replica ${down.map(({ nodeId }) => nodeId).join(', ')} again`;
    const forget =
      down.length === replicas.length
        ? `, or say "raftmq cluster forget ${brokerGroup}" if it is gone for good`
        : '';
    yield {
      ...whole,
      code: 'group-down',
      failing: true,
      what: `it has no leader and takes no messages, ${replicas.length - down.length} of ${replicas.length} replicas answer`,
      remedy:
        down.length === 0 ? 'check that they reach each other at their Raft ports' : start + forget,
    };
  }
  for (const { nodeId, address, status, response, failure } of replicas) {
    if (response !== null) continue;
    const one = { brokerGroup, nodeIds: [nodeId], failing: false };
    yield status === null
      ? {
          ...one,
          code: 'replica-down',
          what: `it does not answer at ${address}`,
          remedy: 'start it again or replace it, and stop no other replica meanwhile',
        }
      : {
          ...one,
          code: 'not-examined',
          what: `it does not say how it is (${failure})`,
          remedy: 'read its log; update it if it has an older version',
        };
  }
  const sinceMs =
    Math.max(...replicas.map(({ response }) => response?.nowMs ?? 0)) - UNSTEADY_WINDOW_MS;
  const unasked = leaderChanges(replicas).filter(
    ({ cause, electedAtMs }) =>
      electedAtMs > sinceMs && cause !== 'start' && cause !== 'handed-over',
  );
  if (unasked.length >= UNSTEADY_CHANGES)
    yield {
      ...whole,
      code: 'leader-unsteady',
      failing: false,
      what: `it lost its leader ${unasked.length} times in 10 minutes`,
      remedy:
        'check CPU, memory and network of its machines; "raftmq doctor --history" has the causes',
    };
}

/** What several replicas say alike is said once. */
function ofReplicas(replicas: Replicas): Iterable<Finding> {
  const found = new Map<string, Finding>();
  for (const { brokerGroup, nodeId, response } of replicas) {
    for (const finding of response?.findings ?? []) {
      const { nodeIds = [], failing = false } = found.get(finding.what) ?? {};
      found.set(finding.what, {
        ...finding,
        brokerGroup,
        nodeIds: [...nodeIds, nodeId],
        failing: failing || finding.failing,
      });
    }
  }
  return found.values();
}

/** One for each term: the times of the replica that knew first, and the cause that explains most. */
function leaderChanges(replicas: Replicas): readonly LeaderChange[] {
  const seen = replicas.flatMap(({ brokerGroup, response }) =>
    (response?.leaderChanges ?? []).map((change) => ({ brokerGroup, ...change })),
  );
  return [...new Set(seen.map(({ term }) => term))].map((term) => {
    const ofTerm = seen.filter((change) => change.term === term);
    // One that was away speaks of an earlier leader.
    const previousTerm = Math.max(...ofTerm.map((change) => change.previousTerm));
    const witnesses = ofTerm.filter((change) => change.previousTerm === previousTerm);
    const { cause } = witnesses.sort(
      (a, b) => CAUSES.indexOf(b.cause) - CAUSES.indexOf(a.cause),
    )[0]!;
    const first = witnesses.sort((a, b) => a.electedAtMs - b.electedAtMs)[0]!;
    return { ...first, cause };
  });
}
