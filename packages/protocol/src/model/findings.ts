/**
 * The codes of health findings, each with the names of its parameters. A code and its parameters
 * are enough to describe a finding in another language.
 */
export const FINDING_PARAMETERS = {
  joining: [],
  'no-leader': [],
  learning: [],
  recovering: [],
  installing: [],
  'users-unknown': [],
  'catching-up': [],
  behind: [],
  'disk-full': [],
  draining: [],
  'disk-filling': ['usedPercent'],
  'inodes-low': ['usedPercent'],
  'disk-held': ['topic', 'groups'],
  'topic-refused': ['topic', 'groups'],
  'disk-full-soon': ['time'],
  'disk-slow': ['syncMs'],
  'disk-hanging': ['seconds'],
  'replica-disk-full': ['nodeIds'],
  'slave-paused': [],
  'readers-unknown': ['brokerGroups'],
  'unconsumed-deleted': ['topics'],
  'deleted-unread': ['group', 'topic', 'count', 'time'],
  'snapshot-failing': ['reason'],
  rebuilding: ['store'],
  'archive-missing': ['count', 'size'],
  'archive-damaged': ['count'],
  'archive-lost': ['count', 'file'],
  'archive-under-replicated': ['count'],
  'archive-index-large': ['percent'],
  'archive-failing': ['reason'],
  'archive-overdue': ['age'],
  'segment-kept': ['until'],
  'damage-resolved': ['store', 'time'],
  'loss-accepted': ['time'],
  'loss-possible': ['time'],
  'disk-error': ['reason', 'time'],
  'consumer-stuck': ['group', 'cause'],
  'shared-client-id': ['group', 'clientId'],
  'consumer-failing': ['group', 'failed', 'total', 'retrying'],
  'consumers-reconnecting': ['groups'],
  'no-members': ['groups'],
  drained: ['brokerGroup'],
  'drained-unwritable': ['brokerGroup', 'count', 'topic'],
  'join-unfinished': ['brokerGroup'],
  'decommission-unfinished': ['brokerGroup'],
  'floating-address-unheld': ['address'],
  'floating-address-duplicated': ['address', 'replicas'],
  'floating-address-unreachable': ['address'],
  'resets-unavailable': ['reason'],
  'unsubscribed-topic': ['group', 'topic'],
  'dead-lettering': ['group', 'count', 'minutes'],
  's3-failing': ['reason'],
  's3-object-missing': ['count', 'path'],
  's3-foreign-objects': ['count', 'path'],
  's3-backlog': ['count', 'age'],
  memory: [],
  overload: [],
  certificate: ['daysLeft'],
  'certificate-authority': ['daysLeft'],
  'tls-files': ['reason'],
  'tls-refused': ['host', 'server', 'reason'],
  'wrong-port': ['host'],
  clock: ['differenceSeconds'],
  'name-conflict': ['address'],
  'copy-refused': ['address'],
  'data-copy': ['dataDir'],
  'setting-unsaved': ['name', 'value'],
  nameserver: ['addresses'],
  'passwords-unreadable': ['count', 'users'],
  'findings-withheld': [],
  'no-super-user': [],
  'short-password': ['count', 'length'],
  'admin-reset': [],
  'migration-unfinished': ['topics', 'count'],
  'routes-omitted': ['topics'],
  'topic-limit': [],
  'follower-silent': ['nodeId'],
  'follower-behind': ['nodeId', 'lagEntries'],
  'failover-at-risk': ['members', 'causes'],
  'single-failure': ['members'],
  'follower-disk-slow': ['nodeId'],
  'follower-network-slow': ['nodeId'],
  'leader-network-poor': ['nodeId'],
  'sole-copy': ['nodeId', 'otherId'],
  'too-few-in-sync': ['otherId'],
  'witness-inactive': ['nodeId'],
  'witness-shares-machine': ['machine'],
  'master-alone': [],
  'slave-missing': [],
  'pair-blocked': ['reason'],
  'superseded-data': ['directory'],
  'log-damaged': ['count', 'fromIndex'],
  'log-lost': ['count', 'fromIndex'],
  'scrub-overdue': ['age'],
  'transactions-parked': ['count'],
  'subscriptions-differ': ['group'],
  'lane-problem': ['group', 'cause'],
  'client-refused': ['user', 'host', 'reason', 'resource', 'action', 'remedy'],
  'client-would-be-refused': ['user', 'host', 'reason', 'resource', 'action', 'remedy'],
  'quota-exceeded': ['user', 'host', 'reason', 'resource', 'action', 'remedy'],
  'namesrv-share-reached': ['namesrv', 'holder', 'table', 'held', 'limit'],
  'share-reached': ['user', 'table', 'held', 'limit'],
  'group-down': ['responding', 'replicas', 'verdict', 'members', 'loss', 'time'],
  'master-down': ['brokerGroup'],
  'replica-down': ['address'],
  'replica-refuses': ['address', 'reason'],
  'address-unreachable': ['address', 'reachedAt'],
  'not-examined': ['error'],
  'leader-unsteady': ['count', 'minutes'],
  'versions-differ': ['versions'],
  'upgrade-pending': ['formatVersion', 'targetFormatVersion'],
  unreachable: ['error'],
} as const;

/** Identifies the kind of a finding. A newer broker may report a code that is not listed. */
export type FindingCode = keyof typeof FINDING_PARAMETERS;

/**
 * The codes of the findings that can be failing. For each, a test produces the outage, follows the
 * remedy with `followAdvice`, and sees the outage end.
 */
export const OUTAGE_CODES = [
  'unreachable',
  'group-down',
  'master-down',
  'slave-missing',
  'too-few-in-sync',
  'drained-unwritable',
  'routes-omitted',
  'migration-unfinished',
  'disk-full',
  'replica-disk-full',
  'topic-refused',
  'disk-hanging',
  'rebuilding',
  'log-lost',
  'archive-missing',
  'archive-damaged',
  'archive-lost',
  's3-object-missing',
  'memory',
  'overload',
  'certificate',
  'certificate-authority',
  'passwords-unreadable',
] as const satisfies readonly FindingCode[];

/** The code of a finding that can be failing. */
export type OutageCode = (typeof OUTAGE_CODES)[number];

/** The values of the parameters that a code requires. */
type FindingParameters<Code extends FindingCode> = Readonly<
  Record<(typeof FINDING_PARAMETERS)[Code][number], string | number>
>;

/** A problem that a health check found. */
export interface HealthFinding {
  /** A stable identifier, such as `replica-down`. The guide to alerts lists all codes. */
  readonly code: FindingCode;
  /** The values that `what` and `remedy` mention, by name. */
  readonly parameters: Readonly<Record<string, string>>;
  /** Whether client requests fail because of the problem. */
  readonly failing: boolean;
  /** A description of the problem, in English. */
  readonly what: string;
  /** What to do about the problem, in English. */
  readonly remedy: string;
}

/**
 * Creates a finding. The compiler checks that it has the parameters of its code, and that it is
 * failing only with one of the {@link OUTAGE_CODES}.
 */
export function finding<Code extends FindingCode>(
  code: Code,
  values: FindingParameters<Code>,
  what: string,
  remedy: string,
  failing: [Code] extends [OutageCode] ? boolean : false = false,
): HealthFinding {
  const entries = Object.entries(values).map(([name, value]) => [name, String(value)] as const);
  return { code, parameters: Object.fromEntries(entries), failing, what, remedy };
}
