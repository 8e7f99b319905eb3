import { type Policy } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { type RequestName } from '@raftmq/protocol';
import { type BrokerChecks } from './broker-checks.js';
import { type NamesrvConfig } from './settings.js';

/** The remoting requests that change a NameServer. */
const CHANGES: ReadonlySet<string> = new Set<RequestName>([
  'PUT_KV_CONFIG',
  'DELETE_KV_CONFIG',
  'WIPE_WRITE_PERM_OF_BROKER',
  'ADD_WRITE_PERM_OF_BROKER',
  'UPDATE_NAMESRV_CONFIG',
]);

/**
 * Extends a policy: with a cluster secret, requests that change the NameServer are refused unless
 * `allowAnonymous` is set, or a broker checks their user. A remoting request cannot be signed
 * with the secret.
 */
export function refusingUnsignedChanges(
  { clusterSecretFile, allowAnonymous }: NamesrvConfig,
  policy: Policy | undefined,
  checks: Pick<BrokerChecks, 'isEnforced'>,
): Policy | undefined {
  if (clusterSecretFile === '' || allowAnonymous) return policy;
  return (request) =>
    policy?.(request) ??
    (CHANGES.has(request.method) && !checks.isEnforced
      ? new MqError(
          'UNAUTHORIZED',
          `${request.method} is refused because this NameServer has a cluster secret and the request is not signed; to allow such changes, run the brokers with accessControl=enforce and sign the request as a user, or start the NameServer with allowAnonymous=true`,
        )
      : null);
}
