import { type ErrorCode, isMqError, MqError } from '@raftmq/base';
import { type RaftGroupStatus } from '@raftmq/client';
import { type Output } from './output.js';

/** A command that takes longer looks for the reason. */
const TIMEOUT_MS = 2_000;
/** How calls end that no leader answers. */
const MAJORITY_MISSING = new Set<ErrorCode>(['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT']);

interface TimeoutOptions {
  readonly output: Output;
  /** Asks the cluster how its groups are. */
  readonly status: () => Promise<readonly RaftGroupStatus[]>;
  readonly timeoutMs?: number;
}

/**
 * Waits for `work`, which a broker group without a majority may hold up until its last attempt: tells the person in front
 * of the screen soon what it waits for, and says it in the error, too.
 * @throws what `work` throws; where no majority may be the reason, it names the replicas that are missing
 */
export async function withTimeout<T>(work: Promise<T>, options: TimeoutOptions): Promise<T> {
  const { output, status, timeoutMs = TIMEOUT_MS } = options;
  // Nobody to ask is no answer to the question what is wrong: the error of the command tells.
  const trouble = (): Promise<string | null> =>
    status()
      .then(troubleOf)
      .catch(() => null);
  let over = false;
  const timer = setTimeout(() => {
    void trouble().then((found) => {
      if (found !== null && !over) output.note(`waiting: ${found}`);
    });
  }, timeoutMs);
  try {
    return await work;
  } catch (error) {
    over = true;
    const found = isMqError(error) && MAJORITY_MISSING.has(error.code) ? await trouble() : null;
    if (found === null) throw error;
    const { code, message } = error as MqError;
    throw new MqError(code, `${message}\n${found}`, { cause: error });
  } finally {
    over = true;
    clearTimeout(timer);
  }
}

/** What keeps broker groups from taking writes, and what to do; null = nothing. */
export function troubleOf(groups: readonly RaftGroupStatus[]): string | null {
  const sentences = groups.flatMap(({ group, replicas }) => {
    if (replicas.some(({ role }) => role === 'leader')) return [];
    const down = replicas.filter(({ up }) => !up).map(({ id }) => id);
    const majority = Math.floor(replicas.length / 2) + 1;
    const upCount = replicas.length - down.length;
    const counted = `broker group ${group} has no leader: ${upCount} of its ${replicas.length} replicas`;
    if (upCount >= majority)
      return [
        `${counted} answer; they elect one, or "raftmq raft status" shows what they wait for`,
      ];
    const which = `replica${down.length === 1 ? '' : 's'} ${down.join(', ')}`;
    return [`${counted} answer, ${majority} are needed; start ${which} again`];
  });
  return sentences.length === 0 ? null : sentences.join('\n');
}
