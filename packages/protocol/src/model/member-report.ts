import { checked, MqError, shape } from '@raftmq/base';

/**
 * What a running member of a broker group, a replica or the witness, knows about itself. A member
 * needs no leader to give this report. In every field that is a node ID, -1 means none.
 */
export interface MemberReport {
  /** The node ID of this member. */
  readonly nodeId: number;
  /** Whether it is the witness, which has a mark instead of a log. */
  readonly isWitness: boolean;
  /** The current address of a replica, as `raftHost:raftPort@grpcHost:grpcPort`. */
  readonly address: string;
  /** Its Raft term. */
  readonly term: number;
  /** The leader that it has heard within an election timeout. */
  readonly leaderId: number;
  /** The members to which it has a Raft connection. */
  readonly connectedIds: readonly number[];
  /** Those of them that have not missed its last requests for a report. */
  readonly reachedIds: readonly number[];
  /**
   * Why its vote does not count fully: `none`; `log-unverified` after a power loss; or `lost-disk` if
   * its data directory is new or a copy.
   */
  readonly recovery: string;
  /** The index of the first entry of its log. */
  readonly firstIndex: number;
  /** The index of the last entry; 0 if it has never had one. */
  readonly lastIndex: number;
  /** The term of that entry. */
  readonly lastTerm: number;
  /**
   * One leader lease before that entry was stored, in Unix milliseconds. The log has every message
   * that was acknowledged until then.
   */
  readonly lastStoredAtMs: number;
  /** Whether damage in its log keeps it from taking part in elections. */
  readonly isDamaged: boolean;
  /** Whether it is receiving a snapshot. */
  readonly isInstalling: boolean;
  /** Whether a write or sync has not returned for 5 s. */
  readonly isDiskHanging: boolean;
  /** Whether it would refuse sends as the leader, because its disk is full. */
  readonly isDiskFull: boolean;
  /** Whether it was told to stop, and does not wait for the other members. */
  readonly isStopping: boolean;
  /** The last entry that its state reflects; -1 if it needs a snapshot. */
  readonly stateIndex: number;
  /** The number of archive files that it lacks, or has only in damaged form. */
  readonly missingArchiveFiles: number;
  /** Whether it acknowledges messages before it replicates them (`brokerRole` ASYNC). */
  readonly acknowledgesEarly: boolean;
  /** 2 if its settings make sends fail while only one replica stores them; otherwise 1. */
  readonly copiesMin: number;
  /** Whether it is the master of a pair, and is not allowed to lead. */
  readonly isHeld: boolean;
  /** The replicas that vote, according to its log. */
  readonly voters: readonly number[];
  /** The replicas that are being added. */
  readonly learners: readonly number[];
  /** The slave, if the broker group is a master-slave pair. */
  readonly slaveId: number;
  /** The witness. */
  readonly witnessId: number;
  /** Whether the witness votes. */
  readonly isWitnessVoter: boolean;
  /** The former members. */
  readonly removedIds: readonly number[];
  /** From a witness: the term of its mark. */
  readonly markTerm: number;
  /** From a witness: the entry of that term that every leader must have. */
  readonly markIndex: number;
  /** From a witness or a leader: the only replica that has the newest messages. */
  readonly soleId: number;
}

/** The report of a member that has no data, and knows no other member. */
export const EMPTY_REPORT: MemberReport = {
  nodeId: 0,
  isWitness: false,
  address: '',
  term: 0,
  leaderId: -1,
  connectedIds: [],
  reachedIds: [],
  recovery: 'lost-disk',
  firstIndex: 1,
  lastIndex: 0,
  lastTerm: 0,
  lastStoredAtMs: 0,
  isDamaged: false,
  isInstalling: false,
  isDiskHanging: false,
  isDiskFull: false,
  isStopping: false,
  stateIndex: 0,
  missingArchiveFiles: 0,
  acknowledgesEarly: false,
  copiesMin: 1,
  isHeld: false,
  voters: [],
  learners: [],
  slaveId: -1,
  witnessId: -1,
  isWitnessVoter: false,
  removedIds: [],
  markTerm: 0,
  markIndex: 0,
  soleId: -1,
};

const { count, flag, text } = shape;
const countOrNone = shape.integer(-1, Number.MAX_SAFE_INTEGER);
const ids = shape.list(count);
const REPORT = shape.object<MemberReport>({
  nodeId: count,
  isWitness: flag,
  address: text,
  term: count,
  leaderId: countOrNone,
  connectedIds: ids,
  reachedIds: ids,
  recovery: text,
  firstIndex: count,
  lastIndex: count,
  lastTerm: count,
  lastStoredAtMs: count,
  isDamaged: flag,
  isInstalling: flag,
  isDiskHanging: flag,
  isDiskFull: flag,
  isStopping: flag,
  stateIndex: countOrNone,
  missingArchiveFiles: count,
  acknowledgesEarly: flag,
  copiesMin: count,
  isHeld: flag,
  voters: ids,
  learners: ids,
  slaveId: countOrNone,
  witnessId: countOrNone,
  isWitnessVoter: flag,
  removedIds: ids,
  markTerm: count,
  markIndex: count,
  soleId: countOrNone,
});

/**
 * Decodes the JSON text of a report.
 * @throws MqError BAD_REQUEST if it is not a report; SyntaxError if it is not JSON
 */
export function decodeMemberReport(json: string): MemberReport {
  const refusal = (problem: string): Error =>
    new MqError('BAD_REQUEST', `not the report of a member: ${problem}`);
  return checked(JSON.parse(json), REPORT, refusal);
}
