import { formatVersionOf, MqError } from '@raftmq/base';

/**
 * The error for a message above 4 MiB in a broker group that may have replicas of an older build.
 * As the leader, such a replica could skip the message when it is delayed or retried.
 */
export function largeBeforeUpgrade(formatVersion: number): MqError {
  return new MqError(
    'MESSAGE_BODY_TOO_LARGE',
    `a message above 4 MiB needs format version ${formatVersionOf.largeMessages}, and this broker group is at ${formatVersion}; ` +
      'upgrade all brokers, then run "raftmq cluster upgrade finalize"',
  );
}
