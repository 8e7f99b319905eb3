/* How each kind of resource is read from a cluster, checked against it, and changed. */
import { isMqError, MqError } from '@raftmq/base';
import {
  type MetadataChange,
  type AdminClient,
  type ConsumerGroupInfo,
  type Identity,
  type Lane,
  type Quota,
  type TopicInfo,
  type TopicStatus,
  requireComplete,
} from '@raftmq/client';
import {
  checkGroupName,
  checkQuotaLimit,
  checkQuotaName,
  filterType,
  isGroupTopic,
  isMirrorGroup,
  isSystemTopic,
  parseMessageFilter,
  QUOTA_LIMITS,
  topicAttributes,
  topicLimits,
} from '@raftmq/protocol';
import { countFailed } from '../failed-messages.js';
import { groupContents, topicContents, unconsumedIn } from '../losses.js';
import { counted } from '../output.js';
import {
  type Fields,
  GROUP_FIELDS,
  LANE_FIELDS,
  type LaneSpec,
  positionOf,
  QUOTA_FIELDS,
  TOPIC_FIELDS,
  type TopicSpec,
  USER_FIELDS,
  type UserSpec,
} from './fields.js';

const NEW_TOPIC = { type: 'NORMAL', queues: 8, permission: 6 } as const;
const LOSS_REMEDY = 'to accept that, add --allow-message-loss';

/** A cluster whose broker groups are all up. */
export interface Cluster {
  readonly admin: AdminClient;
  /** Ascending. */
  readonly brokerGroups: readonly string[];
  readonly identity: Identity;
  readonly allowsLoss: boolean;
  readonly warn: (text: string) => void;
}

/** The fields that the input gives. The others keep their values. */
export type Given<Spec> = Partial<Spec> & { readonly name: string; readonly password?: string };

/** `Stored` is a resource as the cluster has it. */
export interface Kind<
  Spec extends { readonly name: string } = { readonly name: string },
  Stored extends Given<Spec> = Given<Spec>,
> {
  /** The top-level YAML key. */
  readonly section: string;
  readonly noun: string;
  readonly fields: Fields<Spec>;
  /** The fields that identify a resource. */
  readonly idFields: readonly string[];
  /** Validates the fields together. @throws MqError */
  check?(given: Given<Spec>): void;
  /** Leaves out what brokers and tools maintain themselves. */
  load(cluster: Cluster, isWanted: (name: string) => boolean): Promise<Stored[]>;
  /** @throws MqError if the cluster has a resource that a file cannot declare */
  checkExport?(cluster: Cluster): Promise<void>;
  /** Respells the input as `load` would. */
  normalize?(cluster: Cluster, given: Given<Spec>): Given<Spec>;
  /** Why a change must not be made, or null. A `given` of null is a deletion. */
  refusal?(
    cluster: Cluster,
    stored: Stored | null,
    given: Given<Spec> | null,
  ): Promise<string | null>;
  /** The stored data that a change destroys. A `given` of null is a deletion. */
  losses?(cluster: Cluster, stored: Stored, given: Given<Spec> | null): Promise<string[]>;
  /** @param changed the identifying fields, and the fields that change */
  put(cluster: Cluster, stored: Stored | null, changed: Given<Spec>): Promise<unknown>;
  remove(cluster: Cluster, stored: Stored): Promise<unknown>;
}

interface StoredTopic extends TopicSpec {
  readonly messages: number;
}

const topics: Kind<TopicSpec, StoredTopic> = {
  section: 'topics',
  noun: 'topic',
  fields: TOPIC_FIELDS,
  idFields: ['name'],
  check: ({ queues = Infinity, minReadQueues = 0 }) => {
    if (minReadQueues > 0 && minReadQueues <= queues)
      throw new MqError(
        'BAD_REQUEST',
        'minReadQueues must be none, or above the number that queues gives',
      );
  },
  load: async (cluster, isWanted) => {
    const found = new Map<string, { topic: TopicInfo; owners: string[]; messages: number }>();
    for (const { brokerGroup, topic, queues } of await cluster.admin.topics.list()) {
      if (isSystemTopic(topic.name) || isGroupTopic(topic.name) || !isWanted(topic.name)) continue;
      const one = found.get(topic.name) ?? { topic, owners: [], messages: 0 };
      found.set(topic.name, one);
      one.owners.push(brokerGroup);
      for (const { minOffset, maxOffset } of queues) one.messages += maxOffset - minOffset;
    }
    return Array.from(found.values(), ({ topic, owners, messages }) => ({
      ...topic,
      ...topicAttributes.pick(topic),
      brokerGroups: placementOf(cluster, owners.sort()),
      messages,
    }));
  },
  normalize: (cluster, given) =>
    given.brokerGroups === undefined
      ? given
      : { ...given, brokerGroups: placementOf(cluster, given.brokerGroups) },
  refusal: async (cluster, stored, changed) => {
    if (changed === null) return cluster.allowsLoss ? null : topicDeletionRefusal(cluster, stored!);
    const targets = targetsOf(cluster, stored, changed);
    const unknown = targets.find((name) => !cluster.brokerGroups.includes(name));
    if (unknown !== undefined)
      return `there is no broker group ${unknown}; the cluster has ${cluster.brokerGroups.join(', ')}`;
    if (stored === null) return null;
    const left = targetsOf(cluster, stored, stored).find((name) => !targets.includes(name));
    if (left !== undefined)
      return `its queues cannot be removed from broker group ${left}; add that to brokerGroups`;
    if (stored.type === 'LITE' && changed.queues !== undefined)
      return 'the number of queues of a LITE topic cannot change';
    return !cluster.allowsLoss && (await keepsLess(cluster, stored, changed))
      ? `a lower retention can delete its ${counted(stored.messages, 'message')}, consumed or not; ${LOSS_REMEDY}`
      : null;
  },
  losses: async (cluster, stored, changed) => {
    if (changed === null) return topicContents(cluster.admin, stored.name);
    if (!(await keepsLess(cluster, stored, changed))) return [];
    return [
      `those of its ${counted(stored.messages, 'message')} that exceed the new retention`,
      ...(await unconsumedIn(cluster.admin, stored.name, Infinity)),
    ];
  },
  put: async (cluster, stored, changed) => {
    const { topics: api } = cluster.admin;
    const { name, ...fields } = changed;
    // A user who may only update a topic can change its limits.
    if (stored !== null && Object.keys(fields).every((field) => field in topicLimits.defaults))
      return api.setRetention(name, topicLimits.pick(changed, stored));
    const { type, queues, permission, minReadQueues = 0 } = { ...NEW_TOPIC, ...stored, ...changed };
    const topic = {
      ...changed,
      type,
      queues,
      permission,
      minReadQueues: Math.max(queues, minReadQueues),
    };
    const targets = targetsOf(cluster, stored, changed);
    for (const brokerGroup of placementOf(cluster, targets) === 'all' ? [undefined] : targets)
      await api.createOrUpdate(topic, { brokerGroup });
    return null;
  },
  remove: ({ admin }, { name }) => admin.topics.delete(name),
};

function placementOf(
  cluster: Cluster,
  names: TopicSpec['brokerGroups'],
): TopicSpec['brokerGroups'] {
  return String(names) === String(cluster.brokerGroups) ? 'all' : names;
}

function targetsOf(
  cluster: Cluster,
  stored: StoredTopic | null,
  changed: Given<TopicSpec>,
): readonly string[] {
  const names = changed.brokerGroups ?? stored?.brokerGroups ?? 'all';
  return names === 'all' ? cluster.brokerGroups : names;
}

/** Delayed and transactional messages are in no queue yet, so these types never count as empty. */
async function topicDeletionRefusal(
  { admin }: Cluster,
  { name, type }: StoredTopic,
): Promise<string | null> {
  const { messages } = requireComplete(await admin.topics.inspect(name)).summary;
  if (messages > 0) return `its ${counted(messages, 'message')} would be deleted; ${LOSS_REMEDY}`;
  if (['DELAY', 'TRANSACTION', 'MIXED'].includes(type))
    return `a ${type} topic can have pending messages, which would be deleted; ${LOSS_REMEDY}`;
  // The topic may have had another type.
  if (!(await hasPendingMessages(admin, name))) return null;
  return `its delayed messages or undecided transactions would be deleted; ${LOSS_REMEDY}`;
}

/** @throws MqError HA_NOT_AVAILABLE if a broker group does not respond */
async function hasPendingMessages(admin: AdminClient, topic: string): Promise<boolean> {
  const { transactions } = requireComplete(await admin.transactions.list({ topic, limit: 1 }));
  if (transactions.length > 0) return true;
  for (let cursor: string | undefined; ;) {
    const page = requireComplete(await admin.delayedMessages.list({ topic, count: 1, cursor }));
    if (page.messages.length > 0) return true;
    if (page.cursor === null) return false;
    cursor = page.cursor;
  }
}

/** Whether the topic has messages, and the change lowers its retention. */
async function keepsLess(
  cluster: Cluster,
  stored: StoredTopic,
  changed: Given<TopicSpec>,
): Promise<boolean> {
  if (stored.messages === 0) return false;
  return (
    (changed.retentionBytes || Infinity) < (stored.retentionBytes || Infinity) ||
    isAgeLowered(cluster, stored.retentionMs, changed.retentionMs)
  );
}

/** 0 stands for the default of the brokers. If the caller may not read that, any change can lower it. */
async function isAgeLowered({ admin }: Cluster, fromMs: number, toMs = fromMs): Promise<boolean> {
  if (toMs === fromMs || (fromMs > 0 && toMs > 0)) return toMs < fromMs;
  try {
    const { settings } = await admin.settings.list();
    return settings.some(
      ({ name, value }) =>
        name === 'retentionMs' && (toMs || Number(value)) < (fromMs || Number(value)),
    );
  } catch (error) {
    if (isMqError(error) && ['FORBIDDEN', 'UNAUTHORIZED'].includes(error.code)) return true;
    throw error;
  }
}

const consumerGroups: Kind<ConsumerGroupInfo, ConsumerGroupInfo> = {
  section: 'consumerGroups',
  noun: 'consumer group',
  fields: GROUP_FIELDS,
  idFields: ['name'],
  load: async ({ admin }) => {
    const groups = new Map(
      (await admin.consumerGroups.list()).map(({ group }) => [group.name, group]),
    );
    // Declared as an ordinary group, a lane would get every message.
    for (const { name } of await lanesOf(admin)) groups.delete(name);
    return [...groups.values()].filter(({ name }) => !isMirrorGroup(name) && !isReserved(name));
  },
  refusal: async ({ admin, allowsLoss }, stored, changed) => {
    if (changed !== null) return allowsLoss ? null : rebindingRefusal(admin, stored, changed);
    const { members, deadLetters, lag, lane } = requireComplete(
      await admin.consumerGroups.inspect(stored!.name),
    ).summary;
    if (lane !== null) return `it has the lane ${lane.name}; close that first`;
    if (members > 0)
      return `it has ${counted(members, 'connected consumer')}; stop its consumers first`;
    if (allowsLoss) return null;
    if (lag > 0) return `its backlog of ${counted(lag, 'message')} would be lost; ${LOSS_REMEDY}`;
    const parent = await liteParentOf(admin, stored!);
    if (parent !== null)
      return `it may have a backlog in the lite topics of ${parent}, which would be lost; ${LOSS_REMEDY}`;
    // The retries of remoting consumers are not part of the lag until they are due.
    const { retries } = await countFailed(admin, stored!.name);
    return deadLetters + retries > 0
      ? `its ${counted(deadLetters, 'dead letter')} and ${counted(retries, 'retrying message')} would be deleted; ${LOSS_REMEDY}`
      : null;
  },
  losses: async ({ admin }, { name }, changed) =>
    changed === null ? groupContents(admin, name) : [],
  // A maxAttempts of 0 selects the brokers' default.
  put: ({ admin }, stored, changed) =>
    admin.consumerGroups.createOrUpdate({ fifo: false, maxAttempts: 0, ...stored, ...changed }),
  remove: ({ admin }, { name }) => admin.consumerGroups.delete(name),
};

const lanes: Kind<LaneSpec, LaneSpec> = {
  section: 'lanes',
  noun: 'lane',
  fields: LANE_FIELDS,
  idFields: ['name'],
  check: ({ name, group, where = null, percent = null }) => {
    checkGroupName(name);
    if (group === undefined || (where === null) === (percent === null))
      throw new MqError('BAD_REQUEST', 'a lane needs the key "of", and either where or percent');
    if (where !== null) parseMessageFilter(filterType.SQL, where);
  },
  load: async ({ admin }) =>
    (await lanesOf(admin))
      .filter(({ state }) => state.startsWith('open'))
      .map((lane) => ({ ...lane, unordered: true })),
  // Declared as open, the lane would undo its close. Omitted, it would look finished.
  checkExport: async ({ admin }) => {
    const lane = (await lanesOf(admin)).find(({ state }) => state === 'closing');
    if (lane !== undefined)
      throw new MqError(
        'PRECONDITION_FAILED',
        `cannot export lane ${lane.name}, because it is still closing; wait for "raftmq lane close ${lane.name}", or select other sections with --only`,
      );
  },
  // Only the confirmation has an effect.
  normalize: (_, { unordered, ...given }) => ({
    where: null,
    percent: null,
    ...given,
    ...(unordered === true && { unordered }),
  }),
  refusal: (_, stored, changed) =>
    Promise.resolve(
      stored !== null && changed?.group !== undefined
        ? `it is a lane of ${stored.group}; close it first`
        : null,
    ),
  // The group gets everything that the lane has not consumed.
  losses: () => Promise.resolve([]),
  put: (cluster, stored, changed) =>
    report(cluster, cluster.admin.lanes.open({ ...stored!, ...changed })),
  remove: ({ admin }, { name }) => admin.lanes.close(name),
};

async function lanesOf(admin: AdminClient): Promise<readonly Lane[]> {
  return requireComplete(await admin.lanes.list()).lanes;
}

/** A bound group keeps the lite topics that it has not read from expiring. */
async function rebindingRefusal(
  admin: AdminClient,
  stored: ConsumerGroupInfo | null,
  changed: Given<ConsumerGroupInfo>,
): Promise<string | null> {
  const bound = stored?.liteBindTopic;
  if (bound === undefined || changed.liteBindTopic === undefined) return null;
  return (await admin.topics.describe(bound)).some(hasLiteMessages)
    ? `it may have a backlog in the lite topics of ${bound}, which could then expire; ${LOSS_REMEDY}`
    : null;
}

function hasLiteMessages({ topic, queues }: TopicStatus): boolean {
  return topic.type === 'LITE' && queues.some((one) => one.maxOffset > one.minOffset);
}

/** A LITE topic with messages that the group may read. Its lag omits idle lite topics. */
async function liteParentOf(admin: AdminClient, group: ConsumerGroupInfo): Promise<string | null> {
  const filled = (await admin.topics.list()).filter(hasLiteMessages);
  for (const topic of new Set(filled.map((one) => one.topic.name))) {
    if (group.liteWildcard === true) return topic;
    for (const part of await admin.copies.describe({ topic, withOffsets: true })) {
      const isReader = part.topics[0]?.readers.some((one) => one.group === group.name) === true;
      if (isReader || (part.isDown && part.state !== 'left')) return topic;
    }
  }
  return null;
}

function isReserved(group: string): boolean {
  try {
    checkGroupName(group);
    return false;
  } catch {
    return true;
  }
}

export const users: Kind<UserSpec, UserSpec> = {
  section: 'users',
  noun: 'user',
  fields: USER_FIELDS,
  idFields: ['name'],
  load: async ({ admin }) => {
    const found = new Map<string, UserSpec & { acl: UserSpec['acl'][number][] }>();
    for (const { name, type, enabled } of await admin.access.listUsers())
      found.set(name, { name, type, enabled, acl: [] });
    for (const { user, ...entry } of await admin.access.listAcls())
      found.get(user)?.acl.push(entry);
    return [...found.values()];
  },
  refusal: async ({ admin, identity }, stored, changed) => {
    if (
      identity.user?.type === 'Normal' &&
      identity.mode === 'enforce' &&
      [stored?.type, changed?.type].includes('Super')
    )
      return 'only a Super user can create, change or delete a Super user';
    if (stored !== null) {
      const locksOut = changed?.enabled === false || changed?.type === 'Normal';
      return locksOut && stored.name === identity.user?.name
        ? 'you cannot disable or demote the user that runs this command'
        : null;
    }
    if (changed!.password === undefined)
      return 'a new user needs a password: give passwordEnv or passwordFile, or a file with the name of the user in --password-dir';
    const { replicas } = await admin.access.passwordKeys();
    return replicas.some(({ keyIds }) => keyIds.length === 0)
      ? 'brokers need a cluster secret to store passwords; set clusterSecretFile'
      : null;
  },
  put: async (cluster, stored, { acl, ...account }) => {
    const { access } = cluster.admin;
    const { name } = account;
    if (stored === null)
      return report(
        cluster,
        access.createUser({ ...account, password: account.password!, acl: acl ?? [] }),
      );
    if (acl !== undefined) {
      // Granting first keeps running clients authorized throughout.
      if (acl.length > 0) await report(cluster, access.grant(name, acl, { replace: true }));
      const kept = new Set(acl.map(positionOf));
      const revoked = stored.acl.filter((entry) => !kept.has(positionOf(entry)));
      if (revoked.length > 0)
        await report(
          cluster,
          access.revoke(
            name,
            revoked.map(({ resource, policy }) => ({ resource, policy })),
          ),
        );
    }
    if (Object.keys(account).length > 1) await report(cluster, access.updateUser(name, account));
  },
  remove: (cluster, { name }) => report(cluster, cluster.admin.access.deleteUser(name)),
};

async function report({ warn }: Cluster, change: Promise<MetadataChange>): Promise<void> {
  for (const warning of (await change).warnings) warn(warning);
}

const quotas: Kind<Quota, Quota> = {
  section: 'quotas',
  noun: 'quota',
  fields: QUOTA_FIELDS,
  idFields: ['kind', 'name'],
  check: ({ kind, name, limits = {} }) => {
    checkQuotaName(kind!, name);
    for (const [limit, max] of Object.entries(limits))
      checkQuotaLimit(kind!, limit, max === 'unlimited' ? Infinity : max);
  },
  load: async ({ admin }) =>
    (await admin.quotas.list()).quotas.filter(({ limits }) => Object.keys(limits).length > 0),
  refusal: (_, __, changed) =>
    Promise.resolve(
      changed !== null && changed.limits === undefined ? 'a new quota needs limits' : null,
    ),
  put: ({ admin }, stored, { kind, name, limits }) => {
    const removed = QUOTA_LIMITS.filter((limit) => stored?.limits[limit] !== undefined);
    return admin.quotas.set(kind!, name, {
      ...Object.fromEntries(removed.map((limit) => [limit, null])),
      ...limits,
    });
  },
  remove: ({ admin }, { kind, name }) => admin.quotas.delete(kind, name),
};

/** In the order of an export. */
export const KINDS = [topics, consumerGroups, lanes, users, quotas] as unknown as readonly Kind[];
