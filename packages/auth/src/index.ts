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
