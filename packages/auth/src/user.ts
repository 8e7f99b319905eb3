/*
 * Users and their ACLs, as in RocketMQ's ACL 2.0, and the validation of their parts. Values are
 * immutable: a change makes a new object, so caches can compare by identity.
 */

import { MqError } from '@raftmq/base';
import { AddressRanges } from '@raftmq/rpc';

const USER_TYPES = ['Normal', 'Super'] as const;
const USER_STATUSES = ['enable', 'disable'] as const;
const DECISIONS = ['Allow', 'Deny'] as const;
const RESOURCE_KINDS = ['Topic', 'Group', 'Cluster'] as const;
const ACTIONS = ['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List', 'All'] as const;
/** In the order in which they are evaluated. */
export const POLICY_TYPES = ['Custom', 'Default'] as const;

export type UserType = (typeof USER_TYPES)[number];
export type UserStatus = (typeof USER_STATUSES)[number];
export type PolicyType = (typeof POLICY_TYPES)[number];
export type ResourceKind = (typeof RESOURCE_KINDS)[number];
/** An action on a resource. */
export type Action = Exclude<(typeof ACTIONS)[number], 'All'>;

/** One rule of a policy, in the spelling that {@link parseAclEntry} returns. */
export interface AclEntry {
  /** `Topic:name`, `Group:name`, `Cluster:name` or `*`. A trailing `*` makes a name a prefix. */
  readonly resource: string;
  readonly actions: readonly (Action | 'All')[];
  /** IP addresses or CIDR ranges; empty = any address. */
  readonly sourceIps: readonly string[];
  readonly decision: (typeof DECISIONS)[number];
}

/** The two policies of a user. A policy has at most one entry per resource. */
export type Acl = Readonly<Record<PolicyType, readonly AclEntry[]>>;

export interface User {
  /** The access key of clients. */
  readonly name: string;
  /** The secret key of clients, in plain text, because signatures are HMACs. Never log it. */
  readonly password: string;
  /** Changes whenever the password is set, and is the same on all brokers. It is no secret. */
  readonly passwordId: string;
  readonly type: UserType;
  readonly status: UserStatus;
  readonly acl: Acl;
}

/**
 * Whether a replica would have heard of recent changes to the users. `trusted`: perhaps not, but it
 * is a slave without its master, which serves everything except administrative changes.
 */
export type UserFreshness = 'current' | 'trusted' | 'outdated';

/** The users that this replica knows. */
export interface UserDirectory {
  /** False while the users are unknown. Clients are then refused with a retryable status. */
  readonly isReady: boolean;
  /** Whether it has any user, even an outdated one. Default: false. */
  readonly hasUsers?: boolean;
  /** Called for every request. Returns the same object until the user or their ACL changes. */
  find(name: string): User | null;
  /**
   * Calls the listener after users, ACLs or `isReady` have changed.
   *
   * @returns the function that ends the subscription
   */
  watch(listener: () => void): () => void;
}

/** Stands for a password in responses to RocketMQ's tools, which may send it back. */
export const PASSWORD_MASK = '******';

const USER_NAME_LENGTH_MAX = 128;
const PASSWORD_LENGTH_MAX = 256;
const RESOURCE_LENGTH_MAX = 512;
const SOURCE_IPS_MAX = 64;

const invalid = (message: string): MqError => new MqError('BAD_REQUEST', message);

/**
 * A name must fit into the `authorization` header of gRPC clients.
 *
 * @throws MqError BAD_REQUEST
 */
export function checkUserName(name: string): void {
  if (name.trim() === '') throw invalid('The username is blank');
  if (name.length > USER_NAME_LENGTH_MAX || /[^!-~]|[/,]/.test(name))
    throw invalid(
      `The username is invalid: use at most ${USER_NAME_LENGTH_MAX} printable ASCII characters, without spaces, "/" and ","`,
    );
}

/** @throws MqError BAD_REQUEST, which never quotes the password */
export function checkPassword(password: string): void {
  if (password.trim() === '') throw invalid('password can not be blank');
  if (password.length > PASSWORD_LENGTH_MAX)
    throw invalid(`password can not be longer than ${PASSWORD_LENGTH_MAX} characters`);
}

/** Finds a word in any case. */
function wordOf<Word extends string>(words: readonly Word[], text: string, error: string): Word {
  if (words.includes(text as Word)) return text as Word;
  const word = words.find((one) => one.toLowerCase() === text.trim().toLowerCase());
  if (word !== undefined) return word;
  throw invalid(`${error} "${text}" is not one of ${words.join(', ')}`);
}

/** @throws MqError BAD_REQUEST */
export function parseUserType(text: string): UserType {
  return wordOf(USER_TYPES, text, 'The user type is invalid.');
}

/** @throws MqError BAD_REQUEST */
export function parseUserStatus(text: string): UserStatus {
  return wordOf(USER_STATUSES, text, 'The user status is invalid.');
}

/** @throws MqError BAD_REQUEST */
export function parsePolicyType(text: string): PolicyType {
  return wordOf(POLICY_TYPES, text, 'The policy type is invalid.');
}

/** @throws MqError BAD_REQUEST */
function parseAction(text: string): Action | 'All' {
  return wordOf(ACTIONS, text, 'The actions is invalid.');
}

/**
 * @returns the resource with its kind in the standard spelling
 * @throws MqError BAD_REQUEST
 */
export function parseResource(text: string): string {
  if (text.trim() === '*') return '*';
  const [, kindText = text, name = ''] = /^([^:]*):(.*)$/s.exec(text.trim()) ?? [];
  const kind = wordOf(RESOURCE_KINDS, kindText, 'The resource is null.');
  if (name.length > RESOURCE_LENGTH_MAX || !/^(?:[^\s*]+\*?|\*)$/.test(name))
    throw invalid(
      `The resource is invalid. Write ${kind}:NAME, ${kind}:PREFIX* or ${kind}:*, with at most ${RESOURCE_LENGTH_MAX} characters and no spaces`,
    );
  return `${kind}:${name}`;
}

/**
 * Validates an entry. Kinds, actions and decisions are read in any case.
 *
 * @throws MqError BAD_REQUEST, whose message starts with RocketMQ's text
 */
export function parseAclEntry(entry: {
  readonly resource: string;
  readonly actions: readonly string[];
  readonly sourceIps?: readonly string[] | undefined;
  readonly decision: string;
}): AclEntry {
  const resource = parseResource(entry.resource);
  if (entry.actions.length === 0) throw invalid('The actions is empty.');
  const actions = [...new Set(entry.actions.map(parseAction))];
  const sourceIps = [...new Set(entry.sourceIps?.map((range) => range.trim()))];
  if (sourceIps.length > SOURCE_IPS_MAX)
    throw invalid(`The source ip is invalid. An entry can list at most ${SOURCE_IPS_MAX}`);
  try {
    new AddressRanges(sourceIps);
  } catch (error) {
    throw invalid(`The source ip is invalid. An entry ${(error as Error).message}`);
  }
  const decision = wordOf(DECISIONS, entry.decision, 'The decision is null or illegal.');
  return { resource, actions, sourceIps, decision };
}
