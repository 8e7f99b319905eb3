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
 * Waits for `work`. If it is slow because a broker group has lost its quorum, prints how many
 * replicas respond.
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

/** Names the broker groups that have no leader; only `doctor` knows what they need. Returns null if there are none. */
export function describeLeaderless(groups: readonly RaftGroupStatus[]): string | null {
  const sentences = groups.flatMap(({ group, replicas }) => {
    if (replicas.some(({ role }) => role === 'leader')) return [];
    const upCount = replicas.filter(({ up }) => up).length;
    return `broker group ${group} has no leader, and ${upCount} of its ${replicas.length} replicas respond; if this persists, run "raftmq doctor"`;
  });
  return sentences.length === 0 ? null : sentences.join('\n');
}
