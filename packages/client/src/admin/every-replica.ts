import { MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { callFailure } from '../status-error.js';
import {
  type AdminCalls,
  type AdminMethod,
  type AdminRequest,
  type AdminResponse,
} from './admin-calls.js';
import { type BrokerGroupInfo, type MissingBrokerGroup, type ReplicaInfo } from './model.js';
import { isRefusal } from './refusal.js';

/** The response of one replica. */
export interface ReplicaResponse<T> {
  readonly brokerGroup: string;
  readonly nodeId: number;
  readonly address: string;
  /** null if the replica is unreachable, or has refused even this call. */
  readonly status: adminProto.RaftStatusResponse | null;
  /** null if the call failed; `failure` then has the reason. */
  readonly response: T | null;
  readonly failure: string;
  /** The error of the call, if it was made and failed. */
  readonly error?: MqError;
  /**
   * Set if the replica runs, but refuses the caller: the reason, such as its credentials, its
   * permissions or TLS. Such a replica is not down, even if `status` is null.
   */
  readonly refusal?: string;
  /** Whether a NameServer lists the replica. */
  readonly isRegistered?: boolean;
  /** The address that the replica advertises, if it has responded only at another one. */
  readonly unreachableAddress?: string;
  /** Its Raft address, if it does not respond although another replica is connected to it. */
  readonly connectedAt?: string;
}

const RESPONSE_TIMEOUT_MS = 10_000;

/** Whether the replica has responded, if only with a refusal. */
export function isRunning({ status, refusal }: ReplicaResponse<object>): boolean {
  return status !== null || refusal !== undefined;
}

/**
 * Calls every replica of every broker group, including replicas that no NameServer lists.
 * @param isPolled whether a polling client spreads the calls to one broker group over time
 * @returns the responses by broker group, and then by node ID
 * @throws MqError UNAUTHORIZED if a replica refuses the caller, and no other one responds
 */
export async function callEveryReplica<M extends AdminMethod>(
  calls: AdminCalls,
  method: M,
  request: AdminRequest<M>,
  isPolled = false,
): Promise<readonly (readonly ReplicaResponse<AdminResponse<M>>[])[]> {
  type T = AdminResponse<M>;
  const callReplica = async (
    brokerGroup: string,
    nodeId: number,
    address: string,
  ): Promise<ReplicaResponse<T>> => {
    const replica = { brokerGroup, nodeId, address, status: null, response: null, failure: '' };
    let status: adminProto.RaftStatusResponse | null = null;
    try {
      status = await calls.unaryAt(address, 'GetRaftStatus', {
        withoutDigest: true,
      });
      if (status.brokerGroup !== brokerGroup || status.nodeId !== nodeId)
        return {
          ...replica,
          failure: `the address belongs to replica ${status.nodeId} of ${status.brokerGroup}`,
        };
      if (isPolled) await calls.rest(1);
      return {
        ...replica,
        status,
        response: await calls.unaryAt(address, method, request, RESPONSE_TIMEOUT_MS),
      };
    } catch (error) {
      const failure = callFailure(error);
      const refusal = isRefusal(error) && { refusal: failure.message };
      return { ...replica, status, failure: failure.message, error: failure, ...refusal };
    }
  };
  const callListed = async (brokerGroup: string, one: ReplicaInfo): Promise<ReplicaResponse<T>> => {
    const { nodeId, grpcAddress, reachedAt, internalAddress = '', ageMs } = one;
    const first = await callReplica(brokerGroup, nodeId, grpcAddress);
    const other = reachedAt ?? internalAddress;
    // Outside its network, an internal address may belong to another cluster, so it gets no changes.
    if (!isRunning(first) && other !== '' && method === 'GetHealth') {
      const second = await callReplica(brokerGroup, nodeId, other);
      if (second.status !== null) return { ...second, unreachableAddress: grpcAddress };
    }
    return { ...first, isRegistered: ageMs !== undefined };
  };
  const callGroup = async ({ name, replicas }: BrokerGroupInfo): Promise<ReplicaResponse<T>[]> => {
    const listed = await Promise.all(
      replicas.map(async (one, i) => {
        if (isPolled) await calls.rest(2 * i + 1);
        return callListed(name, one);
      }),
    );
    const [newest] = listed
      .flatMap(({ status }) => status ?? [])
      .sort((a, b) => b.commitIndex - a.commitIndex);
    const missing = (newest?.replicas ?? []).filter(
      ({ nodeId }) => !listed.some((one) => one.nodeId === nodeId),
    );
    const others = await Promise.all(
      missing.map((one) => callReplica(name, one.nodeId, one.grpcAddress)),
    );
    const all = [...listed, ...others].sort((a, b) => a.nodeId - b.nodeId);
    return method === 'GetHealth' ? Promise.all(all.map((one) => callAgain(one, all))) : all;
  };
  /** On a busy machine, the first call can time out while its connection is being opened. */
  const callAgain = async (
    first: ReplicaResponse<T>,
    all: readonly ReplicaResponse<T>[],
  ): Promise<ReplicaResponse<T>> => {
    const { brokerGroup, nodeId, address } = first;
    const peer = all.find(({ status }) => status?.connectedIds.includes(nodeId));
    // If no replica has responded, this process may have been the one that stalled.
    const mayRun = all.some(({ status }) => status !== null)
      ? peer !== undefined
      : first.error?.code === 'REQUEST_TIMEOUT';
    if (isRunning(first) || first.error?.retryable === false || !mayRun) return first;
    const second = await callReplica(brokerGroup, nodeId, address);
    if (isRunning(second)) return second;
    if (peer === undefined) return first;
    // By now, the peer has noticed a replica that hangs or has disappeared.
    const { status } = await callReplica(brokerGroup, peer.nodeId, peer.address);
    if (status?.connectedIds.includes(nodeId) !== true) return first;
    const connectedAt = status.replicas.find((one) => one.nodeId === nodeId)?.raftAddress ?? '';
    return { ...first, connectedAt };
  };
  const groups = await Promise.all((await calls.brokerGroups({ bestEffort: true })).map(callGroup));
  const replicas = groups.flat();
  const refusal = replicas.find(({ error }) => error?.code === 'UNAUTHORIZED')?.error;
  if (refusal !== undefined && replicas.every(({ response }) => response === null)) throw refusal;
  return groups;
}

/** The broker groups of which no replica responded. */
export function missingGroups(
  groups: readonly (readonly ReplicaResponse<object>[])[],
): MissingBrokerGroup[] {
  return groups
    .filter((replicas) => replicas.every(({ response }) => response === null))
    .flatMap((replicas) => replicas.find(isRunning) ?? replicas[0] ?? [])
    .map(({ brokerGroup, failure }) => ({ brokerGroup, reason: failure }));
}

/** One message for each replica that did not respond. */
export function describeFailures(replicas: readonly ReplicaResponse<object>[]): readonly string[] {
  return replicas
    .filter(({ response }) => response === null)
    .map(({ nodeId, brokerGroup, failure, refusal }) => {
      const verb = refusal === undefined ? 'did not respond' : 'refused the request';
      return `replica ${nodeId} of ${brokerGroup} ${verb}: ${failure}`;
    });
}

/**
 * Calls every replica, and returns the responses with a warning for each missing one.
 * @throws MqError if no replica responds, such as UNAUTHORIZED
 */
export async function callRespondingReplicas<M extends AdminMethod>(
  calls: AdminCalls,
  method: M,
  request: AdminRequest<M>,
): Promise<{
  readonly responses: readonly (ReplicaResponse<object> & { response: AdminResponse<M> })[];
  readonly warnings: readonly string[];
}> {
  const replicas = (await callEveryReplica(calls, method, request)).flat();
  const responses = replicas.flatMap(({ response, ...rest }) =>
    response === null ? [] : [{ ...rest, response }],
  );
  if (responses.length > 0) return { responses, warnings: describeFailures(replicas) };
  const errors = replicas.flatMap(({ error }) => error ?? []);
  throw (
    errors.find(({ retryable }) => !retryable) ??
    new MqError('HA_NOT_AVAILABLE', describeFailures(replicas).join('; '))
  );
}
