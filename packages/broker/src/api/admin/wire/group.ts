import { MqError } from '@raftmq/base';
import { checkRetryPolicy, groupOptions, type RetryPolicy } from '@raftmq/protocol';
import { type adminProto, type ProtoComplete } from '@raftmq/rpc';
import { optionsOf } from '../../../leader/metadata/options.js';
import { type SubscriptionConflict } from '../../../leader/subscriptions/subscription-watch.js';
import { type ConsumeFrom, type GroupConfig } from '../../../messaging.js';
import { type MetadataTable } from '../../../state/tables/metadata-table.js';

/** @throws MqError BAD_REQUEST for a policy or a start that cannot be used */
export function groupFromWire(group: adminProto.Group, maxAttempts: number): GroupConfig {
  const retryPolicy = retryPolicyOf(group);
  const consumeFrom = consumeFromOf(group);
  return {
    name: group.name,
    fifo: group.fifo,
    maxAttempts,
    ...(retryPolicy === null ? {} : { retryPolicy }),
    ...(consumeFrom === null ? {} : { consumeFrom }),
    ...(group.paused ? { consumeEnabled: false } : {}),
    ...(group.liteWildcard ? { liteWildcard: true } : {}),
  };
}

export function groupToWire(
  table: MetadataTable,
  group: GroupConfig,
): ProtoComplete<adminProto.Group> & { readonly name: string } {
  const { name, fifo, maxAttempts, retryPolicy, consumeFrom } = group;
  return {
    name,
    fifo,
    maxAttempts,
    retryPolicy: retryPolicy && {
      waitsMs: undefined,
      initialMs: undefined,
      maxMs: undefined,
      multiplier: undefined,
      ...retryPolicy,
    },
    consumeFrom: consumeFrom?.kind ?? 'first',
    consumeFromTimestampMs: consumeFrom?.kind === 'timestamp' ? consumeFrom.timestampMs : 0,
    paused: group.consumeEnabled === false,
    liteWildcard: group.liteWildcard === true,
    ...groupOptions.changed(optionsOf(table, 'options/group', name)),
  };
}

export function wireConflicts(
  conflicts: readonly SubscriptionConflict[],
): adminProto.SubscriptionConflict[] {
  return conflicts.map(({ topic, choices }) => ({
    topic,
    choices: choices.map(({ filter, clientCount, clientIds }) => ({
      subscribed: filter !== null,
      filter: filter ?? '',
      clientCount,
      clientIds,
    })),
  }));
}

function retryPolicyOf({ retryPolicy: wire }: adminProto.Group): RetryPolicy | null {
  if (wire === null || wire === undefined) return null;
  const { waitsMs, initialMs, maxMs, multiplier } = wire;
  if (waitsMs.length === 0 && initialMs === 0 && maxMs === 0 && multiplier === 0) return null;
  if (waitsMs.length > 0 && (initialMs !== 0 || maxMs !== 0 || multiplier !== 0))
    throw new MqError(
      'BAD_REQUEST',
      'a retry policy has either waits_ms, or initial_ms, max_ms and multiplier; omit one of the two',
    );
  const policy: RetryPolicy =
    waitsMs.length > 0
      ? { kind: 'list', waitsMs }
      : { kind: 'exponential', initialMs, maxMs, multiplier };
  checkRetryPolicy(policy);
  return policy;
}

function consumeFromOf({
  consumeFrom: kind,
  consumeFromTimestampMs: timestampMs,
}: adminProto.Group): ConsumeFrom | null {
  if (kind !== 'timestamp' && timestampMs !== 0)
    throw new MqError(
      'BAD_REQUEST',
      'consume_from_timestamp_ms needs the start position "timestamp"; set consume_from, or omit the time',
    );
  if (kind === '' || kind === 'first') return null;
  if (kind === 'last') return { kind };
  if (kind === 'timestamp' && Number.isSafeInteger(timestampMs) && timestampMs >= 0)
    return { kind, timestampMs };
  throw new MqError(
    'BAD_REQUEST',
    `the start position must be "first", "last" or "timestamp" with a time, not "${kind}"`,
  );
}
