import { isIP } from 'node:net';
import {
  type Change,
  onGroup,
  onTopic,
  onCluster,
  type Action,
  evaluate,
  parseAclEntry,
  parsePolicyType,
  parseUserStatus,
  parseUserType,
  sourceIpOf,
  type Permission,
  type User,
  type AclEntry,
} from '@raftmq/auth';
import { MqError, Slicer, type Steps } from '@raftmq/base';
import { type adminProto, type ProtoComplete } from '@raftmq/rpc';
import { type Envelope } from '../../cluster/forwarding/envelope.js';
import {
  eachAction,
  granting,
  replacing,
  revoking,
  type AclEdit,
} from '../../leader/users/acl-edits.js';
import { noUser } from '../../leader/users/user-changes.js';
import { type PolicyEntry } from '../../leader/users/user-records.js';
import { type StoredUser, type UserStore } from '../../leader/users/user-store.js';
import { operations, type AdminOperations, type AdminServices } from './operation.js';

const USERS_PER_PAGE = 500;
/** A page ends after the user that reaches this count. */
const ENTRIES_PER_PAGE = 2_000;
const ENTRIES_PER_REQUEST_MAX = 4_000;
/** Enough to revoke the largest ACL and to grant another. */
const ACL_VALUES_MAX = 2 ** 17;
/** The audit log truncates a text before this many entries. */
const AUDITED_ENTRIES_MAX = 512;

const WHO_AM_I: AdminOperations['WhoAmI'] = {
  runsOn: 'replica',
  permission: 'anyone',
  audit: null,
  handle: ({ users: { store }, settings }, _, { userName, isSuper, address }) => {
    const isEnforced = settings.accessControl === 'enforce' && userName !== null;
    const user = isEnforced ? store.find(userName) : null;
    const origin = { sourceIp: sourceIpOf(address), cluster: settings.cluster };
    const mayReadCluster = user !== null && evaluate(user, onCluster('Get'), origin).isAllowed;
    return {
      mode: settings.accessControl,
      hasUsers: store.count > 0,
      name: userName ?? '',
      type: userName === null ? '' : isSuper ? 'Super' : 'Normal',
      readOnly: isEnforced && !mayChange(user),
      restricted: isEnforced && !mayReadCluster,
      revision: userName === null ? 0 : store.revisionOf(userName),
    };
  },
};

/** Users and their ACLs. `UserChanges` also checks that only a Super user changes a Super user. */
export const USER_OPERATIONS = operations({
  WhoAmI: WHO_AM_I,
  GetLastKnownIdentity: { ...WHO_AM_I, isDiagnostic: true },
  ListUsers: {
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ users: { store } }, { name, filter, cursor }) => {
      const users = selectUsers(store, name, filter, cursor);
      const nextCursor = users[USERS_PER_PAGE]?.name;
      return { users: users.slice(0, USERS_PER_PAGE).map(userToWire), nextCursor };
    },
  },
  CreateUser: {
    valuesMax: ACL_VALUES_MAX,
    permission: () => [onCluster('Update')],
    audit: userChange,
    beforeForwarding: encryptPassword,
    handle: async ({ users: { changes }, clock }, request, caller, envelope) => {
      const { name } = request;
      const ciphertext = envelope.encryptedPassword;
      if (ciphertext.length === 0) throw new MqError('BAD_REQUEST', 'password can not be blank');
      const type = parseUserType(request.type || 'Normal');
      const status = parseUserStatus(request.status || 'enable');
      const entries = await new Slicer(clock).map(limited(request.acl), entryOf);
      const wanted = { name, type, status, ciphertext, acl: entries.map(granting) };
      const warnings = await changes.create(wanted, { caller }, request.dryRun);
      return { warnings: [...denialWarnings(wanted, entries), ...warnings] };
    },
  },
  UpdateUser: {
    permission: () => [onCluster('Update')],
    audit: userChange,
    beforeForwarding: encryptPassword,
    handle: async ({ users: { changes } }, request, caller, { encryptedPassword }) => {
      const { name, type, status, force } = request;
      const wanted = {
        type: type === '' ? null : parseUserType(type),
        status: status === '' ? null : parseUserStatus(status),
        ciphertext: encryptedPassword.length === 0 ? null : encryptedPassword,
      };
      if (request.dryRun) throw new MqError('BAD_REQUEST', 'UpdateUser has no dry run');
      if (request.acl.length > 0)
        throw new MqError('BAD_REQUEST', 'UpdateUser does not change the ACL; call ChangeAcl');
      return { warnings: await changes.update(name, wanted, { caller, force }) };
    },
  },
  DeleteUser: {
    permission: () => [onCluster('Update')],
    audit: ({ name, force }) => ({
      resource: `User:${name}`,
      details: { force: force || undefined },
    }),
    handle: async ({ users: { changes } }, { name, force }, caller) => ({
      warnings: await changes.delete(name, { caller, force }),
    }),
  },
  ListAcls: {
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ users: { store }, clock }, { user, resourceFilter, cursor }) =>
      new Slicer(clock).run(aclPage(selectUsers(store, user, '', cursor), resourceFilter)),
  },
  ChangeAcl: {
    valuesMax: ACL_VALUES_MAX,
    permission: () => [onCluster('Update')],
    audit: ({ user, grant, revoke, replace }) => ({
      resource: `User:${user}`,
      details: { grant: aclText(grant), revoke: aclText(revoke), replace: replace || undefined },
    }),
    handle: async ({ users: { changes } }, request, caller) => {
      const warnings: string[] = [];
      const edits = (user: StoredUser): Iterable<AclEdit> =>
        editsOf(request, user, (text) => warnings.push(text));
      return {
        warnings: warnings.concat(await changes.changeAcl(request.user, edits, { caller })),
      };
    },
  },
  CheckAccess: {
    valuesMax: ACL_VALUES_MAX,
    permission: () => [onCluster('Get')],
    audit: null,
    handle: async ({ users, settings: { cluster }, clock }, request, { address }) => {
      const user = requireUser(users.store, request.user);
      const sourceIp = request.sourceIp || sourceIpOf(address);
      if (isIP(sourceIp) === 0)
        throw new MqError('BAD_REQUEST', `the source ip "${sourceIp}" is not an IP address`);
      if (request.requests.length === 0) throw new MqError('BAD_REQUEST', 'nothing to check');
      const checks = await new Slicer(clock).map(limited(request.requests), (entry) => {
        const { resource, actions } = entryOf(entry);
        return eachAction(actions).map((action) =>
          check(user, resource, action, { sourceIp, cluster }),
        );
      });
      return { checks: checks.flat() };
    },
  },
  GetPasswordKeys: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ users: { store } }) => {
      const { users, unreadable, needSecondSecret } = store.totals();
      const keyIds = store.cipher?.keyIds ?? [];
      return { keyIds, users, unreadable: unreadable.length, needSecondSecret };
    },
  },
});

function aclText(entries: readonly adminProto.AclEntry[]): string {
  const entryText = (entry: adminProto.AclEntry): string => {
    const { policy, decision, actions, resource, sourceIps } = entry;
    const from = sourceIps.length === 0 ? '' : `from ${sourceIps.join(',')}`;
    return [policy, decision, actions.join(','), resource, from].filter(Boolean).join(' ');
  };
  return entries.slice(0, AUDITED_ENTRIES_MAX).map(entryText).join('; ');
}

function userChange(request: adminProto.PutUserRequest): Change {
  const { name, type, status, acl, force } = request;
  const setsPassword = request.password !== '';
  return {
    resource: `User:${name}`,
    details: { type, status, setsPassword, acl: aclText(acl), force: force || undefined },
  };
}

/** A password is never forwarded in plain text. */
function encryptPassword(
  { users }: AdminServices,
  request: adminProto.PutUserRequest,
): { request: adminProto.PutUserRequest; envelope: Partial<Envelope> } {
  const { name, password } = request;
  return {
    request: { ...request, password: '' },
    envelope: password === '' ? {} : { encryptedPassword: users.changes.encrypt(name, password) },
  };
}

function requireUser(store: UserStore, name: string): StoredUser {
  const user = store.get(name);
  if (user === null) throw noUser(name);
  return user;
}

/** The named user; without a name, the users from `cursor` on that match the filter. */
function selectUsers(store: UserStore, name: string, filter: string, cursor: string): StoredUser[] {
  if (name !== '') return [requireUser(store, name)];
  return store.list(filter).filter((user) => user.name >= cursor);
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

function* aclPage(
  users: readonly StoredUser[],
  resourceFilter: string,
): Steps<{ readonly acls: adminProto.UserAcl[]; readonly nextCursor: string }> {
  const acls: adminProto.UserAcl[] = [];
  let count = 0;
  for (const { name, entries: all } of users) {
    if (count >= ENTRIES_PER_PAGE) return { acls, nextCursor: name };
    const entries = all.filter(({ resource }) => resource.includes(resourceFilter));
    if (entries.length > 0) acls.push({ user: name, entries });
    count += entries.length;
    yield;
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
function* editsOf(
  request: adminProto.ChangeAclRequest,
  user: StoredUser,
  warn: (text: string) => void,
): Iterable<AclEdit> {
  const revoke = limited(request.revoke);
  const grant = limited(request.grant);
  /** By resource: whether anything was revoked. */
  const revoked = new Map<string, boolean>();
  for (const given of revoke) {
    const isWhole = given.actions.length === 0;
    const entry = entryOf(isWhole ? { ...given, actions: ['All'] } : given);
    const edit = revoking(
      entry,
      entry.actions,
      isWhole && given.decision === '' ? null : entry.decision,
    );
    const apply: AclEdit['apply'] = (before) => {
      const after = edit.apply(before);
      revoked.set(edit.resource, revoked.get(edit.resource) === true || after !== before);
      return after;
    };
    yield { ...edit, apply };
  }
  const entries: PolicyEntry[] = [];
  for (const given of grant) {
    const entry = entryOf(given);
    entries.push(entry);
    yield request.replace ? replacing(entry) : granting(entry);
  }
  for (const warning of denialWarnings(user, entries)) warn(warning);
  for (const [resource, isRevoked] of revoked)
    if (!isRevoked) warn(`nothing was revoked on ${resource}: ${user.name} has no such entry`);
  if (grant.length > 0 || [...revoked.values()].includes(true)) return;
  const [first] = revoked.keys();
  if (first === undefined) throw new MqError('BAD_REQUEST', 'the request has no entries');
  throw new MqError(
    'NOT_FOUND',
    `The acl is not exist: ${user.name} has no such entry for ${first}; see "raftmq acl list ${user.name}"`,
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
  const changes = ({ decision, actions }: AclEntry): boolean =>
    decision === 'Allow' && actions.some((action) => action !== 'Get' && action !== 'List');
  return user.type === 'Super' || Object.values(user.acl).some((entries) => entries.some(changes));
}
