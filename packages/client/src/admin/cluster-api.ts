import { errorText, isMqError, MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { callFailure, isTransportFailure } from '../status-error.js';
import { type AdminCalls } from './admin-calls.js';
import { ConsumerGroupsApi } from './consumer-groups-api.js';
import { debugNodes, type NodeDebugInfo } from './debug-nodes.js';
import { diagnose, type Diagnosis } from './diagnosis.js';
import { callEveryReplica, missingGroups } from './every-replica.js';
import { type BrokerGroupInfo, type RaftGroupStatus } from './model.js';
import { totalOf } from './group-diagnosis.js';
import { isRefusal } from './refusal.js';
import { mostUpToDate, summarize } from './replica-view.js';
import { mergeSamples } from './summaries.js';
import {
  type ClusterHistory,
  type ClusterStats,
  type FreshnessOptions,
  type HistoryOptions,
  type TrafficStats,
} from './summary-model.js';
import { upgradeStatusOf, type UpgradeStatus } from './upgrade.js';

/** The digest of 100,000 rows takes seconds on a busy replica. */
const DIGEST_TIMEOUT_MS = 60_000;

/** Options of {@link ClusterApi.raftStatus}. */
export interface RaftStatusOptions {
  /**
   * Whether each replica computes the digest of its whole state. Set it to false when you poll;
   * `digest` is then empty. Default: true.
   */
  readonly digest?: boolean | undefined;
}

/** Options of {@link ClusterApi.finalizeUpgrade}. */
export interface FinalizeUpgradeOptions {
  /** Only checks that the upgrade can be finalized. Default: false. */
  readonly dryRun?: boolean | undefined;
}

/** The result of {@link ClusterApi.finalizeUpgrade}. */
export interface FormatChange {
  /** The lowest format version of any broker group before the call. */
  readonly from: number;
  /** The format version of all broker groups after it. Equal to `from` if nothing was pending. */
  readonly to: number;
}

/** Options of {@link ClusterApi.diagnose}. */
export interface DiagnoseOptions {
  /**
   * Whether to report consumer groups that are stuck, fail, or subscribe differently, among those that
   * you may list. This is skipped while a broker group has no leader. Default: false.
   */
  readonly consumers?: boolean | undefined;
}

/** Reports on the whole cluster. Available as `AdminClient.cluster`. */
export class ClusterApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Runs the health checks of every replica. Returns the problems with their remedies, the replicas
   * and the election history. Without `consumers`, the call is cheap enough to poll.
   */
  async diagnose({ consumers = false }: DiagnoseOptions = {}): Promise<Diagnosis> {
    const groups = await callEveryReplica(this.#calls, 'GetHealth', {}, true);
    const isLed = groups.every((replicas) =>
      replicas.some(({ nodeId, status }) => status?.leaderId === nodeId),
    );
    if (!consumers || !isLed) return diagnose(groups);
    try {
      const { items } = await new ConsumerGroupsApi(this.#calls).summarize({ sort: 'lag' });
      return diagnose(groups, items);
    } catch (error) {
      const isForbidden = isMqError(error) && error.code === 'UNAUTHORIZED';
      return diagnose(groups, [], isForbidden ? '' : errorText(error));
    }
  }

  /** Returns the build and format versions of every replica, and whether an upgrade is pending. */
  async upgradeStatus(): Promise<UpgradeStatus> {
    return upgradeStatusOf(
      await callEveryReplica(this.#calls, 'GetRaftStatus', { withoutDigest: true }),
    );
  }

  /**
   * Raises the format version of all broker groups to the newest that the brokers support. Older
   * brokers refuse the data from then on. If the call is interrupted, repeat it.
   * @throws MqError `PRECONDITION_FAILED` if a replica or witness is down or older; nothing was changed then
   */
  async finalizeUpgrade({ dryRun = false }: FinalizeUpgradeOptions = {}): Promise<FormatChange> {
    const status = await this.upgradeStatus();
    const { formatVersion: from, targetFormatVersion: to, obstacles } = status;
    if (obstacles.length > 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        `cannot finalize the upgrade: ${obstacles.join('; ')}`,
      );
    if (from === to) return { from, to };
    // A finalized broker group would wait for its replicas again, and fail if one is down by now.
    const groups = (await this.#calls.brokerGroups()).filter(
      ({ name }) => !status.finalizedGroups.includes(name),
    );
    // No broker group changes unless the leaders of all of them agree.
    for (const isCheck of dryRun ? [true] : [true, false])
      for (const group of groups)
        await this.#calls.call(group, 'FinalizeUpgrade', { formatVersion: to, dryRun: isCheck });
    return { from, to };
  }

  /**
   * Returns the settings, metrics and recent log of every broker and NameServer, without secrets or
   * message bodies. A node that does not respond has an `error`.
   * @throws MqError `UNAUTHORIZED` unless you are a Super user
   */
  debugInfo(): Promise<readonly NodeDebugInfo[]> {
    return debugNodes(this.#calls);
  }

  /** Returns the rates and totals of the cluster, with one call per broker group. */
  async stats({ maxAgeMs }: FreshnessOptions = {}): Promise<ClusterStats> {
    const { responses, missing } = await this.#calls.gather(
      'GetStats',
      { maxAgeMs },
      { isPolled: true },
    );
    const rows = responses.map(({ response }) => response);
    const add = (parts: readonly TrafficStats[]): TrafficStats => ({
      inRate: totalOf(parts, 'inRate'),
      inBytesRate: totalOf(parts, 'inBytesRate'),
      outRate: totalOf(parts, 'outRate'),
      outBytesRate: totalOf(parts, 'outBytesRate'),
      lag: totalOf(parts, 'lag'),
      deadLetters: totalOf(parts, 'deadLetters'),
    });
    return {
      ...add(rows),
      topics: Math.max(...rows.map(({ topics }) => topics)),
      consumerGroups: Math.max(...rows.map(({ groups }) => groups)),
      brokerGroups: responses.map(({ brokerGroup, response }) => ({
        brokerGroup,
        ...add([response]),
      })),
      missing,
    };
  }

  /**
   * Returns the rates and lag of the last hour, with one sample per 30 seconds. It needs a
   * leader only while access control is enforced.
   * Each broker group samples its 250 most active topics, and as many consumer groups. A name that
   * did not exist counts as idle.
   * @throws MqError `UNAUTHORIZED` without Get or List on the topic or group, or Get on the cluster;
   *   `BAD_REQUEST` if both options are set
   */
  async history({ topic, consumerGroup: group }: HistoryOptions = {}): Promise<ClusterHistory> {
    if (topic !== undefined && group !== undefined)
      throw new MqError('BAD_REQUEST', 'set "topic" or "consumerGroup", not both');
    const groups = await callEveryReplica(this.#calls, 'GetHistory', { topic, group }, true);
    const samples = groups.map((replicas) =>
      replicas.flatMap(({ response }) => response?.samples ?? []),
    );
    return { samples: mergeSamples(samples), missing: missingGroups(groups) };
  }

  /**
   * Returns the Raft status of every broker group. An unreachable replica has `up: false`, and one
   * that refuses this client has a `refusal`.
   * @throws MqError `UNAUTHORIZED` if a replica refuses the credentials, and none accepts them
   */
  async raftStatus({ digest = true }: RaftStatusOptions = {}): Promise<readonly RaftGroupStatus[]> {
    const groups = await this.#calls.brokerGroups({ bestEffort: true });
    const refusals = groups.map(() => new Map<number, MqError>());
    const statuses = await Promise.all(
      groups.map((group, at) => this.#raftStatusOf(group, !digest, refusals[at]!)),
    );
    const denial = refusals
      .flatMap((byId) => [...byId.values()])
      .find(({ code }) => code === 'UNAUTHORIZED');
    const replicas = statuses.flatMap((status) => status.replicas);
    if (denial !== undefined && replicas.every(({ role }) => role === 'unknown')) throw denial;
    return statuses;
  }

  /** @param refusals receives the error of each replica that refuses this client */
  async #raftStatusOf(
    group: BrokerGroupInfo,
    withoutDigest: boolean,
    refusals: Map<number, MqError>,
  ): Promise<RaftGroupStatus> {
    const addresses = new Map(
      group.replicas.map((replica) => [replica.nodeId, replica.grpcAddress]),
    );
    const responses = new Map<number, adminProto.RaftStatusResponse>();
    const fetchStatus = async (id: number, address: string): Promise<void> => {
      try {
        // The first call detects an unreachable replica within the usual timeout.
        let response = await this.#calls.unaryAt(address, 'GetRaftStatus', { withoutDigest: true });
        if (!withoutDigest)
          response = await this.#calls.unaryAt(address, 'GetRaftStatus', {}, DIGEST_TIMEOUT_MS);
        if (response.nodeId === id) responses.set(id, response);
      } catch (error) {
        if (isRefusal(error)) refusals.set(id, callFailure(error));
        else if (!isTransportFailure(error)) throw callFailure(error);
      }
    };
    await Promise.all([...addresses].map(([id, address]) => fetchStatus(id, address)));
    // The NameServer drops a replica that is down, but its peers still list it.
    const configured = mostUpToDate(responses)?.replicas ?? [];
    const missing = new Map(
      configured
        .filter(({ nodeId, grpcAddress }) => !addresses.has(nodeId) && grpcAddress !== '')
        .map(({ nodeId, grpcAddress }) => [nodeId, grpcAddress]),
    );
    await Promise.all([...missing].map(([id, address]) => fetchStatus(id, address)));
    const ids = new Set([
      ...addresses.keys(),
      ...missing.keys(),
      ...(mostUpToDate(responses)?.voters ?? []),
    ]);
    return summarize(
      group,
      [...ids].sort((a, b) => a - b),
      responses,
      refusals,
    );
  }
}
