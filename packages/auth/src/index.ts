/*
 * Authentication and authorization (access control) for brokers and NameServers.
 *
 * Every gRPC call and remoting request passes through a `GuardedServer`, which asks the
 * `Authorizer` before any handler runs. Clients authenticate as users, whose ACLs are those of
 * RocketMQ's ACL 2.0. Brokers authenticate to each other by signing their calls with the cluster
 * secret. The broker and the NameServer are the only callers; see ADRs 0023 and 0037.
 */

export { type AuthRequest, type GrpcRequest } from './auth-requests.js';
export {
  COPY_HEADER,
  FORWARDED_AGE_HEADER,
  FORWARDED_ENVELOPE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  FORWARDED_USER_HEADER,
  ClusterSecret,
} from './cluster-secret.js';
export {
  accessControlSettings,
  accessSettings,
  Authorizer,
  type AccessObserver,
  type Policy,
} from './authorizer.js';
export { callerOf, INTERNAL_CALLER, shareUserOf, type Caller } from './caller.js';
export { evaluate, sourceIpOf } from './evaluate.js';
export { callBytesOf, whileHeld } from './counted-calls.js';
export { GuardedServer, type GrpcApi, type GuardedRemotingHandler } from './guarded-server.js';
export {
  ANY_ORIGIN,
  CLIENT_PERMISSION,
  NO_PERMISSIONS,
  onCluster,
  onGroup,
  onOffsets,
  onOrigin,
  onSome,
  onTopic,
  SUPER_USER,
  type RequiredPermissions,
  type Permission,
} from './permission.js';
export { keyIdOf, PasswordCipher } from './password-cipher.js';
export {
  checkBrokerAccess,
  checkNamesrvAccess,
  checkWitnessAccess,
  isLoopback,
} from './start-rules.js';
export {
  checkPassword,
  checkUserName,
  parseAclEntry,
  parsePolicyType,
  parseResource,
  parseUserStatus,
  parseUserType,
  PASSWORD_MASK,
  POLICY_TYPES,
  type AclEntry,
  type Action,
  type PolicyType,
  type User,
  type UserDirectory,
  type UserFreshness,
} from './user.js';
export { type AuditEvent } from './audit-event.js';
export { auditSettings, type AuditLog, type Change } from './audit-log.js';
export { type RefusalRow } from './refusal-table.js';
export { isPoll, isWatchedPoll, serveWatchedPoll } from './remoting-polls.js';
export { REMOTING_AUDIT } from './remoting-audit.js';
export { USERS_DIFFER } from './refusal.js';
export { isOffsetQuery } from './misread-failures.js';
export { WitnessKey, witnessKeyCommand, type WitnessName } from './witness-key.js';
