/* The words for a recovery plan. `doctor`, `/readyz`, the logs and `raft recover` print only these. */
import { type Recovery, type RecoveryPlan } from './recovery-plan.js';

/** Why a broker group has no leader, and what to do. */
export interface RecoveryAdvice {
  readonly reason: string;
  readonly remedy: string;
}

/** Describes a plan in English. */
export function adviceOf(plan: RecoveryPlan, brokerGroup: string): RecoveryAdvice {
  const { verdict, memberIds, recovery } = plan;
  const members = membersText(memberIds);
  const recover = `run "raftmq raft recover ${brokerGroup}"`;
  // A replica without data knows at most the founding members.
  const added = recovery === null ? ' and any that were added later' : '';
  switch (verdict) {
    case 'led':
      return { reason: `${members} is the leader`, remedy: 'check the Raft connections to it' };
    case 'electing':
      return memberIds.length > 0
        ? {
            reason: `the election may be waiting for the disk of ${members}, which hangs or is full`,
            remedy: 'free space and inodes on that disk, or repair it',
          }
        : {
            reason: 'the members that run can elect a leader',
            remedy:
              'wait for the election. If it takes more than a minute, check their disks and CPU',
          };
    case 'disconnected':
      return {
        reason: `${members} may run, but the Raft connections are incomplete`,
        remedy:
          'start the members that are down, and check that all reach each other at their Raft ports and run the same version. If a machine is lost, wait until the NameServers drop it (2 minutes by default)',
      };
    case 'wait':
      return {
        reason: `it waits for ${members}`,
        remedy:
          `start ${members}${added}, with an empty data directory only if the disk is lost` +
          (recovery === null ? '' : `. If that is impossible, ${recover}: ${lossOf(recovery)}`),
      };
    case 'promote':
      return {
        reason: 'its master does not serve',
        remedy: `start the master, or run "raftmq raft promote ${brokerGroup}"`,
      };
    case 'repair':
      return {
        reason: `the log of ${members} is damaged`,
        remedy: `wait for the repair. If no replica has an intact copy, run "raftmq raft accept-loss ${brokerGroup}"`,
      };
    case 'recover':
      return {
        reason: 'the replicas cannot prove that their data is complete',
        remedy: `${recover}: ${lossOf(recovery!)}`,
      };
    case 'no-data':
      return memberIds.length > 0
        ? {
            reason: `the saved state of ${members} is ahead of the log`,
            remedy: `stop ${members}, move the directory "state" out of the data directory, and start again`,
          }
        : {
            reason: 'no replica that runs has data that it can serve',
            remedy:
              'start the members that are down. If none has data, restore a backup with "raftmq restore"',
          };
  }
}

/** What a recovery loses, as one clause. */
export function lossOf(recovery: Recovery): string {
  const { isLossless, lastStoredAtMs, missingArchiveFiles } = recovery;
  const time = new Date(lastStoredAtMs).toISOString();
  const losses = [
    ...(isLossless ? [] : [`whatever was acknowledged after ${time} is lost`]),
    ...(missingArchiveFiles === 0
      ? []
      : [`the older messages in up to ${missingArchiveFiles} missing archive files are lost`]),
  ];
  return (
    losses.join(', and ') ||
    'no acknowledged message is lost, unless you removed one of these replicas while it was down'
  );
}

/** Such as `member 2` or `members 1, 2`. */
export function membersText(ids: readonly number[]): string {
  return `${ids.length === 1 ? 'member' : 'members'} ${ids.join(', ')}`;
}
