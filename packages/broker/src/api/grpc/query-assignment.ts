import { MqError } from '@raftmq/base';
import {
  decodeQueryAssignmentRequest,
  decodeRouteEndpoints,
  encodeQueryAssignmentResponse,
  OK_STATUS,
  topicNotFound,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { unaryMethod } from './pipeline.js';
import { addressFormOf, assignedQueues, assignedGroups, withTlsUse } from './route-entries.js';
import { groupBehavior, groupOf, topicOf, type ApiServices } from '../common/services.js';

/**
 * QueryAssignment: the queues that a consumer polls. Fails instead of returning an empty list,
 * which would make most SDKs drop all their queues.
 */
export function queryAssignment(services: ApiServices): RawMethod {
  return unaryMethod(services, 'QueryAssignment', async (call, request) => {
    const { topic, group } = decodeQueryAssignmentRequest(request);
    const name = topicOf(topic, call);
    const groupName = groupOf(group, call);
    const respond = async (groups: readonly TopicGroup[]): Promise<Buffer> => {
      const { fifo } = groupBehavior(services, groupName);
      const endpoints = decodeRouteEndpoints('QueryAssignmentRequest', request);
      const shown = await assignedGroups(services, call, endpoints, groups);
      const queues = assignedQueues(topic, shown, fifo, addressFormOf(call));
      if (queues.length === 0) throw new MqError('FORBIDDEN', 'no readable queue');
      return encodeQueryAssignmentResponse({ status: OK_STATUS, queues });
    };
    const groups = await services.directory.routeOf(name);
    if (groups.length > 0) return respond(groups);
    return services.forwarder.unary(withTlsUse(call), request, services.ownGroup, async () => {
      const found = await services.directory.routeOf(name);
      if (found.length === 0) throw topicNotFound(name);
      return respond(found);
    });
  });
}
