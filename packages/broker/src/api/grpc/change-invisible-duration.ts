import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  consumeLimits,
  decodeChangeInvisibleDurationRequest,
  encodeChangeInvisibleDurationResponse,
  encodeStatusResponse,
  OK_STATUS,
  type Resource,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { groupOfHandle, requireTopic } from './consume-target.js';
import { unaryMethod } from './pipeline.js';
import { groupOf, topicOf, type ApiServices } from '../common/services.js';

/** ChangeInvisibleDuration: sets when a delivered message becomes visible again; 0 = now. */
export function changeInvisibleDuration(services: ApiServices): RawMethod {
  return unaryMethod(services, 'ChangeInvisibleDuration', async (call, bytes) => {
    const request = decodeChangeInvisibleDurationRequest(bytes);
    if (call.envelope.failedReceive) return returnFailedReceive(services, call, request);
    const topic = topicOf(request.topic, call);
    const group = groupOf(request.group, call);
    const { invisibleMs, suspend } = request;
    if (!(
      invisibleMs >= consumeLimits.changeInvisibleMsMin &&
      invisibleMs <= consumeLimits.invisibleMsMax
    )) {
      throw new MqError(
        'ILLEGAL_INVISIBLE_TIME',
        `the invisible duration is ${invisibleMs} ms; it must be from ${consumeLimits.changeInvisibleMsMin} to ${consumeLimits.invisibleMsMax} ms`,
      );
    }
    const brokerGroup = await groupOfHandle(services, request.receiptHandle, topic);
    return services.forwarder.unary(call, bytes, brokerGroup, async () => {
      requireTopic(services, topic);
      services.quotas.writes.admit(shareUserOf(call.caller));
      const { receipts } = services.messaging;
      const receiptHandle = await receipts.changeInvisible(
        group,
        topic,
        request,
        invisibleMs,
        suspend,
      );
      return encodeChangeInvisibleDurationResponse({ status: OK_STATUS, receiptHandle });
    });
  });
}

/**
 * At the leader, releases the messages of the receive that the call's envelope names.
 * @throws MqError HA_NOT_AVAILABLE on any other replica
 */
export async function returnFailedReceive(
  { messaging, clock }: ApiServices,
  call: ApiCall,
  names: { readonly group: Resource; readonly topic: Resource },
): Promise<Buffer> {
  await messaging.consumers.returnAttempt({
    ...call.envelope.failedReceive!,
    group: groupOf(names.group, call),
    topic: topicOf(names.topic, call),
    clientId: call.clientId,
    ageMs: clock.monotonicMs() - call.receivedAtMs,
  });
  return encodeStatusResponse(OK_STATUS);
}
