/* Which findings follow from which others, so that one incident is reported once. */

import { type FindingCode, type HealthFinding } from '@raftmq/protocol';

/** The part of `Finding` that the rules read. */
interface Located extends HealthFinding {
  readonly brokerGroup: string;
  readonly nodeIds: readonly number[];
}

interface Rule {
  readonly causes: readonly FindingCode[];
  readonly consequences: readonly FindingCode[];
  readonly applies: (cause: Located, consequence: Located) => boolean;
}

const inSameGroup: Rule['applies'] = (cause, one) => cause.brokerGroup === one.brokerGroup;
const onSameReplicas: Rule['applies'] = (cause, one) =>
  inSameGroup(cause, one) && one.nodeIds.every((id) => cause.nodeIds.includes(id));
/** For what the leader reports about another replica. */
const aboutSameReplica: Rule['applies'] = (cause, one) =>
  inSameGroup(cause, one) && cause.nodeIds.includes(Number(one.parameters['nodeId']));

/** The first rule that applies to a finding names its cause. No chain of rules is a cycle. */
const RULES: readonly Rule[] = [
  {
    causes: ['group-down', 'master-down'],
    consequences: [
      'replica-down',
      'no-leader',
      'recovering',
      'learning',
      'catching-up',
      'behind',
      'users-unknown',
    ],
    applies: inSameGroup,
  },
  {
    causes: ['group-down', 'master-down'],
    consequences: ['readers-unknown'],
    applies: (cause, one) => cause.brokerGroup === one.parameters['brokerGroups'],
  },
  {
    // Both commands wait while any broker group is down.
    causes: ['group-down', 'master-down'],
    consequences: ['join-unfinished', 'decommission-unfinished'],
    applies: () => true,
  },
  { causes: ['no-leader'], consequences: ['catching-up'], applies: onSameReplicas },
  {
    causes: ['replica-down', 'no-leader', 'disk-hanging', 'installing', 'slave-paused'],
    consequences: [
      'follower-silent',
      'follower-behind',
      'follower-disk-slow',
      'follower-network-slow',
    ],
    applies: aboutSameReplica,
  },
  {
    causes: [
      'replica-down',
      'witness-inactive',
      'sole-copy',
      'slave-missing',
      'disk-hanging',
      'recovering',
      'installing',
      'log-damaged',
      'archive-missing',
    ],
    consequences: ['failover-at-risk'],
    applies: inSameGroup,
  },
  {
    causes: ['follower-disk-slow', 'follower-network-slow', 'leader-network-poor'],
    consequences: ['sole-copy'],
    applies: inSameGroup,
  },
  {
    causes: ['topic-refused'],
    consequences: ['disk-held'],
    applies: (cause, one) =>
      inSameGroup(cause, one) && cause.parameters['topic'] === one.parameters['topic'],
  },
  {
    causes: ['topic-refused', 'disk-held'],
    consequences: ['disk-filling', 'disk-full-soon'],
    applies: inSameGroup,
  },
];

/**
 * Marks the consequences, and moves them behind their first cause. The causes keep their order. A
 * finding that fails requests is never a consequence.
 */
export function foldConsequences<F extends Located>(findings: readonly F[]): F[] {
  const rootOf = (one: F): F => {
    for (const { causes, consequences, applies } of one.failing ? [] : RULES) {
      if (!consequences.includes(one.code)) continue;
      const cause = findings.find((other) => causes.includes(other.code) && applies(other, one));
      if (cause !== undefined) return rootOf(cause);
    }
    return one;
  };
  const roots = findings.map(rootOf);
  return findings.flatMap((cause, at) => {
    if (roots[at] !== cause) return [];
    const consequences = findings.filter((one, i) => roots[i] === cause && one !== cause);
    return [cause, ...consequences.map((one) => ({ ...one, isConsequence: true }))];
  });
}
