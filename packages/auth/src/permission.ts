import { groupOfGroupTopic, retryTopic } from '@raftmq/protocol';
import { type Action, type ResourceKind } from './user.js';

/** One permission that a caller must have. */
export interface Permission {
  readonly kind: ResourceKind;
  /** The full name with its namespace; `*` means all resources of this kind, or the cluster. */
  readonly name: string;
  /** Any one of these actions is sufficient. Without actions, only Super users are allowed. */
  readonly actions: readonly Action[];
  /** With the name `*`: one resource of this kind is sufficient. See {@link onSome}. */
  readonly isAnyOne?: true;
}

/**
 * What a method requires: that the caller is a broker; nothing (`anyone`), although wrong
 * credentials are still refused; or a user with all permissions that a function derives from the
 * request. The function runs only when needed, and throws MqError for a malformed request.
 */
export type RequiredPermissions<Request> =
  'broker' | 'anyone' | ((request: Request) => readonly Permission[]);

/** For methods that any enabled user may call. */
export const NO_PERMISSIONS = (): readonly Permission[] => [];

/** The permission that no ACL can grant. */
export const SUPER_USER: Permission = { kind: 'Cluster', name: '*', actions: [] };

/**
 * A permission on a topic. A retry topic maps to its consumer group, whose members write to it.
 *
 * @param name '' means all topics, which a Deny on any one of them refuses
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

/**
 * A permission on at least one topic or group. Use it only where the handler checks each object
 * that it returns or changes, with `Caller.may` or `Caller.require`.
 */
export function onSome(kind: 'Topic' | 'Group', ...actions: Action[]): Permission {
  return { kind, name: '*', actions, isAnyOne: true };
}
