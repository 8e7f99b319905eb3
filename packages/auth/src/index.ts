export { type GrpcRequest } from './attempts.js';
export {
  FORWARDED_AGE_HEADER,
  FORWARDED_GROUP_HEADER,
  FORWARDED_HEADER,
  FORWARDED_PEER_HEADER,
  ClusterSecret,
} from './cluster-secret.js';
export { accessSettings, Gate, type Attempt, type Policy } from './gate.js';
export { GuardedServer, type GrpcDoor } from './guarded-server.js';
export {
  onCluster,
  onGroup,
  onTopic,
  type Action,
  type Need,
  type Permission,
} from './permission.js';
