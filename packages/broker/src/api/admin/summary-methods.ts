import { checkGroupName, checkTopicName } from '@raftmq/protocol';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { type ApiServices } from '../common/services.js';
import { adminContext, atLeader, inResult, type Reply } from './admin-method.js';

/** Computes the responses of the summary methods on the leader. */
export interface SummarySource {
  topics(request: adminProto.SummarizeTopicsRequest): Promise<Reply<'SummarizeTopics'>>;
  groups(request: adminProto.SummarizeGroupsRequest): Promise<Reply<'SummarizeGroups'>>;
  inspect(request: adminProto.InspectGroupRequest): Promise<Reply<'InspectGroup'>>;
  stats(request: adminProto.GetStatsRequest): Promise<Reply<'GetStats'>>;
}

/** The methods of `raftmq.admin.v1.Admin` that report sizes, rates, lag and its causes. */
export function summaryMethods(services: ApiServices, source: SummarySource): readonly RawMethod[] {
  const context = adminContext(services);
  return [
    atLeader(context, 'SummarizeTopics', inResult, (request) => {
      if (request.name !== '') checkTopicName(request.name);
      return source.topics(request);
    }),
    atLeader(context, 'SummarizeGroups', inResult, (request) => source.groups(request)),
    atLeader(context, 'InspectGroup', inResult, (request) => {
      checkGroupName(request.group);
      return source.inspect(request);
    }),
    atLeader(context, 'GetStats', inResult, (request) => source.stats(request)),
  ];
}
