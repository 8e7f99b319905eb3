import { onGroup } from '@raftmq/auth';
import { errorText, MqError } from '@raftmq/base';
import {
  decodeNotifyClientTerminationRequest,
  encodeStatusResponse,
  OK_STATUS,
  peekStatusCode,
  statusCode,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { foreignClientId } from '../../cluster/clients/client-owners.js';
import { FORWARD_HOPS_MAX } from '../../cluster/forwarding/api-call.js';
import { unaryMethod } from './pipeline.js';
import { relayCall } from './relay.js';
import { groupOf, type ApiServices } from '../common/services.js';

/** NotifyClientTermination: unregisters a client. Its auto-renewed messages reappear after 1 s. */
export function notifyClientTermination(services: ApiServices): RawMethod {
  return unaryMethod(services, 'NotifyClientTermination', async (call, request) => {
    const group = decodeNotifyClientTerminationRequest(request);
    const declaredGroup = group === null ? null : groupOf(group, call);
    services.registry.owners.claim(call.clientId, call.caller);
    services.registry.owners.release(call.clientId);
    const known = services.registry.grpc.terminate(call.clientId);
    const groupName = declaredGroup ?? known?.group ?? null;
    const leave = async (): Promise<Buffer> => {
      const { clientId, caller } = call;
      const { consumerTable, consumers } = services.messaging;
      // The id may be that of a remoting client, or of one whose user this leader does not know yet.
      const groups = groupName === null ? [...consumerTable.groupsOf(clientId)] : [];
      if (groups.some((name) => !caller.may(onGroup(name, 'Sub'))))
        caller.refuse(foreignClientId(caller, clientId));
      consumers.clientGone(clientId, groupName);
      return encodeStatusResponse(OK_STATUS);
    };
    await leave();
    void relayCall(services, call, request);
    if (!services.messaging.role.writable && call.hops < FORWARD_HOPS_MAX) {
      // If the leader is unreachable, it expires the client later.
      const response = await services.forwarder
        .unary(call, request, services.ownGroup, leave)
        .catch((error: unknown) => {
          services.logger.debug(
            { error: errorText(error) },
            'client termination did not reach the leader',
          );
        });
      // Only the leader may know that the id belongs to another user.
      if (response && peekStatusCode(response) === statusCode.UNAUTHORIZED) return response;
    }
    if (known === null && groupName === null) {
      throw new MqError('UNRECOGNIZED_CLIENT_TYPE', 'this client is not known here');
    }
    return encodeStatusResponse(OK_STATUS);
  });
}
