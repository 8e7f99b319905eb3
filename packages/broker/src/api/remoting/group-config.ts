import { isDeepStrictEqual } from 'node:util';
import { type Caller } from '@raftmq/auth';
import { errorText } from '@raftmq/base';
import {
  checkRetryPolicy,
  consumeLimits,
  defaultRetryPolicy,
  GROUP_ATTRIBUTES,
  GROUP_FIELDS,
  groupOptions,
  retryTopic,
  retryWaitsMs,
  unsupportedValue,
  type Values,
  type RetryPolicy,
} from '@raftmq/protocol';
import { optionsOf } from '../../leader/metadata/options.js';
import { type GroupConfig } from '../../messaging.js';
import { checkBinding, putGroup, type GroupChange } from '../common/definitions.js';
import { groupBehavior } from '../common/services.js';
import { openGroupTopic, type RemotingServices } from './call.js';
import {
  attributeChanges,
  fieldNames,
  integerAttribute,
  requireAcceptedValues,
  requireKnownFields,
} from './request-fields.js';

const POLICY = 'groupRetryPolicy';
const BIND_TOPIC = 'lite.bind.topic';
const WILDCARD = 'lite.sub.wildcard';
const PRIORITY_FACTOR = 'priority.factor';
const SUB_MODEL = 'lite.sub.model';

/** The values of the fields that RocketMQ's `ExponentialRetryPolicy` omits. */
const EXPONENTIAL_DEFAULTS = { initial: 5_000, max: 7_200_000, multiplier: 2 };

/**
 * Validates RocketMQ's `SubscriptionGroupConfig`, and changes nothing. Fields that older tools do
 * not send keep their values.
 * @throws MqError BAD_REQUEST, ILLEGAL_CONSUMER_GROUP, ILLEGAL_TOPIC, UNAUTHORIZED
 */
export function groupChange(
  services: RemotingServices,
  values: Values,
  caller: Caller,
): GroupChange {
  const old = groupBehavior(services, values.group('groupName'));
  requireKnownFields(values, fieldNames(GROUP_FIELDS));
  requireAcceptedValues(values, GROUP_FIELDS);
  const attributes = attributeChanges(values, GROUP_ATTRIBUTES);
  const wildcard = attributes.get(WILDCARD);
  // In RocketMQ any value turns it on, even "false".
  if (typeof wildcard === 'string' && wildcard !== 'true')
    throw unsupportedValue(WILDCARD, wildcard, `use true, or -${WILDCARD} to turn it off`);
  const before = optionsOf(services.messaging.cluster.table, 'options/group', old.name);
  const liteBindTopic = attributes.has(BIND_TOPIC)
    ? (attributes.get(BIND_TOPIC) ?? '')
    : before.liteBindTopic;
  const { retryPolicy: _, ...rest } = old;
  const retryPolicy = retryPolicyOf(values, old);
  const retriesMax = consumeLimits.groupAttemptsMax - 1;
  const flag = (name: 'consumeFromMinEnable' | 'consumeBroadcastEnable'): boolean =>
    values.boolean(name, before[name]);
  const count = (name: 'retryQueueNums' | 'whichBrokerWhenConsumeSlowly'): number => {
    const { min, max } = groupOptions.attributes[name];
    return values.between(name, min, max, before[name]);
  };
  const change = {
    config: {
      ...rest,
      ...(wildcard === undefined ? {} : { liteWildcard: wildcard !== null }),
      fifo: values.boolean('consumeMessageOrderly', old.fifo),
      consumeEnabled: values.boolean('consumeEnable', true),
      maxAttempts: 1 + values.between('retryMaxTimes', 0, retriesMax, old.maxAttempts - 1),
      ...(retryPolicy === undefined ? {} : { retryPolicy }),
    },
    options: {
      consumeFromMinEnable: flag('consumeFromMinEnable'),
      consumeBroadcastEnable: flag('consumeBroadcastEnable'),
      retryQueueNums: count('retryQueueNums'),
      whichBrokerWhenConsumeSlowly: count('whichBrokerWhenConsumeSlowly'),
      liteBindTopic,
      liteExclusive: attributes.has(SUB_MODEL)
        ? isExclusive(attributes.get(SUB_MODEL)!)
        : before.liteExclusive,
      priorityFactor:
        integerAttribute(attributes, PRIORITY_FACTOR, groupOptions.attributes.priorityFactor) ??
        before.priorityFactor,
    },
  };
  checkBinding(services, caller, change);
  return change;
}

function isExclusive(model: string | null): boolean {
  if (model === null || model === 'Shared') return false;
  if (model !== 'Exclusive') throw unsupportedValue(SUB_MODEL, model, 'use Shared or Exclusive');
  return true;
}

/** Creates or updates the consumer group and its retry topic. */
export async function applyGroupChange(
  services: RemotingServices,
  caller: Caller,
  change: GroupChange,
): Promise<void> {
  const { name } = change.config;
  await putGroup(services, caller, change);
  // Admin tools discover a group through its retry topic.
  await openGroupTopic(services, { caller }, name, retryTopic(name));
}

/** The consumer group as RocketMQ's `SubscriptionGroupConfig`. */
export function groupConfig({ messaging }: RemotingServices, group: GroupConfig): object {
  const { name, fifo, maxAttempts, consumeEnabled = true } = group;
  const { liteBindTopic, liteExclusive, priorityFactor, ...options } = optionsOf(
    messaging.cluster.table,
    'options/group',
    name,
  );
  return {
    groupName: name,
    consumeEnable: consumeEnabled,
    consumeMessageOrderly: fifo,
    retryMaxTimes: maxAttempts - 1,
    [POLICY]: policyConfig(shownPolicy(group)),
    ...options,
    attributes: {
      ...(liteBindTopic === '' ? {} : { [BIND_TOPIC]: liteBindTopic }),
      ...(priorityFactor === groupOptions.defaults.priorityFactor
        ? {}
        : { [PRIORITY_FACTOR]: String(priorityFactor) }),
      ...(liteExclusive ? { [SUB_MODEL]: 'Exclusive' } : {}),
      ...(group.liteWildcard === true ? { [WILDCARD]: 'true' } : {}),
    },
  };
}

/** RocketMQ's multiplier is an integer, so a policy with a fraction is shown as a list. */
function shownPolicy({ retryPolicy, maxAttempts }: GroupConfig): RetryPolicy | undefined {
  if (retryPolicy?.kind !== 'exponential' || Number.isInteger(retryPolicy.multiplier))
    return retryPolicy;
  return { kind: 'list', waitsMs: retryWaitsMs(retryPolicy, maxAttempts) };
}

function policyConfig(policy: RetryPolicy | undefined): object {
  if (policy === undefined) return { type: 'CUSTOMIZED' };
  if (policy.kind === 'list')
    return { type: 'CUSTOMIZED', customizedRetryPolicy: { next: policy.waitsMs } };
  const { initialMs: initial, maxMs: max, multiplier } = policy;
  return { type: 'EXPONENTIAL', exponentialRetryPolicy: { initial, max, multiplier } };
}

/** @returns undefined for the default policy */
function retryPolicyOf(group: Values, old: GroupConfig): RetryPolicy | undefined {
  const given = group.raw(POLICY);
  if (given === undefined) return old.retryPolicy;
  try {
    const policy = parsePolicy(group.object(POLICY));
    if (isDeepStrictEqual(policy, shownPolicy(old))) return old.retryPolicy;
    return isDeepStrictEqual(policy, defaultRetryPolicy) ? undefined : policy;
  } catch (error) {
    throw unsupportedValue(POLICY, given, errorText(error));
  }
}

function parsePolicy(values: Values): RetryPolicy | undefined {
  const parts = { CUSTOMIZED: 'customizedRetryPolicy', EXPONENTIAL: 'exponentialRetryPolicy' };
  requireKnownFields(values, ['type', ...Object.values(parts)]);
  const type = values.word('type', ['EXPONENTIAL', 'CUSTOMIZED']) || 'CUSTOMIZED';
  if (type !== 'CUSTOMIZED' && type !== 'EXPONENTIAL')
    throw new Error('the type must be CUSTOMIZED or EXPONENTIAL');
  const other = type === 'CUSTOMIZED' ? 'EXPONENTIAL' : 'CUSTOMIZED';
  const given = values.raw(parts[type]);
  if (given === undefined && values.raw(parts[other]) !== undefined)
    throw new Error(`${parts[other]} needs the type ${other}`);
  const part = values.object(parts[type], {});
  const policy = type === 'CUSTOMIZED' ? listPolicy(part) : exponentialPolicy(part);
  if (policy !== undefined) checkRetryPolicy(policy);
  return policy;
}

function listPolicy(values: Values): RetryPolicy | undefined {
  requireKnownFields(values, ['next']);
  const next = values.raw('next');
  if (next === undefined) return undefined;
  if (!Array.isArray(next)) throw new Error('next must be a list of delays in milliseconds');
  return { kind: 'list', waitsMs: next as number[] };
}

function exponentialPolicy(values: Values): RetryPolicy {
  requireKnownFields(values, Object.keys(EXPONENTIAL_DEFAULTS));
  const read = (name: keyof typeof EXPONENTIAL_DEFAULTS): number =>
    values.integer(name, EXPONENTIAL_DEFAULTS[name]);
  return {
    kind: 'exponential',
    initialMs: read('initial'),
    maxMs: read('max'),
    multiplier: read('multiplier'),
  };
}
