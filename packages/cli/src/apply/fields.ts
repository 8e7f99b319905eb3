/*
 * The YAML spelling of every field. Each table is typed by the admin client's own definition, so a
 * new field there does not compile until it has a row here.
 */
import { checkUserName, parseAclEntry, POLICY_TYPES } from '@raftmq/auth';
import {
  type AclEntry,
  type ConsumerGroupInfo,
  type NewUser,
  type Lane,
  type Quota,
  roleEntries,
  ROLES,
  type TopicInfo,
  UNLIMITED_RETENTION_MS,
} from '@raftmq/client';
import {
  type AttributeSet,
  checkGroupName,
  checkRetryPolicy,
  checkTopicName,
  consumeLimits,
  groupOptions,
  isGroupTopic,
  QUOTA_KINDS,
  QUOTA_LIMITS,
  type RetryPolicy,
  TOPIC_QUEUES_MAX,
  topicOptions,
  topicTypes,
} from '@raftmq/protocol';
import { bytesOf } from '../output.js';
import { durationMsOf, timeOf } from '../times.js';
import { type Value } from './input.js';

export interface Field<T> {
  /** The YAML key, if it differs from the name of the field. */
  readonly key?: string;
  read(value: Value): T;
  /** Returns what `read` takes. Equal values are written alike. Default: the value itself. */
  write?(value: T): unknown;
}

export type Fields<Spec> = { readonly [Name in keyof Required<Spec>]: Field<Spec[Name]> };

export interface TopicSpec extends Required<TopicInfo> {
  readonly brokerGroups: readonly string[] | 'all';
}
export type UserSpec = Required<Omit<NewUser, 'password' | 'acl'>> & {
  readonly acl: readonly AclEntry[];
};

const PERMISSIONS = new Map([
  [6, 'rw'],
  [4, 'r'],
  [2, 'w'],
  [0, 'none'],
]);
const DURATION_UNITS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 };
const SIZE_UNITS = { TiB: 1024 ** 4, GiB: 1024 ** 3, MiB: 1024 ** 2, KiB: 1024, B: 1 };

/** An amount that needs its unit, and is written without rounding. */
function withUnit(
  units: Readonly<Record<string, number>>,
  parse: (text: string) => number | null,
  example: string,
): Required<Omit<Field<number>, 'key'>> {
  return {
    read: (value) => {
      const amount = parse(String(value.raw));
      return Number.isSafeInteger(amount)
        ? amount!
        : value.fail(`must have a unit, as in ${example}`);
    },
    write: (amount) => {
      const [unit, size] = Object.entries(units).find(([, one]) => amount % one === 0)!;
      return `${amount / size}${unit}`;
    },
  };
}

const duration = withUnit(DURATION_UNITS, durationMsOf, '500ms, 30s, 12h or 3d');
const size = withUnit(SIZE_UNITS, bytesOf, '500MiB or 2GiB');
const flag: Field<boolean> = { read: (value) => value.boolean() };

function retentionLimit(key: string, amount: typeof size, unlimited: number): Field<number> {
  const words = Object.entries({ none: 0, unlimited });
  return {
    key,
    read: (value) =>
      words.find(([word]) => word === value.raw)?.[1] ??
      (amount.read(value) || value.fail('must be above 0, or none, or unlimited')),
    write: (limit) => words.find(([, one]) => one === limit)?.[0] ?? amount.write(limit),
  };
}

/** Spells each attribute of a set as its name and its plain value. */
function plainFields<Values extends object>(set: AttributeSet<Values>): Fields<Values> {
  const fields = set.names.map((name) => {
    const {
      initial,
      min = 0,
      max = 0,
    }: { initial: unknown; min?: number; max?: number } = set.attributes[name];
    const field: Field<unknown> = {
      read: (value) => {
        if (typeof initial === 'boolean') return value.boolean();
        if (typeof initial === 'number') return value.integer(min, max);
        return value.text();
      },
      write: (given) => given ?? initial,
    };
    return [name, field] as const;
  });
  return Object.fromEntries(fields) as Fields<Values>;
}

function nameField(check: (name: string) => void): Field<string> {
  return {
    read: (value) => {
      value.checked(() => check(value.text()));
      return value.text();
    },
  };
}

const texts = (value: Value | undefined): string[] => value?.list().map((one) => one.text()) ?? [];

export const TOPIC_FIELDS: Fields<TopicSpec> = {
  name: {
    read: (value) =>
      isGroupTopic(value.text())
        ? value.fail('brokers create retry and dead-letter topics; declare the consumer group')
        : nameField(checkTopicName).read(value),
  },
  type: { read: (value) => value.choice(topicTypes) },
  queues: { read: (value) => value.integer(1, TOPIC_QUEUES_MAX) },
  minReadQueues: {
    read: (value) => (value.raw === 'none' ? 0 : value.integer(1, TOPIC_QUEUES_MAX)),
    write: (count) => count || 'none',
  },
  permission: {
    read: (value) =>
      [...PERMISSIONS].find(([bits, word]) => value.raw === bits || value.raw === word)?.[0] ??
      value.fail(`must be one of ${[...PERMISSIONS.values()].join(', ')}`),
    write: (bits) => PERMISSIONS.get(bits & 6),
  },
  retentionMs: retentionLimit('retention', duration, UNLIMITED_RETENTION_MS),
  retentionBytes: retentionLimit('retentionSize', size, 0),
  ...plainFields(topicOptions),
  brokerGroups: {
    read: (value) => {
      if (value.raw === 'all') return 'all';
      const names = [...new Set(texts(value))].sort();
      return names.length > 0 ? names : value.fail('must name a broker group, or be all');
    },
  },
};

export const GROUP_FIELDS: Fields<ConsumerGroupInfo> = {
  name: nameField(checkGroupName),
  fifo: flag,
  maxAttempts: { read: (value) => value.integer(1, consumeLimits.groupAttemptsMax) },
  retryPolicy: {
    read: (value) => {
      if (value.raw === 'default') return undefined;
      const policy = retryPolicyOf(value);
      value.checked(() => checkRetryPolicy(policy));
      return policy;
    },
    write: (policy) => {
      if (policy === undefined) return 'default';
      if (policy.kind === 'list') return { waits: policy.waitsMs.map(duration.write) };
      const { initialMs, maxMs, multiplier } = policy;
      return { initial: duration.write(initialMs), max: duration.write(maxMs), multiplier };
    },
  },
  consumeFrom: {
    read: (value) => {
      const text = String(value.raw);
      if (text === 'first' || text === 'last') return { kind: text };
      // A relative or local time would differ from run to run.
      const timestampMs = /^\d{4}-.*T.*(Z|[+-]\d\d:\d\d)$/.test(text) ? timeOf(text, 0) : null;
      if (timestampMs !== null) return { kind: 'timestamp', timestampMs };
      return value.fail(
        'must be first, last, or a time with its zone, such as 2026-01-31T12:00:00Z',
      );
    },
    write: (from) =>
      from?.kind === 'timestamp'
        ? new Date(from.timestampMs).toISOString()
        : (from?.kind ?? 'first'),
  },
  consumeEnabled: { ...flag, write: (isEnabled) => isEnabled ?? true },
  liteWildcard: { ...flag, write: (isWildcard) => isWildcard ?? false },
  ...plainFields(groupOptions),
  liteBindTopic: {
    read: (value) => (value.raw === '' ? '' : nameField(checkTopicName).read(value)),
    write: (topic) => topic ?? '',
  },
};

function retryPolicyOf(value: Value): RetryPolicy {
  const exponential = ['initial', 'max', 'multiplier'];
  if (value.mapping(['waits', ...exponential]).has('waits'))
    return {
      kind: 'list',
      waitsMs: value.mapping(['waits']).get('waits')!.list().map(duration.read),
    };
  const values = value.mapping(exponential, exponential);
  return {
    kind: 'exponential',
    initialMs: duration.read(values.get('initial')!),
    maxMs: duration.read(values.get('max')!),
    // Brokers store thousandths.
    multiplier: Math.round(Number(values.get('multiplier')!.raw) * 1000) / 1000,
  };
}

export const USER_FIELDS: Fields<UserSpec> = {
  name: nameField(checkUserName),
  type: { read: (value) => value.choice(['Normal', 'Super']) },
  enabled: flag,
  acl: {
    key: 'permissions',
    read: aclOf,
    write: (acl) =>
      acl
        .toSorted((a, b) => (positionOf(a) < positionOf(b) ? -1 : 1))
        .map(({ resource, actions, decision, sourceIps, policy }): Partial<AclEntry> => ({
          resource,
          actions: actions.includes('All') ? ['All'] : [...new Set(actions)].sort(),
          ...(decision === 'Allow' ? {} : { decision }),
          ...(sourceIps.length === 0 ? {} : { sourceIps: sourceIps.toSorted() }),
          ...(policy === 'Custom' ? {} : { policy }),
        })),
  },
};

/** An ACL has one entry per position. */
export function positionOf({ policy, resource }: AclEntry): string {
  return `${policy} ${resource}`;
}

function aclOf(value: Value): AclEntry[] {
  const acl = new Map<string, AclEntry>();
  for (const item of value.list())
    for (const entry of item.checked(() => entriesOf(item))) {
      const before = acl.get(positionOf(entry));
      const scopeOf = (one: AclEntry): string => [one.decision, ...one.sourceIps.toSorted()].join();
      if (before !== undefined && scopeOf(before) !== scopeOf(entry))
        item.fail(
          `${entry.resource} is listed earlier with another decision or other sourceIps; a policy has one entry per resource`,
        );
      acl.set(positionOf(entry), {
        ...entry,
        actions: [...(before?.actions ?? []), ...entry.actions],
      });
    }
  return [...acl.values()];
}

function entriesOf(item: Value): AclEntry[] {
  const common = ['decision', 'sourceIps', 'policy'];
  const ofRole = ['role', 'topics', 'groups'];
  const ofResource = ['resource', 'actions'];
  const values = item.mapping([...ofRole, ...ofResource, ...common]).has('role')
    ? item.mapping([...ofRole, ...common])
    : item.mapping([...ofResource, ...common], ofResource);
  const list = (key: string): string[] => texts(values.get(key));
  const role = values.get('role')?.choice(ROLES);
  // A list that has lost its last name must not grant access to everything.
  if (role === 'read-only' && list('topics').length + list('groups').length === 0)
    (values.get('topics') ?? values.get('groups'))?.fail(
      'is empty; name a topic or a consumer group, or omit topics and groups to cover all',
    );
  const isScoped = values.has('topics') || values.has('groups');
  const entries =
    role === undefined
      ? [{ resource: values.get('resource')!.text(), actions: list('actions') }]
      : roleEntries(role, isScoped ? { topics: list('topics'), groups: list('groups') } : {});
  const decision = values.get('decision')?.text() ?? 'Allow';
  return entries.map((entry) => ({
    ...parseAclEntry({ ...entry, decision, sourceIps: list('sourceIps') }),
    policy: values.get('policy')?.choice(POLICY_TYPES) ?? 'Custom',
  }));
}

export const QUOTA_FIELDS: Fields<Quota> = {
  kind: { read: (value) => value.choice(QUOTA_KINDS) },
  name: { read: (value) => value.text() },
  limits: {
    read: (value) => {
      const limits = [...value.mapping(QUOTA_LIMITS)].map(([limit, max]) => {
        if (max.raw === 'unlimited') return [limit, max.raw];
        const hasUnit = limit.includes('Bytes') && typeof max.raw === 'string';
        return [limit, hasUnit ? size.read(max) : max.integer(0, Number.MAX_SAFE_INTEGER)];
      });
      if (limits.length === 0) value.fail('must have at least one limit');
      return Object.fromEntries(limits) as Quota['limits'];
    },
    write: (limits) =>
      Object.fromEntries(
        QUOTA_LIMITS.filter((limit) => limit in limits).map((limit) => {
          const max = limits[limit]!;
          return [limit, limit.includes('Bytes') && max !== 'unlimited' ? size.write(max) : max];
        }),
      ),
  },
};

/** An open lane. It has either `where` or `percent`. */
export type LaneSpec = Pick<Lane, 'name' | 'group' | 'where' | 'percent'> & {
  /** See `LaneOptions.unordered`. */
  readonly unordered: boolean;
};

export const LANE_FIELDS: Fields<LaneSpec> = {
  name: { read: (value) => value.text() },
  group: { key: 'of', read: (value) => value.text() },
  where: { read: (value) => (value.raw === null ? null : value.text()) },
  percent: { read: (value) => (value.raw === null ? null : value.integer(1, 100)) },
  unordered: { read: (value) => value.boolean() },
};
