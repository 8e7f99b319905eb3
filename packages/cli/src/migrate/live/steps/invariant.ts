/*
 * The invariant of a migration, and the only place that checks it:
 *
 *   Outside an announced pause, every topic has a writable queue at every NameServer, and every queue
 *   that holds messages is readable.
 *
 * `refusalOf` decides before each change, and `violationsOf` reports on the routes as they are. Like
 * all of this folder, they are pure functions of what a command has read.
 */
import {
  type ClusterMigration,
  isPaused,
  READ_WRITE,
  READABLE,
  shownQueues,
  type TopicMigration,
  WRITABLE,
} from '@raftmq/protocol';

/** A topic's record, stored or not. */
export type TopicState = Omit<TopicMigration, 'changedAtMs'>;

/** Permission bits by broker group. */
export type Permissions = ReadonlyMap<string, number>;

/** A topic of an application in both clusters. */
export interface TopicView {
  readonly name: string;
  /** null before the join, and after RaftMQ has left. */
  readonly cluster: Pick<ClusterMigration, 'isFinishing' | 'except'> | null;
  /** null before the first switch. */
  readonly record: TopicState | null;
  /** The topic's permission at the running old brokers that have it. */
  readonly old: Permissions;
  /** The setting `brokerPermission` of the running old brokers. */
  readonly brokerPermissions: Permissions;
  /** The topic's permission in RaftMQ, of which routes may show only a part. */
  readonly fresh: Permissions;
  /** By the address of each NameServer that has responded: the broker groups that have a master. */
  readonly routes: ReadonlyMap<string, Permissions>;
  readonly hasAllNameservers: boolean;
}

const PERMISSION_TEXTS: Readonly<Record<number, string>> = {
  0: 'closed',
  [WRITABLE]: 'write-only',
  [READABLE]: 'read-only',
  [READ_WRITE]: 'readable and writable',
};

/** The broker groups that have a permission bit. */
export function having(bit: number, permissions: Permissions): string[] {
  return [...permissions].flatMap(([name, bits]) => ((bits & bit) === 0 ? [] : name));
}

/** The route that the brokers of both clusters register. */
export function registered(view: TopicView): Permissions {
  const { name, cluster, record, old, brokerPermissions, fresh } = view;
  const route = new Map<string, number>();
  for (const [broker, bits] of old)
    route.set(broker, bits & brokerPermissions.get(broker)! & READ_WRITE);
  const shown = cluster && shownQueues(cluster, name, record);
  if (shown !== null)
    for (const [broker, bits] of fresh) route.set(broker, bits & shown.permission);
  return route;
}

/** The permission that an old broker group had for the topic before its switch. */
export function originalPermission({ oldPermissions }: TopicState, broker: string): number {
  return oldPermissions.find(({ brokerGroup }) => brokerGroup === broker)?.permission ?? READ_WRITE;
}

/** The view once the record is stored, and the old brokers have the permissions that its phase needs. */
export function inPhase(view: TopicView, record: TopicState): TopicView {
  const { phase, order } = record;
  const withheld =
    phase === 'preparing' || phase === 'rolled-back'
      ? 0
      : phase !== 'rolling-back'
        ? WRITABLE
        : // An old broker can hold messages back only from all consumer groups at once.
          order === 'none'
          ? 0
          : READABLE;
  const old = [...view.old.keys()].map(
    (broker) => [broker, originalPermission(record, broker) & ~withheld] as const,
  );
  return { ...view, record, old: new Map(old) };
}

/** A broker group that a route shows with another permission than it registers. */
export interface Difference {
  readonly broker: string;
  readonly isAbsent: boolean;
  readonly text: string;
}

/** How the routes differ from what the brokers register. */
export function differencesOf(view: TopicView): Difference[] {
  const wanted = [...registered(view)];
  return [...view.routes].flatMap(([address, route]) =>
    wanted.flatMap(([broker, bits]) => {
      const actual = route.get(broker);
      const whole = (view.brokerPermissions.get(broker) ?? READ_WRITE) & READ_WRITE;
      // In release 4, a restricted broker registers its own permission for every topic.
      if (actual === bits || (whole !== READ_WRITE && actual === whole)) return [];
      const text = `the route at ${address} has ${broker} as ${PERMISSION_TEXTS[actual ?? -1] ?? 'absent'}, not as ${PERMISSION_TEXTS[bits]}`;
      return { broker, isAbsent: actual === undefined, text };
    }),
  );
}

/**
 * Decides whether a change keeps the invariant. It may close queues only if the routes show others as
 * writable already: a change that opens queues counts only once it has been seen.
 *
 * @param before with the routes as they are now
 * @param isAtomic whether the NameServers are told the whole result at once
 * @returns why the change must not be made now; null if it may
 */
export function refusalOf(before: TopicView, after: TopicView, isAtomic = false): string | null {
  const now = registered(before);
  const next = registered(after);
  const losing = (bit: number): string[] =>
    having(bit, now).filter((broker) => ((next.get(broker) ?? 0) & bit) === 0);
  // An ordered rollback announces its pause of the consumers. RaftMQ leaves only once it is drained.
  const mayHide = (broker: string): boolean =>
    after.old.has(broker) ? (after.record?.order ?? 'none') !== 'none' : after.cluster === null;
  const hidden = losing(READABLE).find((broker) => !mayHide(broker));
  if (hidden !== undefined) return `its queues at ${hidden} would become unreadable`;

  // RaftMQ takes the sends when a pause runs out.
  const [wasPause, isPause] = [before, after].map(
    ({ record }) => record !== null && isPaused(record.phase),
  );
  const closed = [
    ...losing(WRITABLE),
    ...(wasPause && !isPause ? having(WRITABLE, before.fresh) : []),
  ].filter((broker) => !having(WRITABLE, next).includes(broker));
  if (closed.length === 0) return null;
  const successors = having(WRITABLE, isPause ? after.fresh : next);
  if (successors.length === 0) return 'it would have no writable queue';
  // The old brokers register also at a NameServer that RaftMQ cannot reach.
  const closesOld = closed.some((broker) => before.old.has(broker));
  if (before.routes.size === 0 || (closesOld && !before.hasAllNameservers))
    return 'the route at a NameServer that does not respond is unknown';
  for (const [address, route] of before.routes) {
    const usable = isPause || isAtomic ? [...route.keys()] : having(WRITABLE, route);
    if (!successors.some((broker) => usable.includes(broker)))
      return `the route at ${address} does not have ${successors.join(' or ')} as writable yet`;
  }
  return null;
}

/**
 * How the routes break the invariant, one sentence each. A topic that the operator has made read-only
 * or unreadable does not count.
 *
 * @param isLeased whether a command is running, which announces and ends the pauses of consumers
 */
export function violationsOf(view: TopicView, isLeased: boolean): string[] {
  const { record, routes } = view;
  const isOrdered = record !== null && record.order !== 'none';
  const mayHideOld = isLeased && isOrdered && record.phase !== 'rolled-back';
  const originals = record === null ? view : inPhase(view, { ...record, phase: 'rolled-back' });
  const intended = record === null ? view : inPhase(view, record);
  const unrestricted = new Map([...view.old.keys()].map((broker) => [broker, READ_WRITE]));
  // A broker that is down or read-only as a whole does not excuse a topic without a writable queue.
  const takesSends =
    having(WRITABLE, registered({ ...intended, brokerPermissions: unrestricted })).length > 0 ||
    (record?.oldPermissions.some(({ permission }) => (permission & WRITABLE) !== 0) === true &&
      having(WRITABLE, view.fresh).length > 0);
  const mayPause = record !== null && isPaused(record.phase);
  const found: string[] = [];
  for (const [address, route] of routes) {
    if (takesSends && !mayPause && having(WRITABLE, route).length === 0)
      found.push(`it has no writable queue at ${address}`);
    const readable = having(READABLE, route);
    for (const broker of having(READABLE, registered(originals)))
      if (!readable.includes(broker) && !(mayHideOld && view.old.has(broker) && route.has(broker)))
        found.push(`its queues at ${broker} are not readable at ${address}`);
  }
  if (!isLeased && record?.phase === 'switching' && record.heldGroups.length > 0)
    found.push(`no command is running that would release ${record.heldGroups.join(', ')}`);
  return found;
}
