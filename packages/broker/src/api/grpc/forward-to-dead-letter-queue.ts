import {
  DEAD_LETTER_REASON_HEADER,
  deadLetterReason,
  decodeForwardToDeadLetterRequest,
  encodeStatusResponse,
  OK_STATUS,
  type ForwardToDeadLetterRequest,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { groupOfHandle, requireTopic } from './consume-target.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { unaryMethod } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/** ForwardMessageToDeadLetterQueue: moves a message to the dead-letter queue. Idempotent. */
export function forwardMessageToDeadLetterQueue(services: ApiServices): RawMethod {
  return unaryMethod(services, 'ForwardMessageToDeadLetterQueue', async (call, bytes) => {
    const request = decodeForwardToDeadLetterRequest(bytes);
    const topic = topicOf(request.topic, call);
    const group = groupOf(request.group, call);
    const brokerGroup = await groupOfHandle(services, request.receiptHandle, topic);
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      requireTopic(services, topic);
      const target = { messageId: request.messageId, receiptHandle: request.receiptHandle };
      const cause = causeOf(call, request);
      await services.messaging.receipts.forwardToDeadLetterQueue(group, topic, target, cause);
      return encodeStatusResponse(OK_STATUS);
    });
  });
}

const REASON_LENGTH_MAX = 512;
const ATTEMPTS_MAX = 1_000_000;

/** The reason that the consumer gave, or one derived from its attempt count. Informational only. */
function causeOf(
  call: ApiCall,
  request: ForwardToDeadLetterRequest,
): { readonly reason: string; readonly attempts: number } {
  const { deliveryAttempt, maxDeliveryAttempts } = request;
  const usedUp = maxDeliveryAttempts > 0 && deliveryAttempt >= maxDeliveryAttempts;
  const clientReason = reasonOf(call.context.header(DEAD_LETTER_REASON_HEADER) ?? '');
  return {
    reason:
      clientReason || (usedUp ? deadLetterReason.ATTEMPTS_USED_UP : deadLetterReason.REJECTED),
    attempts: Math.min(Math.max(0, deliveryAttempt), ATTEMPTS_MAX),
  };
}

/** Decodes the percent-encoded reason; '' if malformed. Control characters become spaces. */
function reasonOf(header: string): string {
  try {
    const reason = decodeURIComponent(header)
      .replace(/\p{Cc}+/gu, ' ')
      .trim();
    return reason.slice(0, REASON_LENGTH_MAX);
  } catch {
    return '';
  }
}
