/* How a replica learns that a recovery has continued without it (R42, ADR 0109). */
import { MqError } from '@raftmq/base';
import { EXCLUDED_FILE_NAME } from '@raftmq/broker-store';
import { isPromotedSince } from '@raftmq/raft';

/** The members of a broker group as of a term, according to a replica or a NameServer. */
export interface KnownMembers {
  readonly term: number;
  /** Empty or absent if they are unknown. */
  readonly memberIds?: readonly number[] | undefined;
}

/** @param replica a new one has the term 0, and a member that stays gets the new term from its leader */
export function isExcludedBy(
  replica: { readonly nodeId: number; readonly term: number },
  { term, memberIds = [] }: KnownMembers,
): boolean {
  const isOmitted = memberIds.length > 0 && !memberIds.includes(replica.nodeId);
  return isOmitted && replica.term > 0 && isPromotedSince(replica.term, term);
}

/** Why an excluded replica does not run, and what to do. */
export function exclusionError(settings: { brokerGroup: string; dataDir: string }): MqError {
  const { brokerGroup, dataDir } = settings;
  return new MqError(
    'DATA_DIRECTORY_MISMATCH',
    `${brokerGroup} was recovered without this replica, and ${dataDir} may have messages that it lost. To use this machine again, start it with an empty data directory, a new nodeId and --join true, and run "raftmq raft add". If the recovered replicas are permanently lost, restart the NameServers and delete ${dataDir}/${EXCLUDED_FILE_NAME} instead`,
  );
}
