import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  checkLiteTopic,
  decodeSyncLiteSubscriptionRequest,
  encodeStatusResponse,
  fifoBrokerGroup,
  OK_STATUS,
  statusCode,
  peekStatusCode,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { telemetryCommandCodec } from '../../cluster/clients/telemetry-command.js';
import { type LiteTable } from '../../state/lite/lite-table.js';
import { unaryMethod } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';
import { groupsToAsk } from './consume-target.js';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';

/** After this time the client may have subscribed again, so a lagging replica reports nothing. */
const EVICTION_AGE_MS_MAX = 5_000;

/**
 * SyncLiteSubscription: sets the lite topics that a client consumes. Most SDKs send it to only one
 * endpoint, so it is forwarded to every broker group that has the topic. Idempotent.
 */
export function syncLiteSubscription(services: ApiServices): RawMethod {
  return unaryMethod(services, 'SyncLiteSubscription', async (call, bytes) => {
    const request = decodeSyncLiteSubscriptionRequest(bytes);
    const topic = topicOf(request.topic, call);
    const group = groupOf(request.group, call);
    services.registry.owners.claim(call.clientId, call.caller);
    const limit = services.settings.maxLiteSubscriptions;
    if (request.liteTopics.length > limit) {
      throw new MqError(
        'LITE_SUBSCRIPTION_QUOTA_EXCEEDED',
        `the request names ${request.liteTopics.length} lite topics; the limit of one client is ${limit} (setting maxLiteSubscriptions)`,
      );
    }
    for (const name of request.liteTopics) checkLiteTopic(name);
    const atLeader = async (): Promise<Buffer> => {
      const { action, liteTopics: names, start } = request;
      const { clientId } = call;
      await services.quotas.admitGroupOnDemand(call.caller, group);
      await services.messaging.consumers.syncLiteSubscription({
        user: shareUserOf(call.caller),
        admitWrite: () => services.quotas.writes.admit(shareUserOf(call.caller), 1 + names.length),
        topic,
        group,
        clientId,
        action,
        names,
        start,
      });
      return encodeStatusResponse(OK_STATUS);
    };
    const found = await groupsToAsk(services, call, topic);
    const groups = found === null ? [services.ownGroup] : liteGroups(found, topic);
    const responses = await Promise.all(
      groups.map((target) => services.forwarder.unary(call, bytes, target, atLeader)),
    );
    return (
      responses.find((response) => peekStatusCode(response) !== statusCode.OK) ?? responses[0]!
    );
  });
}

/**
 * Tells the clients of this replica when they lose an exclusive subscription. A client that misses
 * the command gets it again when it renews its subscriptions.
 */
export function reportEvictions(services: ApiServices, lite: LiteTable): void {
  const { registry, messaging, ownGroup } = services;
  lite.onEvicted.add((clientId, { topic, name }, atMs) =>
    queueMicrotask(() => {
      // Every broker group of the topic evicts the client, and one command is enough.
      const owner = fifoBrokerGroup(name, messaging.metadata.owners(topic) ?? [ownGroup]);
      if (owner !== ownGroup || messaging.groupTime.nowMs - atMs > EVICTION_AGE_MS_MAX) return;
      const command = { status: OK_STATUS, notifyUnsubscribeLiteCommand: { liteTopic: name } };
      registry.grpc.streamOf(clientId)?.send(telemetryCommandCodec().encode(command));
    }),
  );
}

function liteGroups(groups: readonly TopicGroup[], topic: string): readonly string[] {
  const lite = groups.filter((group) => group.topic.type === 'LITE');
  if (lite.length > 0) return lite.map(({ group }) => group);
  throw new MqError(
    'BAD_REQUEST',
    `topic ${topic} is not of type LITE: it has no lite topics; create one with raftmq topic create NAME --type LITE`,
  );
}
