import { callFailure } from '../status-error.js';
import { type AdminCalls } from './admin-calls.js';
import { type GroupInfo } from './model.js';
import { type WireRaftStatus } from './wire.js';

/** What one replica said. */
export interface ReplicaResponse<T> {
  readonly brokerGroup: string;
  readonly nodeId: number;
  readonly address: string;
  /** null = it is not there. */
  readonly status: WireRaftStatus | null;
  /** null = there is none, and `failure` says why. */
  readonly response: T | null;
  readonly failure: string;
}

const RESPONSE_TIMEOUT_MS = 10_000;

/** Asks each replica of each broker group, also those that no NameServer lists. @returns by broker group, then by node id */
export async function askEveryReplica<T extends object>(
  calls: AdminCalls,
  method: string,
  request: object,
): Promise<readonly (readonly ReplicaResponse<T>[])[]> {
  const ask = async (
    brokerGroup: string,
    nodeId: number,
    address: string,
  ): Promise<ReplicaResponse<T>> => {
    const replica = { brokerGroup, nodeId, address, status: null, response: null, failure: '' };
    let status: WireRaftStatus | null = null;
    try {
      status = await calls.unaryAt<WireRaftStatus>(address, 'GetRaftStatus', {
        withoutDigest: true,
      });
      if (status.group !== brokerGroup || status.nodeId !== nodeId)
        return { ...replica, failure: `replica ${status.nodeId} of ${status.group} answers there` };
      return {
        ...replica,
        status,
        response: await calls.unaryAt<T>(address, method, request, RESPONSE_TIMEOUT_MS),
      };
    } catch (error) {
      return { ...replica, status, failure: callFailure(error).message };
    }
  };
  const askGroup = async ({ group, replicas }: GroupInfo): Promise<ReplicaResponse<T>[]> => {
    const listed = await Promise.all(
      replicas.map((one) => ask(group, one.nodeId, one.grpcAddress)),
    );
    const [newest] = listed
      .flatMap(({ status }) => status ?? [])
      .sort((a, b) => b.commitIndex - a.commitIndex);
    const missing = (newest?.replicas ?? []).filter(
      ({ nodeId }) => !listed.some((one) => one.nodeId === nodeId),
    );
    const others = await Promise.all(missing.map((one) => ask(group, one.nodeId, one.grpcAddress)));
    return [...listed, ...others].sort((a, b) => a.nodeId - b.nodeId);
  };
  return Promise.all((await calls.knownGroups()).map(askGroup));
}

/** Who gave no answer, and why: a sentence each. */
export function outstanding(replicas: readonly ReplicaResponse<object>[]): readonly string[] {
  return replicas
    .filter(({ response }) => response === null)
    .map((one) => `replica ${one.nodeId} of ${one.brokerGroup} gave no answer: ${one.failure}`);
}
