import { onGroup, onTopic, type Caller } from '@raftmq/auth';
import { checkGroupName, checkTopicName } from '@raftmq/protocol';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { type ApiServices } from '../common/services.js';
import { adminContext, atLeader, inResult, type Reply } from './admin-method.js';

/** The names that a caller may see in a list. Rows and their totals leave out the others. */
export interface Visible {
  readonly topic: (name: string) => boolean;
  readonly group: (name: string) => boolean;
}

function visibleTo(caller: Caller): Visible {
  return {
    topic: (name) => caller.may(onTopic(name, 'List')),
    group: (name) => caller.may(onGroup(name, 'List')),
  };
}

/** Computes the responses of the summary methods on the leader. */
export interface SummarySource {
  topics(
    request: adminProto.SummarizeTopicsRequest,
    visible: Visible,
  ): Promise<Reply<'SummarizeTopics'>>;
  groups(
    request: adminProto.SummarizeGroupsRequest,
    visible: Visible,
  ): Promise<Reply<'SummarizeGroups'>>;
  /** @param mayRead whether the caller may see the ids, keys and tags of a topic's messages */
  inspect(
    request: adminProto.InspectGroupRequest,
    mayRead: (topic: string) => boolean,
  ): Promise<Reply<'InspectGroup'>>;
  stats(request: adminProto.GetStatsRequest): Promise<Reply<'GetStats'>>;
}

/** The methods of `raftmq.admin.v1.Admin` that report sizes, rates, lag and its causes. */
export function summaryMethods(services: ApiServices, source: SummarySource): readonly RawMethod[] {
  const context = adminContext(services);
  return [
    atLeader(context, 'SummarizeTopics', inResult, (request, caller) => {
      if (request.name !== '') checkTopicName(request.name);
      return source.topics(request, visibleTo(caller));
    }),
    atLeader(context, 'SummarizeGroups', inResult, (request, caller) =>
      source.groups(request, visibleTo(caller)),
    ),
    atLeader(context, 'InspectGroup', inResult, (request, caller) => {
      checkGroupName(request.group);
      return source.inspect(request, (topic) => caller.may(onTopic(topic, 'Sub', 'Get')));
    }),
    atLeader(context, 'GetStats', inResult, (request) => source.stats(request)),
  ];
}
