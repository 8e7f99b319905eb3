import { MqError } from '@raftmq/base';
import {
  decodeRecallMessageRequest,
  encodeRecallMessageResponse,
  messageType,
  OK_STATUS,
  peekRecallHandle,
  topicAccepts,
  topicNotFound,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { unaryMethod } from './pipeline.js';
import { topicOf, type ApiServices } from '../common/services.js';
import { groupOfHandle } from './consume-target.js';

/** RecallMessage: cancels a delayed message before its delivery time. Idempotent. */
export function recallMessage(services: ApiServices): RawMethod {
  return unaryMethod(services, 'RecallMessage', async (call, bytes) => {
    const request = decodeRecallMessageRequest(bytes);
    const topic = topicOf(request.topic, call);
    const brokerGroup = await groupOfHandle(
      services,
      request.recallHandle,
      topic,
      peekRecallHandle,
    );
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      const { messaging } = services;
      const config = messaging.metadata.topic(topic);
      if (config === null) throw topicNotFound(topic);
      // A remoting producer can send a delayed message to a topic of any type.
      const isHandle = peekRecallHandle(request.recallHandle) !== null;
      if (!isHandle && !topicAccepts(config.type, messageType.DELAY)) {
        throw new MqError(
          'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE',
          `topic "${topic}" takes ${config.type} messages, none of which can be recalled; only messages with a delivery time can`,
        );
      }
      const messageId = await messaging.timers.recall(topic, request.recallHandle);
      return encodeRecallMessageResponse({ status: OK_STATUS, messageId });
    });
  });
}
