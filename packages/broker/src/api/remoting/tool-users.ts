import { isMqError, MqError, Slicer } from '@raftmq/base';
import {
  parseAclEntry,
  parsePolicyType,
  parseResource,
  parseUserStatus,
  parseUserType,
  PASSWORD_MASK,
  POLICY_TYPES,
  type AclEntry,
} from '@raftmq/auth';
import { joinedText, jsonResponse, SUCCESS, Values, type TextPieces } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { replacing, revoking, type AclEdit } from '../../leader/users/acl-edits.js';
import { type UserUpdate } from '../../leader/users/user-changes.js';
import { type StoredUser } from '../../leader/users/user-store.js';
import { changed, type Call, type Method, type Methods, type RemotingServices } from './call.js';
import { toolResponse } from './tool-response.js';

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
    if (filter !== '' && users.length === 0) return SUCCESS;
    const textOf = (user: StoredUser): string => JSON.stringify(userInfo(services, call, user));
    return toolResponse(services, call, joinedText('[', users, textOf, ']'));
  }),
  AUTH_CREATE_ACL: atLeader(putAcl),
  AUTH_UPDATE_ACL: atLeader(putAcl),
  AUTH_DELETE_ACL: atLeader(deleteAcl),
  AUTH_GET_ACL: atLeader((services, call) => {
    const user = services.users.store.get(subjectName(call.fields.text('subject', '')));
    if (user === null) throw new MqError('NOT_FOUND', 'The subject is not exist.');
    const acl = aclText(user, '');
    return acl === null ? SUCCESS : toolResponse(services, call, acl);
  }),
  AUTH_LIST_ACL: atLeader(async (services, call) => {
    const { fields, request } = call;
    // RocketMQ omits an empty list of addresses, and the Dashboard 2.1.0 fails without one. Only
    // the Dashboard sends an empty filter; mqadmin leaves the field out.
    const isDashboard = ['subjectFilter', 'resourceFilter'].some(
      (one) => request.fields[one] === '',
    );
    const subjectFilter = fields.text('subjectFilter', '');
    let isEmpty = true;
    const textOf = (user: StoredUser): TextPieces | null => {
      if (!(SUBJECT_PREFIX + user.name).includes(subjectFilter)) return null;
      const acl = aclText(user, fields.text('resourceFilter', ''), isDashboard);
      isEmpty &&= acl === null;
      return acl;
    };
    const text = joinedText('[', services.users.store.list(), textOf, ']');
    const response = await toolResponse(services, call, text);
    return isEmpty ? SUCCESS : response;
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
        if (password === '' || password === PASSWORD_MASK) return;
        return { encryptedPassword: users.changes.encrypt(name, password!) };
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

function updateOf({ request, envelope: { encryptedPassword } }: Call): UserUpdate {
  const user = Values.ofJson(request.body);
  const type = user.text('userType', '');
  const status = user.text('userStatus', '');
  return {
    type: type === '' ? null : parseUserType(type),
    status: status === '' ? null : parseUserStatus(status),
    ciphertext: encryptedPassword.length === 0 ? null : encryptedPassword,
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

/** @returns null if no entry matches */
function aclText(
  { name, acl }: StoredUser,
  resourceFilter: string,
  withEmptyLists = false,
): TextPieces | null {
  const policies = POLICY_TYPES.map((type) => ({
    type,
    entries: acl[type].filter(({ resource }) => resource.includes(resourceFilter)),
  })).filter(({ entries }) => entries.length > 0);
  if (policies.length === 0) return null;
  const entryText = ({ resource, actions, sourceIps, decision }: AclEntry): string =>
    JSON.stringify({
      resource,
      actions,
      sourceIps: sourceIps.length > 0 || withEmptyLists ? sourceIps : undefined,
      decision,
    });
  return joinedText(
    `{"subject":${JSON.stringify(SUBJECT_PREFIX + name)},"policies":[`,
    policies,
    ({ type, entries }) =>
      joinedText(`{"policyType":"${type}","entries":[`, entries, entryText, ']}'),
    ']}',
  );
}

async function putAcl({ users, clock }: RemotingServices, call: Call): Promise<FrameContent> {
  const slicer = new Slicer(clock);
  const acl = Values.ofJson(call.request.body);
  const subject = call.fields.text('subject', '') || acl.text('subject', '');
  const name = subjectName(subject);
  if (subjectName(acl.text('subject', '') || subject) !== name)
    throw new MqError('BAD_REQUEST', 'The subject of the request differs from that of its body.');
  const edits: AclEdit[] = [];
  for (const one of acl.objects('policies')) {
    if (slicer.isDue) await slicer.pause();
    const policy = parsePolicyType(one.text('policyType', '') || 'Custom');
    for (const entry of one.objects('entries')) {
      if (slicer.isDue) await slicer.pause();
      const parsed = parseAclEntry({
        resource: entry.text('resource', ''),
        actions: entry.texts('actions'),
        sourceIps: entry.texts('sourceIps').filter((range) => range.trim() !== ''),
        decision: entry.text('decision', ''),
      });
      edits.push(replacing({ policy, ...parsed }));
    }
  }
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
