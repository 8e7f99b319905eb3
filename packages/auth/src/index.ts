/*
 * Authentication and authorization (access control) for brokers and NameServers.
 * | Every gRPC call and remoting request passes through a `GuardedServer`, which asks the
 * `Authorizer` before any handler runs. Brokers authenticate to each other by signing their calls
 * with the cluster secret. Without a `Policy`, clients may call every method that is not reserved
 * for brokers. The broker and the NameServer are the only callers; see ADR 0023.
 */

export { type GrpcRequest } from './auth-requests.js';
export {
  FORWARDED_AGE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  ClusterSecret,
} from './cluster-secret.js';
export { accessSettings, Authorizer, type AuthRequest, type Policy } from './authorizer.js';
export { GuardedServer, type GrpcApi } from './guarded-server.js';
export {
  onCluster,
  onGroup,
  onTopic,
  type Action,
  type RequiredPermissions,
  type Permission,
} from './permission.js';
