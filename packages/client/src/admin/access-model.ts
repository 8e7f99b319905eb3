import { randomBytes } from 'node:crypto';
import { MqError } from '@raftmq/base';
import { deadLetterTopic } from '@raftmq/protocol';

/** A Super user may do everything. A Normal user may do what its ACL allows. */
export type UserType = 'Normal' | 'Super';

/** An action on a resource. `All` stands for each of the others. */
export type AclAction = 'Pub' | 'Sub' | 'Create' | 'Update' | 'Delete' | 'Get' | 'List' | 'All';

/** A user of the cluster. Passwords cannot be read. */
export interface UserInfo {
  /** The access key of clients. */
  readonly name: string;
  /** Whether the ACL applies to the user. */
  readonly type: UserType;
  /** A disabled user is refused, and keeps its ACL. */
  readonly enabled: boolean;
  /** When the user was created, in Unix milliseconds. */
  readonly createdAtMs: number;
  /** When the password was last set, in Unix milliseconds. */
  readonly passwordChangedAtMs: number;
  /** False if no cluster secret decrypts the password, so that the user cannot log in. */
  readonly passwordReadable: boolean;
  /** The number of entries in the user's ACL. */
  readonly aclEntries: number;
}

/** One rule of an ACL. Each policy has at most one entry per resource. */
export interface AclEntry {
  /** `Topic:NAME`, `Group:NAME`, `Cluster:NAME` or `*`. A name that ends with `*` is a prefix. */
  readonly resource: string;
  /** The actions that the entry applies to. */
  readonly actions: readonly AclAction[];
  /** Whether the actions are allowed or denied. The most specific entry decides. */
  readonly decision: 'Allow' | 'Deny';
  /** The IP addresses or CIDR ranges of the clients that the entry applies to; empty = all. */
  readonly sourceIps: readonly string[];
  /** `Default` entries apply only if no `Custom` entry does. */
  readonly policy: 'Custom' | 'Default';
}

/** An entry to grant. The defaults are `Allow`, all addresses, and the `Custom` policy. */
export type AclEntryInput = Pick<AclEntry, 'resource' | 'actions'> & Partial<AclEntry>;

/** An entry to revoke. Without actions, the whole entry is removed, even if it is a `Deny`. */
export type AclRevocation = Pick<AclEntry, 'resource'> & Partial<AclEntry>;

/** The values of a new user. */
export interface NewUser {
  /** Up to 128 printable ASCII characters, without spaces, `/` and `,`. */
  readonly name: string;
  /** The secret key of clients: up to 256 characters. It is sent as it is, so use TLS. */
  readonly password: string;
  /** Default: `Normal`. */
  readonly type?: UserType;
  /** Default: true. */
  readonly enabled?: boolean;
  /** The first entries of the ACL. Default: none, which allows nothing. */
  readonly acl?: readonly AclEntryInput[];
}

/** Changes to a user. An omitted field keeps its value. */
export interface UserUpdate extends Partial<Pick<NewUser, 'password' | 'type' | 'enabled'>> {
  /** Permits disabling or demoting the last enabled Super user. Default: false. */
  readonly force?: boolean;
}

/** How a broker sees the caller. */
export interface Identity {
  /** The setting `accessControl` of the broker that responded. */
  readonly mode: 'off' | 'audit' | 'enforce';
  /** Whether the cluster has any user. */
  readonly hasUsers: boolean;
  /** null without valid credentials, and always in mode `off`. */
  readonly user: Pick<UserInfo, 'name' | 'type'> | null;
  /** Whether the mode is `enforce` and the user's ACL allows no action but `Get` and `List`. */
  readonly readOnly: boolean;
  /** Whether the mode is `enforce` and the user lacks `Get` on the cluster. */
  readonly restricted: boolean;
  /** Increases when the user's status, type or password is set; 0 without a user. */
  readonly revision: number;
}

/** The decision for one action on one resource. */
export interface AccessCheck {
  /** The resource, as it was requested. */
  readonly resource: string;
  /** The action. */
  readonly action: AclAction;
  /** Whether a broker that enforces access control allows the action. */
  readonly allowed: boolean;
  /** The explanation, in English. */
  readonly reason: string;
  /** The entry that decided; null if none did. */
  readonly entry: AclEntry | null;
}

/** The result of {@link AccessApi.check}. */
export interface AccessReport {
  /** Whether every action is allowed. */
  readonly allowed: boolean;
  /** One for each action on each resource. */
  readonly checks: readonly AccessCheck[];
}

/** The password encryption keys of one replica. */
export interface ReplicaKeys {
  /** The broker group of the replica. */
  readonly brokerGroup: string;
  /** The number of the replica in its broker group. */
  readonly nodeId: number;
  /** One ID per line of the replica's `clusterSecretFile`. */
  readonly keyIds: readonly string[];
  /** The number of users. */
  readonly users: number;
  /** The number of passwords that no secret decrypts. */
  readonly unreadable: number;
  /** The number of passwords that only the second secret decrypts. */
  readonly needSecondSecret: number;
}

/** The result of {@link AccessApi.passwordKeys}. */
export interface PasswordKeys {
  /** The replicas that responded. */
  readonly replicas: readonly ReplicaKeys[];
  /** All replicas responded, have the same first secret, and need no other one for a password. */
  readonly canRemoveSecondSecret: boolean;
  /** One message for each replica that did not respond. */
  readonly warnings: readonly string[];
}

/** The ready-made sets of permissions. */
export const ROLES = ['producer', 'consumer', 'owner', 'read-only'] as const;

/** One of {@link ROLES}. */
export type Role = (typeof ROLES)[number];

/** What a role applies to. A name that ends with `*` is a prefix. */
export interface RoleScope {
  /** Topic names, with their namespace if they have one (`namespace%name`). */
  readonly topics?: readonly string[];
  /** Consumer group names. */
  readonly groups?: readonly string[];
  /** IP addresses or CIDR ranges of the clients. Default: all. */
  readonly sourceIps?: readonly string[];
}

/**
 * Returns the ACL entries of a role, to grant, revoke or check.
 *
 * - `producer`: Pub on the topics.
 * - `consumer`: Sub on the topics and the consumer groups.
 * - `owner`: for the person who runs an application. Get and List on the topics, the consumer groups
 *   and their dead-letter topics, and Sub and Update on the consumer groups, to change them, reset
 *   their offsets and resend or discard their dead letters. With a consumer group, also Sub on the
 *   topics, which a reset needs.
 * - `read-only`: Get and List on the topics and consumer groups. If the scope omits both lists,
 *   on all of them and on the cluster, which includes users, ACLs and the audit log. Get on a topic
 *   includes querying its messages.
 *
 * @throws MqError `BAD_REQUEST` if the scope does not fit the role
 */
export function roleEntries(role: Role, scope: RoleScope = {}): AclEntryInput[] {
  const { topics = [], groups = [], sourceIps = [] } = scope;
  const named = [
    ...topics.map((name) => `Topic:${name}`),
    ...groups.map((name) => `Group:${name}`),
  ];
  const entries = (resources: readonly string[], ...actions: AclAction[]): AclEntryInput[] =>
    resources.map((resource) => ({ resource, actions, sourceIps }));
  const invalid = (text: string): MqError => new MqError('BAD_REQUEST', `the role ${role} ${text}`);
  switch (role) {
    case 'producer':
      if (topics.length > 0 && groups.length === 0) return entries(named, 'Pub');
      throw invalid('needs a topic, and takes no consumer group');
    case 'consumer':
      if (topics.length > 0 && groups.length > 0) return entries(named, 'Sub');
      throw invalid('needs a topic and a consumer group');
    case 'owner':
      if (named.length === 0) throw invalid('needs a topic or a consumer group');
      if (groups.length === 0) return entries(named, 'Get', 'List');
      return [
        ...entries([...new Set(named.slice(0, topics.length))], 'Sub', 'Get', 'List'),
        ...entries(
          [...new Set(groups.map(deadLetterTopic))]
            .filter((name) => !topics.includes(name))
            .map((name) => `Topic:${name}`),
          'Get',
          'List',
        ),
        ...entries(named.slice(topics.length), 'Sub', 'Update', 'Get', 'List'),
      ];
    case 'read-only':
      if (named.length > 0) return entries(named, 'Get', 'List');
      if (scope.topics === undefined && scope.groups === undefined)
        return entries(['Cluster:*', 'Topic:*', 'Group:*'], 'Get', 'List');
      // A list that has lost its last name must not grant access to everything.
      throw invalid('has an empty scope; name a topic or a consumer group, or omit both lists');
    default:
      throw invalid(`is not one of ${ROLES.join(', ')}`);
  }
}

const PASSWORD_BYTES = 16;

/** Returns a random password of 32 hexadecimal digits (128 bits). */
export function generatePassword(): string {
  return randomBytes(PASSWORD_BYTES).toString('hex');
}
