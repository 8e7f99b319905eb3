import { shellWord } from '@raftmq/base';
import { type RefusedRequest } from './audit-log.js';
import { type AuthRequest } from './auth-requests.js';
import { resourceOf } from './evaluate.js';
import { type Refusal } from './refusal.js';

/** Describes a refusal for the audit log, with what an operator can do about it. */
export function refusedRequest(
  request: AuthRequest,
  { reason, error, permission, isEnforced }: Refusal,
  cluster: string,
): RefusedRequest {
  const isKnownUser =
    request.userName !== null || reason === 'wrong_signature' || reason === 'disabled';
  const user = request.userName ?? request.claimedUser;
  const resource = permission === null ? '' : resourceOf(permission, cluster);
  const action = permission === null ? '' : (permission.actions[0] ?? 'Super');
  const remedy = (): string => remedyOf(reason, user, resource, action) ?? error.message;
  return { user, isKnownUser, reason, resource, action, isEnforced, error, remedy };
}

function remedyOf(
  reason: Refusal['reason'],
  name: string,
  resource: string,
  action: string,
): string | null {
  const user = name === '' ? 'USER' : shellWord(name);
  const permission = `--resource ${shellWord(resource)} --actions ${action}`;
  const grant = `raftmq acl grant ${user} ${permission}`;
  const thenGrant = action === '' || action === 'Super' ? '' : `, then run: ${grant}`;
  switch (reason) {
    case 'no_credentials':
      return `give the client the credentials of a user${thenGrant}`;
    case 'unknown_user':
      return `correct the client's access key, or run: raftmq user create ${user}`;
    case 'wrong_signature':
      return `give the client the current password of user ${user} as its secret key`;
    case 'throttled':
      return `stop or correct the client at this address that sends wrong passwords for user ${user}`;
    case 'disabled':
      return `raftmq user enable ${user}`;
    case 'no_permission':
      return grant;
    case 'denied':
      return `remove the Deny entry that this command shows: raftmq acl check ${user} ${permission}`;
    case 'super_only':
      return 'give the client the credentials of a Super user';
    default:
      return null;
  }
}
