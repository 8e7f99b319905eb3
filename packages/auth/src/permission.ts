import { groupOfRetryTopic, isGroupTopic } from '@raftmq/protocol';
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

/** Only a user who may send or consume has clients, which take ids and appear in lists. */
export const CLIENT_PERMISSION = onSome('Topic', 'Pub', 'Sub');

/** The permission that no ACL can grant. */
export const SUPER_USER: Permission = { kind: 'Cluster', name: '*', actions: [] };

/**
 * A permission on a topic. A retry topic maps to its consumer group, whose members write to it.
 *
 * @param name '' means all topics, which a Deny on any one of them refuses
 */
export function onTopic(name: string, ...actions: Action[]): Permission {
  const group = groupOfRetryTopic(name);
  if (group === null) return { kind: 'Topic', name: name || '*', actions };
  return onGroup(group, ...new Set(actions.map((action) => (action === 'Pub' ? 'Sub' : action))));
}

/** The origin of records that are stored unchanged, and can therefore name any topic. */
export const ANY_ORIGIN = '*';

/**
 * What a write to a retry or dead-letter topic needs for an origin that the broker did not read from
 * a stored message. Consumers take the origin for the topic of the message (ADR 0089).
 *
 * @param origin the topic that the writer names, '' if it names none, or {@link ANY_ORIGIN}
 * @returns nothing for a write to any other topic
 */
export function onOrigin(topic: string, origin: string): Permission[] {
  if (!isGroupTopic(topic)) return [];
  if (origin === ANY_ORIGIN) return [onTopic('', 'Pub')];
  const named = origin === '' ? [] : [onTopic(origin, 'Sub')];
  const isUnknown = origin === '' || groupOfRetryTopic(origin) !== null;
  // A retry of no ordinary topic reaches the group's consumers, whatever they subscribe to.
  return isUnknown && groupOfRetryTopic(topic) !== null ? [...named, onTopic('', 'Pub')] : named;
}

/** @param name a consumer group; '' means all groups */
export function onGroup(name: string, ...actions: Action[]): Permission {
  return { kind: 'Group', name: name || '*', actions };
}

/**
 * The permissions to move the offsets of a consumer group as an operator. Get on the topic is not
 * enough: an offset makes the group a reader, and retention deletes what all readers have passed.
 */
export function onOffsets(group: string, topic: string): Permission[] {
  return [onGroup(group, 'Update'), onTopic(topic, 'Sub', 'Update')];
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
