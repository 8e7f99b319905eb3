import { setTimeout as pause } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import { type AdminCalls, CHANGE_TIMEOUT_MS, checkResult } from './admin-calls.js';
import { leaderFirst } from './replica-view.js';
import { type WireAdminResult } from './wire.js';

const POLL_MS = 100;
const TIMEOUT_MS = 30_000;

/** Replicas come, go, or get a successor, one after the other. */
export interface ReplicaChange {
  readonly brokerGroup: string;
  readonly kind: 'add' | 'remove' | 'replace';
  /** Each `id@raftHost:raftPort@grpcHost:grpcPort`; to remove one, its id alone. */
  readonly replicas: readonly string[];
  /** Called about ten times a second. */
  readonly onProgress?: (replica: string, progress: ReplicaProgress) => void;
  /** How long it may stand still; default 30 s. Copying takes as long as it takes. */
  readonly timeoutMs?: number;
}

export interface ReplicaProgress {
  /** `waiting`: for a leader that can begin it; `installing`: the replica takes over the state; `learning`: it gets the log. */
  readonly stage: 'waiting' | 'connecting' | 'installing' | 'learning' | 'committing' | 'done';
  /** What it lacks while `learning`. */
  readonly entriesBehind: number;
  /** Ids of the replicas that vote. */
  readonly voters: readonly number[];
}

/** See `AdminClient.changeReplicas`. */
export async function changeReplicas(
  calls: AdminCalls,
  change: ReplicaChange,
): Promise<readonly number[]> {
  const { brokerGroup, replicas } = change;
  if (brokerGroup === '' || replicas.length === 0)
    throw new MqError('BAD_REQUEST', 'name a broker group, and a replica');
  // Asked once: the broker that this client was given may be the one that leaves.
  const addresses = leaderFirst((await calls.selected(brokerGroup))[0]!);
  let voters: readonly number[] = [];
  for (const replica of replicas) voters = await changeOne(calls, addresses, change, replica);
  return voters;
}

async function changeOne(
  calls: AdminCalls,
  addresses: readonly string[],
  change: ReplicaChange,
  replica: string,
): Promise<readonly number[]> {
  const { brokerGroup, kind, onProgress, timeoutMs = TIMEOUT_MS } = change;
  for (let movedAtMs = performance.now(); ; await pause(POLL_MS)) {
    const progress = await ask(calls, addresses, { kind, replica });
    onProgress?.(replica, progress);
    const { stage, voters } = progress;
    if (stage === 'done') return voters;
    if (stage === 'learning' || stage === 'installing') movedAtMs = performance.now();
    if (performance.now() - movedAtMs < timeoutMs) continue;
    throw new MqError(
      'REQUEST_TIMEOUT',
      stage === 'connecting'
        ? `the leader of ${brokerGroup} and replica ${replica} do not reach each other's raft ports, and go on trying: see their logs. ` +
            'Ask again, with the right address if this one is wrong, or take it back with "raftmq raft remove"'
        : `${brokerGroup} has no leader with a majority for this change, which may still take effect: see "raftmq raft status", and ask again`,
    );
  }
}

async function ask(
  calls: AdminCalls,
  addresses: readonly string[],
  request: object,
): Promise<ReplicaProgress> {
  try {
    const { result, ...progress } = await calls.unary<
      ReplicaProgress & { readonly result: WireAdminResult | null }
    >(addresses, 'ChangeReplicas', request, CHANGE_TIMEOUT_MS);
    checkResult(result);
    return progress;
  } catch (error) {
    if (!isMqError(error) || !['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'].includes(error.code))
      throw error;
    return { stage: 'waiting', entriesBehind: 0, voters: [] };
  }
}
