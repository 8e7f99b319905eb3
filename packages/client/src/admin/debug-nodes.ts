import { type adminProto } from '@raftmq/rpc';
import { callFailure } from '../status-error.js';
import { SUMMARY_TIMEOUT_MS, type AdminCalls } from './admin-calls.js';
import { callEveryReplica } from './every-replica.js';

/** The settings, metrics and recent log of one broker or NameServer. */
export interface NodeDebugInfo {
  /** The kind of the node. */
  readonly kind: 'broker' | 'nameserver';
  /** `brokerGroup-nodeId` for a broker, and the address for a NameServer. */
  readonly name: string;
  /** Its address, as `host:port`. */
  readonly address: string;
  /** The contents of its files by name; empty if the node did not respond. */
  readonly files: Readonly<Record<string, string>>;
  /** Why the node did not respond; null if it did. */
  readonly error: string | null;
}

/** The number of brokers through which a NameServer is tried. */
const RELAYS_MAX = 2;

/** Calls all brokers, and the NameServers that they are configured with. */
export async function debugNodes(calls: AdminCalls): Promise<readonly NodeDebugInfo[]> {
  const replicas = (await callEveryReplica(calls, 'GetDebugInfo', {})).flat();
  const brokers = replicas.map(({ brokerGroup, nodeId, address, response, failure }) => ({
    kind: 'broker' as const,
    name: `${brokerGroup}-${nodeId}`,
    address,
    files: response === null ? {} : filesOf(response),
    error: response === null ? failure : null,
  }));
  const ofNameserver = async (nameserver: string): Promise<NodeDebugInfo> => {
    const node = { kind: 'nameserver', name: nameserver, address: nameserver } as const;
    const relays = replicas.filter(({ response }) => response?.nameservers.includes(nameserver));
    let error = '';
    for (const { address } of relays.slice(0, RELAYS_MAX)) {
      try {
        const info = await calls.unaryAt(
          address,
          'GetDebugInfo',
          { nameserver },
          SUMMARY_TIMEOUT_MS,
        );
        return { ...node, files: filesOf(info), error: null };
      } catch (failure) {
        error = callFailure(failure).message;
      }
    }
    return { ...node, files: {}, error };
  };
  const nameservers = new Set(replicas.flatMap(({ response }) => response?.nameservers ?? []));
  return [...brokers, ...(await Promise.all([...nameservers].sort().map(ofNameserver)))];
}

function filesOf(info: adminProto.DebugInfo): Readonly<Record<string, string>> {
  return {
    'process.json': info.process,
    'settings.json': info.settings,
    'metrics.txt': info.metrics,
    'log.jsonl': info.log,
  };
}
