import { finding, type FindingCode, type HealthFinding } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';

/**
 * The findings about a replica itself. Their texts name no topic, consumer group, user or client.
 * A code that is not listed is withheld.
 */
const OWN_CODES: ReadonlySet<FindingCode> = new Set<FindingCode>([
  // Readiness
  'joining',
  'no-leader',
  'learning',
  'recovering',
  'installing',
  'users-unknown',
  'catching-up',
  'behind',
  'draining',
  // Its place in the broker group
  'follower-silent',
  'follower-behind',
  'failover-at-risk',
  'single-failure',
  'follower-disk-slow',
  'follower-network-slow',
  'leader-network-poor',
  'sole-copy',
  'too-few-in-sync',
  'witness-inactive',
  'witness-shares-machine',
  'master-alone',
  'slave-missing',
  'slave-paused',
  'pair-blocked',
  'superseded-data',
  'name-conflict',
  'copy-refused',
  'data-copy',
  'nameserver',
  'floating-address-unheld',
  'floating-address-duplicated',
  'floating-address-unreachable',
  // Log and storage
  'log-damaged',
  'log-lost',
  'loss-accepted',
  'loss-possible',
  'rebuilding',
  'damage-resolved',
  'snapshot-failing',
  'scrub-overdue',
  'archive-missing',
  'archive-damaged',
  'archive-lost',
  'archive-under-replicated',
  'archive-failing',
  // Machine
  'disk-full',
  'disk-filling',
  'inodes-low',
  'disk-slow',
  'disk-hanging',
  'disk-error',
  'replica-disk-full',
  'memory',
  'overload',
  'certificate',
  'certificate-authority',
  'tls-files',
  'clock',
]);

interface Health {
  readonly findings: readonly HealthFinding[];
  readonly notices: readonly HealthFinding[];
  readonly facts: adminProto.NodeFacts;
}

/** What a replica with outdated users shows to one of them, who may have been deleted since. */
export function ownHealth({ findings, notices, facts }: Health): Health {
  const isOwn = ({ code }: HealthFinding): boolean => OWN_CODES.has(code);
  const withheld = finding(
    'findings-withheld',
    {},
    'it withholds findings that are not about itself, because its users may be outdated',
    'to see them, run "raftmq doctor --cluster-secret-file FILE"',
  );
  const isComplete = [...findings, ...notices].every(isOwn);
  return {
    findings: findings.filter(isOwn),
    notices: [...notices.filter(isOwn), ...(isComplete ? [] : [withheld])],
    facts: { ...facts, plaintextHosts: [] },
  };
}
