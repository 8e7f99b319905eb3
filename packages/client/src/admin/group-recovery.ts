/* Diagnosis and recovery of a broker group without a leader, on the side of the tools (ADR 0109). */
import { setTimeout as sleep } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import {
  adviceOf,
  planRecovery,
  type MemberReport,
  type Recovery,
  type RecoveryPlan,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { CHANGE_TIMEOUT_MS, checkResult, type AdminCalls } from './admin-calls.js';
import {
  callEveryReplica,
  describeFailures,
  isRunning,
  type ReplicaResponse,
} from './every-replica.js';

/** What a broker group needs, according to its members that run. */
export interface RecoveryAssessment extends RecoveryPlan {
  /** The broker group. */
  readonly brokerGroup: string;
  /** Why it has no leader, in English. */
  readonly reason: string;
  /** What to do, in English. */
  readonly remedy: string;
  /** The reports from which the plan follows, ordered by node ID. */
  readonly reports: readonly MemberReport[];
}

/** Options of {@link ReplicasApi.assess}. */
export interface AssessOptions {
  /** The broker group. */
  readonly brokerGroup: string;
}

/** Options of {@link ReplicasApi.recover}. */
export interface RecoverOptions extends AssessOptions {
  /** From {@link ReplicasApi.assess}. No other recovery is applied. */
  readonly recovery: Recovery;
  /** Called about twice per second while the new leader starts, and the others catch up. */
  readonly onProgress?: (stage: 'starting' | 'catching-up') => void;
}

type Replicas = readonly ReplicaResponse<adminProto.GetHealthResponse>[];

const POLL_MS = 500;
/** A replica with a large state needs a while to open it. */
const START_TIMEOUT_MS = 300_000;
/** A replica that needs longer is rebuilding, which `raftmq doctor` then shows. */
const CATCH_UP_TIMEOUT_MS = 15_000;

/** Combines the reports of one broker group; null if no replica has given one. */
export function assessmentOf(replicas: Replicas): RecoveryAssessment | null {
  const lists = replicas.map(({ response }) => response?.reports ?? []);
  // A replica's own report replaces the copies that its peers have passed on.
  const byId = new Map(
    [...lists.flat(), ...lists.flatMap((list) => list.slice(0, 1))].map((one) => [one.nodeId, one]),
  );
  if (byId.size === 0) return null;
  const reports = [...byId.values()].sort((a, b) => a.nodeId - b.nodeId);
  const seenIds = replicas.flatMap((one) => [
    ...(isRunning(one) || one.isRegistered === true ? [one.nodeId] : []),
    ...(one.response?.registeredIds ?? []),
  ]);
  const plan = planRecovery(reports, seenIds);
  const { brokerGroup } = replicas[0]!;
  return { brokerGroup, ...plan, ...adviceOf(plan, brokerGroup), reports };
}

/** See {@link ReplicasApi.assess}. */
export async function assess(calls: AdminCalls, brokerGroup: string): Promise<RecoveryAssessment> {
  return (await examine(calls, brokerGroup)).assessment;
}

/** See {@link ReplicasApi.recover}. */
export async function recover(
  calls: AdminCalls,
  { brokerGroup, recovery, onProgress }: RecoverOptions,
): Promise<RecoveryAssessment> {
  const { assessment, replicas } = await examine(calls, brokerGroup);
  if (assessment.recovery?.id !== recovery.id)
    throw refused(
      `nothing was changed: the plan is outdated, because ${assessment.reason}. Run the command again`,
    );
  const { leaderId, followerIds, witnessId } = recovery;
  const leader = replicas.find(({ nodeId, response }) => nodeId === leaderId && response !== null);
  if (leader === undefined)
    throw refused(
      `nothing was changed: replica ${leaderId} must lead, and does not respond to this tool. Add its address to --endpoints`,
    );
  const request = { brokerGroup, planId: recovery.id };
  checkResult(await calls.unary([leader.address], 'RecoverGroup', request, CHANGE_TIMEOUT_MS));

  let endMs = performance.now() + START_TIMEOUT_MS;
  let isLeading = false;
  for (; ; await sleep(POLL_MS)) {
    const health = await calls.unaryAt(leader.address, 'GetHealth', {}).catch(() => null);
    const report = health?.reports[0];
    if (report?.leaderId === leaderId && !isLeading) {
      isLeading = true;
      endMs = performance.now() + CATCH_UP_TIMEOUT_MS;
    }
    const isLate = performance.now() > endMs;
    const haveAllVotes =
      followerIds.every((id) => report?.voters.includes(id)) &&
      (report?.isWitnessVoter === true || report?.connectedIds.includes(witnessId) !== true);
    // A damaged log keeps the replica from leading until the operator has accepted the loss.
    const isSettled = report?.isDamaged === true && report.lastIndex > recovery.lastIndex;
    if (isSettled || (isLeading && (haveAllVotes || isLate))) return assess(calls, brokerGroup);
    if (isLate)
      throw new MqError(
        'REQUEST_TIMEOUT',
        `the recovery is stored, but replica ${leaderId} does not lead yet: read its log, and run "raftmq doctor"`,
      );
    onProgress?.(isLeading ? 'catching-up' : 'starting');
  }
}

async function examine(
  calls: AdminCalls,
  name: string,
): Promise<{ assessment: RecoveryAssessment; replicas: Replicas }> {
  const groups = await callEveryReplica(calls, 'GetHealth', {});
  const replicas = groups.find(([one]) => one?.brokerGroup === name);
  if (replicas === undefined) {
    const known = groups.flatMap(([one]) => one?.brokerGroup ?? []).join(', ');
    throw new MqError('BAD_REQUEST', `there is no broker group "${name}"; known are ${known}`);
  }
  const assessment = assessmentOf(replicas);
  if (assessment !== null) return { assessment, replicas };
  const failures = describeFailures(replicas).join('; ') || 'its replicas run an older version';
  throw new MqError('HA_NOT_AVAILABLE', `no replica of ${name} gave a report: ${failures}`);
}

function refused(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', reason);
}
