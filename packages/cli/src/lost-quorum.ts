import { type ErrorCode, isMqError, MqError } from '@raftmq/base';
import { type RaftGroupStatus } from '@raftmq/client';
import { type Output } from './output.js';

/** After this long, the cluster status is fetched to explain the delay. */
const TIMEOUT_MS = 2_000;
/** The errors of a request that no leader responds to. */
const MAJORITY_MISSING = new Set<ErrorCode>(['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT']);

interface ExplainOptions {
  readonly output: Output;
  /** Fetches the Raft status of all broker groups. */
  readonly status: () => Promise<readonly RaftGroupStatus[]>;
  readonly timeoutMs?: number;
}

/**
 * Waits for `work`. If it is slow because a broker group has lost its quorum, prints which replicas
 * are down.
 *
 * @throws the error of `work`, extended with the missing replicas if they may be the cause
 */
export async function explainLostQuorum<T>(work: Promise<T>, options: ExplainOptions): Promise<T> {
  const { output, status, timeoutMs = TIMEOUT_MS } = options;
  // If the status is unavailable too, the command's own error is the best explanation.
  const diagnose = (): Promise<string | null> =>
    status()
      .then(describeLeaderless)
      .catch(() => null);
  let over = false;
  const timer = setTimeout(() => {
    void diagnose().then((found) => {
      if (found !== null && !over) output.note(`waiting: ${found}`);
    });
  }, timeoutMs);
  try {
    return await work;
  } catch (error) {
    over = true;
    const found = isMqError(error) && MAJORITY_MISSING.has(error.code) ? await diagnose() : null;
    if (found === null) throw error;
    const { code, message } = error as MqError;
    throw new MqError(code, `${message}\n${found}`, { cause: error });
  } finally {
    over = true;
    clearTimeout(timer);
  }
}

/** Describes the broker groups that have no leader, with a fix. Returns null if there are none. */
export function describeLeaderless(groups: readonly RaftGroupStatus[]): string | null {
  const sentences = groups.flatMap(({ group, replicas, witness }) => {
    if (replicas.some(({ role }) => role === 'leader')) return [];
    const down = replicas.filter(({ up }) => !up).map(({ id }) => id);
    const majority = Math.floor(replicas.length / 2) + 1;
    const upCount = replicas.length - down.length;
    const counted = `broker group ${group} has no leader: ${upCount} of its ${replicas.length} replicas`;
    if (witness?.state === 'down')
      return [`${counted} respond, and its witness is down; start witness ${witness.id} again`];
    if (upCount >= majority)
      return [`${counted} respond; an election should follow, otherwise see "raftmq raft status"`];
    const which = `replica${down.length === 1 ? '' : 's'} ${down.join(', ')}`;
    return [`${counted} respond, ${majority} are needed; start ${which} again`];
  });
  return sentences.length === 0 ? null : sentences.join('\n');
}
