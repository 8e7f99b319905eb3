import { groupOfGroupTopic, retryTopic } from '@raftmq/protocol';

/** What is done to a resource, by RocketMQ's names. */
export type Action = 'Pub' | 'Sub' | 'Create' | 'Update' | 'Delete' | 'Get' | 'List';

/** One thing that a caller must be allowed. */
export interface Permission {
  readonly kind: 'Topic' | 'Group' | 'Cluster';
  /** In full, with its namespace; `*` = all of that kind, or the cluster. */
  readonly name: string;
  /** One of them is enough. */
  readonly actions: readonly Action[];
}

/**
 * What a method needs of its caller: to be one of our brokers, or all the permissions that a function finds in the request. That
 * one runs only for a policy that asks, and throws MqError for a request that cannot be read.
 */
export type RequiredPermissions<Request> = 'broker' | ((request: Request) => readonly Permission[]);

/** The need of what touches no resource. */
export const NO_PERMISSIONS = (): readonly Permission[] => [];

/** A retry topic is part of its group, whose members write to it. @param name '' = all */
export function onTopic(name: string, ...actions: Action[]): Permission {
  const group = groupOfGroupTopic(name);
  if (group === null || name !== retryTopic(group))
    return { kind: 'Topic', name: name || '*', actions };
  return onGroup(group, ...new Set(actions.map((action) => (action === 'Pub' ? 'Sub' : action))));
}

/** @param name of a consumer group; '' = all */
export function onGroup(name: string, ...actions: Action[]): Permission {
  return { kind: 'Group', name: name || '*', actions };
}

/** For what belongs to no topic and no group. */
export function onCluster(action: Action): Permission {
  return { kind: 'Cluster', name: '*', actions: [action] };
}
