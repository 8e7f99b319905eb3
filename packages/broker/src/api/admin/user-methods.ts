import { isIP } from 'node:net';
import { MqError } from '@raftmq/base';
import {
  evaluate,
  onCluster,
  onGroup,
  onTopic,
  parseAclEntry,
  parsePolicyType,
  parseUserStatus,
  parseUserType,
  sourceIpOf,
  type AccessMode,
  type Action,
  type Permission,
  type User,
} from '@raftmq/auth';
import { type adminProto, type ProtoComplete, type RawMethod } from '@raftmq/rpc';
import { apiCall } from '../../cluster/forwarding/api-call.js';
import {
  eachAction,
  granting,
  replacing,
  revoking,
  type AclEdit,
} from '../../leader/users/acl-edits.js';
import { noUser, type UserChanges } from '../../leader/users/user-changes.js';
import { type PolicyEntry } from '../../leader/users/user-records.js';
import { type StoredUser, type UserStore } from '../../leader/users/user-store.js';
import {
  asFailure,
  atLeader,
  decodeRequest,
  here,
  inResult,
  type AdminContext,
} from './admin-method.js';

const USERS_PER_PAGE = 500;
/** A page ends after the user that reaches this count. */
const ENTRIES_PER_PAGE = 2_000;
const ENTRIES_PER_REQUEST_MAX = 4_000;

/** What the methods for users need from the broker. */
export interface UserSource {
  readonly mode: AccessMode;
  readonly store: UserStore;
  readonly changes: UserChanges;
  /** Waits briefly until the followers have applied what this leader has. */
  readonly awaitFollowers: () => Promise<void>;
}

/** The methods of `raftmq.admin.v1.Admin` for users and their ACLs. */
export function userMethods(
  context: AdminContext,
  { mode, store, changes }: UserSource,
  cluster: string,
): readonly RawMethod[] {
  const existing = (name: string): StoredUser => {
    const user = store.get(name);
    if (user === null) throw noUser(name);
    return user;
  };
  const mayReadCluster = (name: string, address: string): boolean => {
    const user = store.find(name);
    const origin = { sourceIp: sourceIpOf(address), cluster };
    return user !== null && evaluate(user, onCluster('Get'), origin).isAllowed;
  };
  const from = (name: string, filter: string, cursor: string): StoredUser[] =>
    name === '' ? store.list(filter).filter((user) => user.name >= cursor) : [existing(name)];
  const create = atLeader(context, 'CreateUser', inResult, async (request, caller) => {
    const { name, encryptedPassword: ciphertext } = request;
    if (ciphertext.length === 0) throw new MqError('BAD_REQUEST', 'password can not be blank');
    const type = parseUserType(request.type || 'Normal');
    const status = parseUserStatus(request.status || 'enable');
    const entries = limited(request.acl).map(entryOf);
    const wanted = { name, type, status, ciphertext, acl: entries.map(granting) };
    const warnings = await changes.create(wanted, { caller }, request.dryRun);
    return { warnings: [...denialWarnings(wanted, entries), ...warnings] };
  });
  const update = atLeader(context, 'UpdateUser', inResult, async (request, caller) => {
    const { name, type, status, encryptedPassword, force } = request;
    const wanted = {
      type: type === '' ? null : parseUserType(type),
      status: status === '' ? null : parseUserStatus(status),
      ciphertext: encryptedPassword.length === 0 ? null : encryptedPassword,
    };
    if (request.dryRun) throw new MqError('BAD_REQUEST', 'UpdateUser has no dry run');
    if (request.acl.length > 0)
      throw new MqError('BAD_REQUEST', 'UpdateUser does not change the ACL; call ChangeAcl');
    return { warnings: await changes.update(name, wanted, { caller, force }) };
  });
  return [
    here(context, 'WhoAmI', (_, { userName, isSuper, address }) => ({
      mode,
      hasUsers: store.count > 0,
      name: userName ?? '',
      type: userName === null ? '' : isSuper ? 'Super' : 'Normal',
      readOnly: mode === 'enforce' && userName !== null && !mayChange(store.find(userName)),
      restricted: mode === 'enforce' && userName !== null && !mayReadCluster(userName, address),
      revision: userName === null ? 0 : store.revisionOf(userName),
    })),
    atLeader(context, 'ListUsers', inResult, async ({ name, filter, cursor }) => {
      const users = from(name, filter, cursor);
      const nextCursor = users[USERS_PER_PAGE]?.name;
      return { users: users.slice(0, USERS_PER_PAGE).map(userToWire), nextCursor };
    }),
    encryptingPassword(context, changes, 'CreateUser', create),
    encryptingPassword(context, changes, 'UpdateUser', update),
    atLeader(context, 'DeleteUser', inResult, async ({ name, force }, caller) => ({
      warnings: await changes.delete(name, { caller, force }),
    })),
    atLeader(context, 'ListAcls', inResult, async ({ user, resourceFilter, cursor }) =>
      aclPage(from(user, '', cursor), resourceFilter),
    ),
    atLeader(context, 'ChangeAcl', inResult, async (request, caller) => {
      const warnings: string[] = [];
      const edits = (user: StoredUser): readonly AclEdit[] =>
        editsOf(request, user, (text) => warnings.push(text));
      return {
        warnings: warnings.concat(await changes.changeAcl(request.user, edits, { caller })),
      };
    }),
    atLeader(context, 'CheckAccess', inResult, async (request, { address }) => {
      const user = existing(request.user);
      const sourceIp = request.sourceIp || sourceIpOf(address);
      if (isIP(sourceIp) === 0)
        throw new MqError('BAD_REQUEST', `the source ip "${sourceIp}" is not an IP address`);
      if (request.requests.length === 0) throw new MqError('BAD_REQUEST', 'nothing to check');
      const checks = limited(request.requests)
        .map(entryOf)
        .flatMap(({ resource, actions }) =>
          eachAction(actions).map((action) => check(user, resource, action, { sourceIp, cluster })),
        );
      return { checks };
    }),
    here(context, 'GetPasswordKeys', () => {
      const { users, unreadable, needSecondSecret } = store.totals();
      const keyIds = store.cipher?.keyIds ?? [];
      return { keyIds, users, unreadable: unreadable.length, needSecondSecret };
    }),
  ];
}

/** Encrypts the password of a request first, so that it is never forwarded in plain text. */
function encryptingPassword(
  { services, methods }: AdminContext,
  changes: UserChanges,
  name: 'CreateUser' | 'UpdateUser',
  method: RawMethod,
): RawMethod {
  const { request: requests, response: responses } = methods.get(name)!;
  const { handler } = method as Extract<RawMethod, { kind: 'unary' }>;
  return {
    kind: 'unary',
    path: method.path,
    handler: (bytes, context) => {
      if (apiCall(context, services.clock, 0).hops > 0) return handler(bytes, context);
      const { password, ...request } = decodeRequest<adminProto.PutUserRequest>(
        requests,
        name,
        bytes,
      );
      let encryptedPassword: Buffer | undefined;
      try {
        if (password !== '') encryptedPassword = changes.encrypt(request.name, password);
      } catch (error) {
        return responses.encode(inResult(asFailure(services, name, error)));
      }
      return handler(requests.encode({ ...request, encryptedPassword }), context);
    },
  };
}

function userToWire(user: StoredUser): ProtoComplete<adminProto.User> {
  return {
    name: user.name,
    type: user.type,
    enabled: user.status === 'enable',
    createdAtMs: user.createdAtMs,
    passwordChangedAtMs: user.password.changedAtMs,
    passwordReadable: user.login !== null,
    aclEntries: user.entries.length,
  };
}

function aclPage(
  users: readonly StoredUser[],
  resourceFilter: string,
): { readonly acls: adminProto.UserAcl[]; readonly nextCursor: string } {
  const acls: adminProto.UserAcl[] = [];
  let count = 0;
  for (const { name, entries: all } of users) {
    if (count >= ENTRIES_PER_PAGE) return { acls, nextCursor: name };
    const entries = all.filter(({ resource }) => resource.includes(resourceFilter));
    if (entries.length > 0) acls.push({ user: name, entries });
    count += entries.length;
  }
  return { acls, nextCursor: '' };
}

function limited<T>(entries: readonly T[]): readonly T[] {
  if (entries.length <= ENTRIES_PER_REQUEST_MAX) return entries;
  throw new MqError(
    'BAD_REQUEST',
    `the request has ${entries.length} entries; send at most ${ENTRIES_PER_REQUEST_MAX} at a time`,
  );
}

function entryOf(entry: adminProto.AclEntry): PolicyEntry {
  const policy = parsePolicyType(entry.policy || 'Custom');
  return { policy, ...parseAclEntry({ ...entry, decision: entry.decision || 'Allow' }) };
}

/** @throws MqError NOT_FOUND if the request only revokes, and the user has none of that */
function editsOf(
  request: adminProto.ChangeAclRequest,
  user: StoredUser,
  warn: (text: string) => void,
): readonly AclEdit[] {
  const revocations = limited(request.revoke).map((given) => {
    const isWhole = given.actions.length === 0;
    const entry = entryOf(isWhole ? { ...given, actions: ['All'] } : given);
    const decision = isWhole && given.decision === '' ? null : entry.decision;
    return revoking(entry, entry.actions, decision);
  });
  const entries = limited(request.grant).map(entryOf);
  for (const warning of denialWarnings(user, entries)) warn(warning);
  const grants = entries.map(request.replace ? replacing : granting);
  const changes = ({ policy, resource, apply }: AclEdit): boolean =>
    user.entries.some(
      (one) => one.resource === resource && one.policy === policy && apply(one) !== one,
    );
  const revoked = new Set(revocations.filter(changes).map(({ resource }) => resource));
  for (const resource of new Set(revocations.map((edit) => edit.resource)))
    if (!revoked.has(resource))
      warn(`nothing was revoked on ${resource}: ${user.name} has no such entry`);
  if (grants.length > 0 || revoked.size > 0) return [...revocations, ...grants];
  if (revocations.length === 0) throw new MqError('BAD_REQUEST', 'the request has no entries');
  throw new MqError(
    'NOT_FOUND',
    `The acl is not exist: ${user.name} has no such entry for ${revocations[0]!.resource}; see "raftmq acl list ${user.name}"`,
  );
}

/** Explains the Deny entries that are stored, but never evaluated. */
function denialWarnings(
  { name, type }: Pick<User, 'name' | 'type'>,
  entries: readonly PolicyEntry[],
): string[] {
  const denials = entries.filter(({ decision }) => decision === 'Deny');
  if (type === 'Super' && denials.length > 0)
    return [`${name} is a Super user, so a Deny has no effect until you make it a Normal user`];
  return denials.flatMap(({ resource }) => {
    const target = onTopic(/^Topic:(.*)$/.exec(resource)?.[1] ?? '');
    if (target.kind !== 'Group') return [];
    return `the Deny for ${resource} has no effect, because a retry topic counts as Group:${target.name}`;
  });
}

function check(
  user: StoredUser,
  resource: string,
  action: Action,
  origin: Parameters<typeof evaluate>[2],
): ProtoComplete<adminProto.AccessCheck> {
  const permission = permissionOf(resource, action, origin.cluster);
  const obstacle = obstacleOf(user);
  if (obstacle !== null)
    return { resource, action, allowed: false, reason: obstacle, entry: undefined };
  const { isAllowed, text, entry, policyType } = evaluate(user, permission, origin);
  const decided = entry === null ? undefined : { ...entry, policy: policyType! };
  return { resource, action, allowed: isAllowed, reason: text, entry: decided };
}

function obstacleOf({ name, status, login }: StoredUser): string | null {
  if (login === null)
    return `The password of User:${name} cannot be decrypted. Set a new one: raftmq user password ${name}`;
  if (status === 'enable') return null;
  return `User:${name} is disabled. To enable the user, run: raftmq user enable ${name}`;
}

function permissionOf(resource: string, action: Action, cluster: string): Permission {
  const [, kind, name = ''] = /^(\w+):(\*|[^*]+)$/.exec(resource) ?? [];
  if (kind === 'Topic') return onTopic(name, action);
  if (kind === 'Group') return onGroup(name, action);
  if (kind === 'Cluster' && (name === '*' || name === cluster))
    return { kind, name: '*', actions: [action] };
  throw new MqError(
    'BAD_REQUEST',
    `cannot check ${resource}: name one resource, such as Topic:orders or Cluster:${cluster}, or all of a kind, such as Topic:*`,
  );
}

/** Whether the user is allowed anything but reading, on any resource. */
function mayChange(user: User | null): boolean {
  if (user === null) return false;
  const allowed = Object.values(user.acl)
    .flat()
    .flatMap(({ decision, actions }) => (decision === 'Allow' ? actions : []));
  return user.type === 'Super' || allowed.some((action) => action !== 'Get' && action !== 'List');
}
