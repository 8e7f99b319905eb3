import { setTimeout as sleep } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { callFailure, isTransportFailure } from '../status-error.js';
import { type AdminCalls, CHANGE_TIMEOUT_MS, checkResult } from './admin-calls.js';
import { callEveryReplica, isRunning, type ReplicaResponse } from './every-replica.js';
import { type MissingBrokerGroup } from './model.js';

/** Options of {@link ReplicasApi.scrub}. */
export interface ScrubOptions {
  /** Only the replicas of this broker group. Default: all broker groups. */
  readonly brokerGroup?: string | undefined;
  /** Only the replica with this node ID; requires `brokerGroup`. Default: all replicas. */
  readonly nodeId?: number | undefined;
  /** The most that each replica reads, in bytes per second; at least 65,536. Default: 64 MiB. */
  readonly bytesPerSecond?: number | undefined;
  /**
   * How many milliseconds to wait for a replica that stops responding during its pass, and for the
   * repair of damage after it. The pass itself has no time limit. Default: 30,000.
   */
  readonly timeoutMs?: number | undefined;
  /** Called several times per second with the state of every selected replica. */
  readonly onProgress?: (replicas: readonly ReplicaScrub[]) => void;
}

/** Damage in one kind of data of a replica. */
export interface ScrubDamage {
  /** The kind of data: `commitlog`, `state`, `queues`, `index`, `raft`, `archive` or `s3`. */
  readonly target: string;
  /** The number of damaged places that the pass found. */
  readonly found: number;
  /** The number of damaged places that are not repaired, including those that others found. */
  readonly unrepaired: number;
}

/** The scrub of one replica. */
export interface ReplicaScrub {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The node ID of the replica. */
  readonly nodeId: number;
  /**
   * `intact` if the pass found no damage, `repaired` if all damage is repaired, `damaged` if some is
   * not, and `failed` if the replica did not finish the pass. `running` appears only in `onProgress`.
   */
  readonly state: 'running' | 'intact' | 'repaired' | 'damaged' | 'failed';
  /** The bytes that the pass has verified. */
  readonly verifiedBytes: number;
  /** An estimate of the bytes of the whole pass. */
  readonly totalBytes: number;
  /** The kinds of data that have or had damage. */
  readonly damage: readonly ScrubDamage[];
  /** Why the state is `failed`; otherwise empty. */
  readonly failure: string;
}

/** The result of {@link ReplicasApi.scrub}. */
export interface ScrubReport {
  /** The selected replicas, by broker group and node ID. */
  readonly replicas: readonly ReplicaScrub[];
  /** The selected broker groups of which no replica responded. */
  readonly missing: readonly MissingBrokerGroup[];
}

type Replica = ReplicaResponse<object>;

const BYTES_PER_SECOND = 64 * 1024 * 1024;
const TIMEOUT_MS = 30_000;
const POLL_MIN_MS = 25;
const POLL_MAX_MS = 400;

/** See {@link ReplicasApi.scrub}. */
export async function scrub(calls: AdminCalls, options: ScrubOptions): Promise<ScrubReport> {
  const { selected, missing } = await select(calls, options);
  const replicas = selected.map((replica) => describe(replica, 'running'));
  await Promise.all(
    selected.map(async (replica, i) => {
      for await (const state of follow(calls, replica, options)) {
        replicas[i] = state;
        options.onProgress?.([...replicas]);
      }
    }),
  );
  return { replicas, missing };
}

async function select(
  calls: AdminCalls,
  { brokerGroup, nodeId }: ScrubOptions,
): Promise<{ selected: readonly Replica[]; missing: readonly MissingBrokerGroup[] }> {
  if (nodeId !== undefined && brokerGroup === undefined)
    throw new MqError('BAD_REQUEST', 'a node ID requires its broker group');
  const names =
    brokerGroup === undefined
      ? (await calls.brokerGroups()).map(({ name }) => name)
      : [(await calls.brokerGroup(brokerGroup)).name];
  const all = (await callEveryReplica(calls, 'GetRaftStatus', { withoutDigest: true }))
    .flat()
    .filter((one) => names.includes(one.brokerGroup));
  const selected = all.filter((one) => nodeId === undefined || one.nodeId === nodeId);
  if (nodeId !== undefined && selected.length === 0)
    throw new MqError(
      'BAD_REQUEST',
      `${brokerGroup} has no replica ${nodeId}; known are ${all.map((one) => one.nodeId).join(', ')}`,
    );
  const missing = names
    .filter((name) => !all.some((one) => one.brokerGroup === name && isRunning(one)))
    .map((name) => ({ brokerGroup: name, reason: 'all of its replicas are down or unreachable' }));
  return { selected, missing };
}

/** Starts a pass at one replica, and yields its state until the pass and its repairs have ended. */
async function* follow(
  calls: AdminCalls,
  replica: Replica,
  { bytesPerSecond = BYTES_PER_SECOND, timeoutMs = TIMEOUT_MS }: ScrubOptions,
): AsyncGenerator<ReplicaScrub, void, void> {
  let state = describe(replica, 'running');
  if (replica.status === null) return yield { ...state, state: 'failed', failure: replica.failure };
  /** Identifies the requested pass; null until the replica has started it. */
  let startedAtMs: number | null = null;
  let runningAtMs = performance.now();
  for (let pollMs = POLL_MIN_MS; ; pollMs = Math.min(2 * pollMs, POLL_MAX_MS)) {
    const isLate = performance.now() - runningAtMs >= timeoutMs;
    try {
      const { result, current, last, unrepaired }: adminProto.ScrubStatus = await calls.unaryAt(
        replica.address,
        startedAtMs === null ? 'StartScrub' : 'GetScrubStatus',
        startedAtMs === null ? { bytesPerSecond } : {},
        CHANGE_TIMEOUT_MS,
      );
      checkResult(result);
      startedAtMs ??= (current ?? last)!.startedAtMs;
      if (current?.requested === true) {
        runningAtMs = performance.now();
        state = describe(replica, 'running', current, unrepaired);
      } else if (last !== null && last.startedAtMs >= startedAtMs) {
        state = describeEnded(replica, last, unrepaired);
        if (state.state !== 'damaged' || isLate) return yield state;
      } else {
        // The replica has restarted without its progress file.
        startedAtMs = null;
      }
      yield state;
    } catch (error) {
      const failure = callFailure(error);
      if (failure.code === 'UNAUTHORIZED' || failure.code === 'BAD_REQUEST') throw failure;
      // A repair may restart the replica, which then continues its pass.
      if (isLate || !isTransportFailure(error))
        return yield { ...state, state: 'failed', failure: failure.message };
    }
    await sleep(pollMs);
  }
}

function describeEnded(
  replica: Replica,
  pass: adminProto.ScrubPass,
  unrepaired: readonly adminProto.ScrubDamage[],
): ReplicaScrub {
  const ended = describe(replica, null, pass, unrepaired);
  if (!pass.incomplete || ended.state === 'damaged') return ended;
  const failure = 'it could not read some data, as during an S3 outage; run "raftmq doctor"';
  return { ...ended, state: 'failed', failure };
}

/** @param state null for a pass that has ended */
function describe(
  { brokerGroup, nodeId }: Replica,
  state: 'running' | null,
  pass?: adminProto.ScrubPass,
  unrepaired: readonly adminProto.ScrubDamage[] = [],
): ReplicaScrub {
  const found = pass?.damage ?? [];
  const countOf = (list: readonly adminProto.ScrubDamage[], target: string): number =>
    list.find((one) => one.target === target)?.count ?? 0;
  const damage = [...new Set([...found, ...unrepaired].map(({ target }) => target))].map(
    (target) => ({
      target,
      found: countOf(found, target),
      unrepaired: countOf(unrepaired, target),
    }),
  );
  const outcome = unrepaired.length > 0 ? 'damaged' : found.length > 0 ? 'repaired' : 'intact';
  const { verifiedBytes = 0, totalBytes = 0 } = pass ?? {};
  return {
    brokerGroup,
    nodeId,
    state: state ?? outcome,
    verifiedBytes,
    totalBytes,
    damage,
    failure: '',
  };
}
