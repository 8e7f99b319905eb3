import { type AccessObserver } from '@raftmq/auth';
import { adminPortError } from '@raftmq/protocol';

/**
 * Keeps the admin API off the client ports; see the setting `adminPort`. Brokers still forward admin
 * calls to the leader's gRPC port.
 */
export function onlyAtAdminPort(adminPort: number): AccessObserver {
  return {
    admit: ({ api, isBroker, connection }) =>
      api !== 'admin' || isBroker || connection?.localPort === adminPort
        ? null
        : adminPortError(adminPort),
  };
}
