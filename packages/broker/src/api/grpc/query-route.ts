import { onTopic } from '@raftmq/auth';
import {
  decodeQueryRouteRequest,
  decodeRouteEndpoints,
  encodeQueryRouteResponse,
  OK_STATUS,
  topicNotFound,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { createOnDemand } from '../common/find-topic.js';
import { unaryMethod } from './pipeline.js';
import {
  addressFormOf,
  routeQueues,
  shownGroups,
  usableGroups,
  withSharedWrites,
  withTlsUse,
} from './route-entries.js';
import { topicOf, type ApiServices } from '../common/services.js';

/**
 * QueryRoute: the queues of a topic. Any replica responds for topics that it knows. An unknown
 * topic goes to the leader, which may just have created it, or auto-creates it now.
 */
export function queryRoute(services: ApiServices): RawMethod {
  return unaryMethod(services, 'QueryRoute', async (call, request) => {
    const { topic } = decodeQueryRouteRequest(request);
    const name = topicOf(topic, call);
    const respond = async (groups: readonly TopicGroup[]): Promise<Buffer> => {
      const endpoints = decodeRouteEndpoints('QueryRouteRequest', request);
      const reachable = await usableGroups(services, groups);
      const shown = await shownGroups(services, call, endpoints, reachable);
      const queues = routeQueues(topic, withSharedWrites(call, shown), addressFormOf(call));
      return encodeQueryRouteResponse({ status: OK_STATUS, queues });
    };
    const groups = await services.directory.routeOf(name);
    const { role, metadata } = services.messaging;
    // A follower may learn of a new topic after the NameServers, and would omit its own broker
    // group.
    const mayLag =
      role.role === 'follower' &&
      role.leaderId !== null &&
      metadata.topic(name) === null &&
      metadata.clusterTopic(name) === null;
    if (groups.length > 0 && !mayLag) return respond(groups);
    return services.forwarder.unary(withTlsUse(call), request, services.ownGroup, async () => {
      // A user who may only look at topics creates none.
      if (groups.length === 0 && call.caller.may(onTopic(name, 'Pub', 'Sub', 'Create')))
        await createOnDemand(services, call.caller, name, 'NORMAL');
      const created = await services.directory.routeOf(name);
      if (created.length === 0) throw topicNotFound(name);
      return respond(created);
    });
  });
}
