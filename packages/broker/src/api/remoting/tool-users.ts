import { isMqError, MqError } from '@raftmq/base';
import {
  parseAclEntry,
  parsePolicyType,
  parseResource,
  parseUserStatus,
  parseUserType,
  PASSWORD_MASK,
  POLICY_TYPES,
} from '@raftmq/auth';
import { jsonResponse, SUCCESS, Values } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { replacing, revoking } from '../../leader/users/acl-edits.js';
import { type UserUpdate } from '../../leader/users/user-changes.js';
import { type StoredUser } from '../../leader/users/user-store.js';
import { changed, type Call, type Method, type Methods, type RemotingServices } from './call.js';

/** Replaces the password of a request before it is forwarded: the ciphertext, as base64. */
const PASSWORD_FIELD = 'raftmqPassword';
const SUBJECT_PREFIX = 'User:';

type Handler = (services: RemotingServices, call: Call) => FrameContent | Promise<FrameContent>;

/**
 * The requests of RocketMQ's tools for users and ACLs. Tools repeat each change at every replica,
 * so creating what exists and deleting what does not exist both succeed.
 */
export const userMethods: Methods = {
  AUTH_CREATE_USER: withPassword(async ({ users }, call) => {
    const { type, status, ciphertext } = updateOf(call);
    if (ciphertext === null)
      throw new MqError(
        'BAD_REQUEST',
        `password can not be blank or the mask ${PASSWORD_MASK}; to copy users from RaftMQ, set revealPasswords there`,
      );
    const name = userName(call);
    const user = { name, ciphertext, type: type ?? 'Normal', status: status ?? 'enable' };
    return changed(await users.changes.create(user, call));
  }),
  AUTH_UPDATE_USER: withPassword(async ({ users }, call) =>
    changed(await users.changes.update(userName(call), updateOf(call), call)),
  ),
  AUTH_DELETE_USER: atLeader(({ users }, call) =>
    users.changes.delete(userName(call), call).then(changed, successIfMissing),
  ),
  AUTH_GET_USER: atLeader((services, call) => {
    const user = services.users.store.get(userName(call));
    return user === null ? SUCCESS : jsonResponse(userInfo(services, call, user));
  }),
  AUTH_LIST_USER: atLeader((services, call) => {
    const filter = call.fields.text('filter', '');
    const users = services.users.store.list(filter);
    // The Dashboard, which never filters, needs a body even if the cluster has no users yet.
    const respond = filter === '' ? jsonResponse : listResponse;
    return respond(users.map((user) => userInfo(services, call, user)));
  }),
  AUTH_CREATE_ACL: atLeader(putAcl),
  AUTH_UPDATE_ACL: atLeader(putAcl),
  AUTH_DELETE_ACL: atLeader(deleteAcl),
  AUTH_GET_ACL: atLeader(({ users }, { fields }) => {
    const user = users.store.get(subjectName(fields.text('subject', '')));
    if (user === null) throw new MqError('NOT_FOUND', 'The subject is not exist.');
    const [acl] = aclInfo(user, '');
    return acl === undefined ? SUCCESS : jsonResponse(acl);
  }),
  AUTH_LIST_ACL: atLeader(({ users }, { fields, request }) => {
    // RocketMQ omits an empty list of addresses, and the Dashboard 2.1.0 fails without one. Only
    // the Dashboard sends an empty filter; mqadmin leaves the field out.
    const isDashboard = ['subjectFilter', 'resourceFilter'].some(
      (one) => request.fields[one] === '',
    );
    const subjectFilter = fields.text('subjectFilter', '');
    const acls = users.store
      .list()
      .filter(({ name }) => (SUBJECT_PREFIX + name).includes(subjectFilter))
      .flatMap((user) => aclInfo(user, fields.text('resourceFilter', ''), isDashboard));
    return listResponse(acls);
  }),
};

function atLeader(handle: Handler): { readonly atLeader: Handler } {
  return {
    async atLeader(services, call) {
      try {
        return await handle(services, call);
      } catch (error) {
        throw asRocketmqError(error);
      }
    },
  };
}

/** The replica that receives a password encrypts it, so it is never forwarded in plain text. */
function withPassword(handle: Handler): Method {
  return {
    ...atLeader(handle),
    before({ users }, call) {
      try {
        const name = userName(call);
        const user = Values.ofJson(call.request.body);
        if ((user.text('username', '') || name) !== name)
          throw new MqError(
            'BAD_REQUEST',
            'The username of the request differs from that of its body.',
          );
        const [password, userType, userStatus] = ['password', 'userType', 'userStatus'].map(
          (field) => user.text(field, ''),
        );
        Object.assign(call.request, {
          body: Buffer.from(JSON.stringify({ userType, userStatus })),
        });
        if (password === '' || password === PASSWORD_MASK) return { [PASSWORD_FIELD]: '' };
        return {
          [PASSWORD_FIELD]: users.changes.encrypt(name, password!).toString('base64'),
        };
      } catch (error) {
        throw asRocketmqError(error);
      }
    },
  };
}

const BLANK_NAME = new MqError('BAD_REQUEST', 'The username is blank');

/** RocketMQ responds with NO_PERMISSION to every invalid request, except for a blank name. */
function asRocketmqError(error: unknown): unknown {
  const isInvalid =
    isMqError(error) &&
    ['BAD_REQUEST', 'NOT_FOUND', 'PRECONDITION_FAILED'].includes(error.code) &&
    error !== BLANK_NAME;
  return isInvalid ? new MqError('FORBIDDEN', error.message) : error;
}

function successIfMissing(error: unknown): FrameContent {
  if (isMqError(error) && error.code === 'NOT_FOUND') return SUCCESS;
  throw error;
}

function listResponse(list: readonly object[]): FrameContent {
  return list.length === 0 ? SUCCESS : jsonResponse(list);
}

function userName({ fields }: Call): string {
  const name = fields.text('username', '');
  if (name.trim() === '') throw BLANK_NAME;
  return name;
}

function subjectName(subject: string): string {
  if (subject.toLowerCase().startsWith(SUBJECT_PREFIX.toLowerCase()))
    return subject.slice(SUBJECT_PREFIX.length);
  throw new MqError('BAD_REQUEST', `The subject is invalid. Write ${SUBJECT_PREFIX}NAME`);
}

function updateOf({ request, fields }: Call): UserUpdate {
  const user = Values.ofJson(request.body);
  const [type, status] = [user.text('userType', ''), user.text('userStatus', '')];
  const ciphertext = fields.text(PASSWORD_FIELD, '');
  return {
    type: type === '' ? null : parseUserType(type),
    status: status === '' ? null : parseUserStatus(status),
    ciphertext: ciphertext === '' ? null : Buffer.from(ciphertext, 'base64'),
  };
}

function userInfo({ settings }: RemotingServices, { caller }: Call, user: StoredUser): object {
  const reveals = settings.revealPasswords && caller.isSuper;
  return {
    username: user.name,
    password: (reveals ? user.login?.password : null) ?? PASSWORD_MASK,
    userType: user.type,
    userStatus: user.status,
  };
}

/** @returns nothing if no entry matches */
function aclInfo(
  { name, acl }: StoredUser,
  resourceFilter: string,
  withEmptyLists = false,
): readonly object[] {
  const policies = POLICY_TYPES.map((policyType) => ({
    policyType,
    entries: acl[policyType]
      .filter(({ resource }) => resource.includes(resourceFilter))
      .map(({ resource, actions, sourceIps, decision }) => ({
        resource,
        actions,
        sourceIps: sourceIps.length > 0 || withEmptyLists ? sourceIps : undefined,
        decision,
      })),
  })).filter(({ entries }) => entries.length > 0);
  return policies.length === 0 ? [] : [{ subject: SUBJECT_PREFIX + name, policies }];
}

async function putAcl({ users }: RemotingServices, call: Call): Promise<FrameContent> {
  const acl = Values.ofJson(call.request.body);
  const subject = call.fields.text('subject', '') || acl.text('subject', '');
  const name = subjectName(subject);
  if (subjectName(acl.text('subject', '') || subject) !== name)
    throw new MqError('BAD_REQUEST', 'The subject of the request differs from that of its body.');
  const edits = acl.objects('policies').flatMap((one) => {
    const policy = parsePolicyType(one.text('policyType', '') || 'Custom');
    return one.objects('entries').map((entry) => {
      const parsed = parseAclEntry({
        resource: entry.text('resource', ''),
        actions: entry.texts('actions'),
        sourceIps: entry.texts('sourceIps').filter((range) => range.trim() !== ''),
        decision: entry.text('decision', ''),
      });
      return replacing({ policy, ...parsed });
    });
  });
  if (edits.length === 0) throw new MqError('BAD_REQUEST', 'The policies is empty.');
  if (users.store.get(name) === null)
    throw new MqError('NOT_FOUND', `The subject of ${subject} is not exist.`);
  return changed(await users.changes.changeAcl(name, () => edits, call));
}

function deleteAcl({ users }: RemotingServices, call: Call): Promise<FrameContent> {
  const { fields } = call;
  const name = subjectName(fields.text('subject', ''));
  const resource = fields.text('resource', '');
  const policyType = fields.text('policyType', '');
  const policy = parsePolicyType(policyType || 'Custom');
  const only = resource === '' ? null : [{ policy, resource: parseResource(resource) }];
  const editsOf = ({ entries }: StoredUser): ReturnType<typeof revoking>[] =>
    (only ?? entries.filter((one) => policyType === '' || one.policy === policy)).map((id) =>
      revoking(id, ['All'], null),
    );
  return users.changes.changeAcl(name, editsOf, call).then(changed, successIfMissing);
}
