import { shareUserOf } from '@raftmq/auth';
import { errorText, MqError } from '@raftmq/base';
import {
  clientType,
  decodeHeartbeatRequest,
  encodeStatusResponse,
  OK_STATUS,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { FORWARD_HOPS_MAX, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { watchRenewals } from '../common/object-permissions.js';
import { unaryMethod } from './pipeline.js';
import { relayCall, whileRelayed } from './relay.js';
import { groupOf, type ApiServices } from '../common/services.js';

/**
 * Heartbeat: registers the client at this replica and notifies the leader, which keeps renewing the
 * client's leases. A heartbeat alone must restore a client after a broker restart, because several
 * SDKs never resend their Settings.
 * @param pushSettings resends the Settings to SDKs that need them
 */
export function heartbeat(
  services: ApiServices,
  pushSettings: (clientId: string) => void,
): RawMethod {
  return unaryMethod(services, 'Heartbeat', async (call, request) => {
    const { group, clientType: declared } = decodeHeartbeatRequest(request);
    services.registry.owners.claim(call.clientId, call.caller);
    const type = typeOf(declared, services.registry.grpc.describe(call.clientId)?.clientType ?? 0);
    const consumer = type !== clientType.PRODUCER;
    const groupName = consumer && group !== null ? groupOf(group, call) : null;
    const user = shareUserOf(call.caller);
    const description = { clientType: type, ...(groupName === null ? {} : { group: groupName }) };
    services.registry.grpc.seen(call.clientId, description, user);
    if (groupName !== null && services.messaging.role.writable)
      watchRenewals(services, call, groupName, null);
    const memberOf = consumer ? services.registry.grpc.describe(call.clientId)!.group : null;
    if (memberOf !== null) services.subscriptions.seen(call.clientId, memberOf, user);
    if (consumer) notifyLeader(services, call, request);
    void relayCall(services, call, request);
    pushSettings(call.clientId);
    return encodeStatusResponse(OK_STATUS);
  });
}

function typeOf(declared: number, known: number): number {
  const type = declared === clientType.UNSPECIFIED ? known : declared;
  if (type >= clientType.PRODUCER && type <= clientType.LITE_SIMPLE_CONSUMER) return type;
  throw new MqError(
    'UNRECOGNIZED_CLIENT_TYPE',
    'the heartbeat names no client type and this client has not sent Settings; open the Telemetry stream again',
  );
}

function notifyLeader(services: ApiServices, call: ApiCall, request: Buffer): void {
  if (services.messaging.role.writable || call.hops >= FORWARD_HOPS_MAX) return;
  // Do not wait for the leader: if this heartbeat is lost, the next one follows soon.
  const forward = (): Promise<Buffer> =>
    services.forwarder.unary(call, request, services.ownGroup, async () =>
      encodeStatusResponse(OK_STATUS),
    );
  whileRelayed(services, call, request, forward).catch((error: unknown) => {
    services.logger.debug({ error: errorText(error) }, 'heartbeat did not reach the leader');
  });
}
