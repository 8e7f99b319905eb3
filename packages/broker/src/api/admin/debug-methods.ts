import { errorText, MqError, type DebugInfo } from '@raftmq/base';
import { NAMESRV_SERVICE } from '@raftmq/protocol';
import { type RawMethod, type RpcChannel } from '@raftmq/rpc';
import { type ApiServices } from '../common/services.js';
import { adminContext, here } from './admin-method.js';

interface DebugSource {
  readonly own: () => Promise<DebugInfo>;
  readonly nameservers: readonly string[];
  /** Signs its calls with the cluster secret. */
  readonly channel: (address: string) => RpcChannel;
}

const NAMESERVER_TIMEOUT_MS = 5_000;

/** `GetDebugInfo`. NameServers have no users, so a broker checks the caller and calls them. */
export function debugMethods(services: ApiServices, source: DebugSource): readonly RawMethod[] {
  const { own, nameservers, channel } = source;
  const ofNameserver = async (address: string): Promise<DebugInfo> => {
    if (!nameservers.includes(address))
      throw new MqError('BAD_REQUEST', 'the NameServer is not in namesrvAddr of this broker');
    const deadlineMs = Date.now() + NAMESERVER_TIMEOUT_MS;
    return channel(address)
      .service(NAMESRV_SERVICE)
      .unary<DebugInfo>('GetDebugInfo', {}, { deadlineMs })
      .catch((error: unknown) => {
        throw new MqError('PRECONDITION_FAILED', errorText(error), { cause: error });
      });
  };
  return [
    here(adminContext(services), 'GetDebugInfo', async ({ nameserver }) => ({
      ...(await (nameserver === '' ? own() : ofNameserver(nameserver))),
      nameservers,
    })),
  ];
}
