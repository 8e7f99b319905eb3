import { clientMessageOf, isMqError, MqError, Slicer } from '@raftmq/base';
import {
  jsonResponse,
  PARKED_TRANSACTIONS_TOPIC,
  SUCCESS,
  TRACE_TOPIC,
  Values,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { type Call, type Methods, type RemotingServices } from './call.js';
import { applyGroupChange, groupChange } from './group-config.js';
import { applyTopicChange, topicChange } from './topic-config.js';

/** Changes in flight together. They share disk writes and registrations at the NameServers. */
const CHANGES_AT_ONCE = 64;

/** Admin requests that import and export many topics or consumer groups. */
export const metadataMethods: Methods = {
  UPDATE_AND_CREATE_TOPIC_LIST: {
    atLeader: (services, call) =>
      putAll(
        services,
        call,
        'topicConfigList',
        (_, one) => topicChange(services, one),
        applyTopicChange,
      ),
  },
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: {
    atLeader: (services, call) =>
      putAll(services, call, 'groupConfigList', groupChange, applyGroupChange),
  },
  // Tools leave these topics out of an export.
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: {
    here: ({ settings: { cluster, brokerGroup } }) =>
      jsonResponse({ topicList: [TRACE_TOPIC, PARKED_TRANSACTIONS_TOPIC, cluster, brokerGroup] }),
  },
};

/** Validates the whole list before it applies any entry. Repeating the request is safe. */
async function putAll<Change extends { readonly config: { readonly name: string } }>(
  services: RemotingServices,
  { request, caller }: Call,
  listName: string,
  validate: (services: RemotingServices, values: Values, caller: Call['caller']) => Change,
  apply: (services: RemotingServices, caller: Call['caller'], change: Change) => Promise<void>,
): Promise<FrameContent> {
  const slicer = new Slicer(services.clock);
  const entries = Values.ofJson(request.body).objects(listName);
  if (entries.length === 0)
    throw new MqError('BAD_REQUEST', `the request needs at least one entry in ${listName}`);
  const names = new Set<string>();
  const changes = await slicer.map(entries, (entry, i) => {
    try {
      const change = validate(services, entry, caller);
      const { name } = change.config;
      if (names.has(name)) throw new MqError('BAD_REQUEST', `${name} is in the list twice`);
      names.add(name);
      return change;
    } catch (error) {
      throw withContext(error, `nothing was changed, because entry ${i + 1} is invalid`);
    }
  });
  // A quota counts only what exists already.
  const step = services.quotas.isActive ? 1 : CHANGES_AT_ONCE;
  for (let done = 0; done < changes.length; done += step) {
    // An entry that changes nothing does not wait for the log.
    if (slicer.isDue) await slicer.pause();
    const batch = changes.slice(done, done + step);
    const results = await Promise.allSettled(batch.map((one) => apply(services, caller, one)));
    for (const [i, result] of results.entries())
      if (result.status === 'rejected')
        throw withContext(
          result.reason,
          `the first ${done + i} of ${changes.length} entries are applied, and later ones may be, but ${batch[i]!.config.name} failed`,
        );
  }
  return SUCCESS;
}

function withContext(error: unknown, context: string): unknown {
  if (!isMqError(error)) return error;
  const clientMessage = `${context}: ${clientMessageOf(error)}`;
  return new MqError(error.code, `${context}: ${error.message}`, { clientMessage });
}
