/*
 * The permissions on objects that a request does not name. The tables in `permissions.ts` check the
 * names in a request; these functions check what the broker finds (docs/reference/permissions.md).
 */

import { onGroup, onTopic, type Caller } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { type ResendCheck } from '../../leader/dead-letters/resend.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type ApiServices } from './services.js';

/** Checks each dead letter of a resend against the place where its copy goes. */
export function resendCheck(caller: Caller, group: string): ResendCheck {
  return ({ topic, queueId }, target) => {
    if (target === 'group') {
      // A caller who may publish to the topic can reach the group anyway.
      if (topic === '' || !caller.may(onTopic(topic, 'Pub'))) caller.require(onGroup(group, 'Sub'));
      return;
    }
    if (topic === '') return;
    caller.require(onTopic(topic, 'Pub'));
    // Only the broker records a queue. A consumer may have made this message up, or changed it.
    if (queueId === null && caller.isChecked)
      throw new MqError(
        'PRECONDITION_FAILED',
        `a client or another system, not this broker, recorded that the dead letter came from topic ${topic}, or its consumer changed it, so it is not published there; resend it without --to-topic`,
      );
  };
}

/**
 * At the leader: stops renewing a client's leases in a group when its user loses access.
 * @param topic null for a heartbeat, which tells a new leader whose client this is
 */
export function watchRenewals(
  { registry, messaging }: ApiServices,
  call: ApiCall,
  group: string,
  topic: string | null,
): void {
  if (!call.caller.isChecked) return;
  const { clientId } = call;
  const permissions = [onGroup(group, 'Sub'), ...(topic === null ? [] : [onTopic(topic, 'Sub')])];
  registry.owners.watch(call, topic === null ? '' : `${group} ${topic}`, permissions, () =>
    messaging.consumers.releaseClient(clientId, group),
  );
}
