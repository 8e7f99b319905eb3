import { type AccessObserver } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { encodeReason } from '@raftmq/protocol';

/**
 * Keeps the admin API off the client ports; see the setting `adminPort`. Brokers still forward admin
 * calls to the leader's gRPC port.
 */
export function onlyAtAdminPort(adminPort: number): AccessObserver {
  return {
    admit: ({ api, isBroker, connection }) =>
      api !== 'admin' || isBroker || connection?.localPort === adminPort
        ? null
        : new MqError(
            'PRECONDITION_FAILED',
            encodeReason('admin-port', `${adminPort} (setting adminPort)`),
          ),
  };
}
