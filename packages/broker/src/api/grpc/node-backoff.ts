import { durationMessage, type RetryPolicyMessage, type SettingsMessage } from '@raftmq/protocol';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';

/**
 * Patch number of the last 1.0 release of the Node.js SDK that is known to misread back-off times.
 */
const LAST_MISREADING_PATCH = 8;

/**
 * Adapts the backoff in a Settings response to the client's SDK version.
 *
 * The Node.js SDK reads the `seconds` of a backoff as milliseconds, so the response encodes 1 s as
 * 1000 "seconds". Only versions known to have this bug may get that encoding: a fixed SDK would
 * wait 17 minutes, whereas an affected SDK that is missed here only retries too fast.
 */
export function fitBackoff(
  reply: SettingsMessage,
  call: Pick<ApiCall, 'language' | 'clientVersion'>,
): SettingsMessage {
  if (call.language !== 'NODE_JS' || misreads(call.clientVersion)) return reply;
  const policy = reply.backoffPolicy;
  if (policy?.exponentialBackoff === undefined) return reply;
  return { ...reply, backoffPolicy: inRealSeconds(policy) };
}

function misreads(version: string): boolean {
  const match = /^1\.0\.(\d{1,4})$/.exec(version);
  return match !== null && Number(match[1]) <= LAST_MISREADING_PATCH;
}

function inRealSeconds(policy: RetryPolicyMessage): RetryPolicyMessage {
  const { initial, max, multiplier } = policy.exponentialBackoff!;
  return {
    maxAttempts: policy.maxAttempts,
    exponentialBackoff: {
      initial: durationMessage(initial?.seconds ?? 0),
      max: durationMessage(max?.seconds ?? 0),
      multiplier,
    },
  };
}
