import { groupOfGroupTopic, retryTopic } from '@raftmq/protocol';

/** An action on a resource, named as in RocketMQ's ACL. */
export type Action = 'Pub' | 'Sub' | 'Create' | 'Update' | 'Delete' | 'Get' | 'List';

/** One permission that a caller must have. */
export interface Permission {
  readonly kind: 'Topic' | 'Group' | 'Cluster';
  /** The full name with its namespace; `*` means all resources of this kind, or the cluster. */
  readonly name: string;
  /** Any one of these actions is sufficient. */
  readonly actions: readonly Action[];
}

/**
 * What a method requires: that the caller is a broker, or has all permissions that a function
 * derives from the request. The function runs only when a policy asks, and throws MqError for a
 * malformed request.
 */
export type RequiredPermissions<Request> = 'broker' | ((request: Request) => readonly Permission[]);

/** For methods that access no resource. */
export const NO_PERMISSIONS = (): readonly Permission[] => [];

/**
 * A permission on a topic. A retry topic maps to its consumer group, whose members write to it.
 *
 * @param name '' means all topics
 */
export function onTopic(name: string, ...actions: Action[]): Permission {
  const group = groupOfGroupTopic(name);
  if (group === null || name !== retryTopic(group))
    return { kind: 'Topic', name: name || '*', actions };
  return onGroup(group, ...new Set(actions.map((action) => (action === 'Pub' ? 'Sub' : action))));
}

/** @param name a consumer group; '' means all groups */
export function onGroup(name: string, ...actions: Action[]): Permission {
  return { kind: 'Group', name: name || '*', actions };
}

/** A permission for operations that concern no topic and no consumer group. */
export function onCluster(action: Action): Permission {
  return { kind: 'Cluster', name: '*', actions: [action] };
}
