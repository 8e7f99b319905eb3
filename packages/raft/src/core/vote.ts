import { type Replica } from './replica.js';
import { type VoteRequest } from './types.js';

/**
 * Handles RequestVote in any role. Runs before the general term check, because an ignored request
 * must not advance the term.
 *
 * - A replica with a live leader rejects a pre-vote and ignores a vote request (R09).
 * - A pre-vote is not persisted and may be granted to several candidates (R07).
 * - A pre-vote gets no response while term and vote are being saved. A grant would start a second
 *   election, and a rejection would make the sender save a term that has no candidate yet (R38).
 * - Of two pre-candidates that would grant each other's request, only one continues (R38).
 * - A replica that lost its disk knows neither its vote nor its log, so it never votes (R22).
 * - A replica with an unverified log flags its vote, which then counts only in a unanimous election
 *   (R23), unless the candidate's log covers everything that the replica can have lost (R40).
 * - A vote is granted once per term, to a log at least as up to date as the local log (R05), and is
 *   sent only after fsync (R01).
 */
export function onVoteRequest(replica: Replica, request: VoteRequest): void {
  if (request.pre && replica.isSaving) return;
  if (request.term < replica.term || replica.lostDisk) return reject(replica, request);
  if (request.pre) {
    if (
      request.term === replica.term ||
      replica.hasRecentLeaderContact ||
      !isLogUpToDate(replica, request)
    ) {
      return reject(replica, request);
    }
    if (replica.role === 'pre-candidate' && request.from < replica.id) {
      replica.setRole('follower', null);
      // An early retry would count the late grants of the abandoned pre-vote.
      replica.resetElectionTimer(true);
    }
    respond(replica, request, request.term, true);
    return;
  }
  if (request.term > replica.term) {
    if (replica.hasRecentLeaderContact && !request.transfer) return;
    replica.becomeFollower(request.term, null);
  }
  const free = replica.votedFor === null || replica.votedFor === request.from;
  if (!free || replica.leaderId !== null || !isLogUpToDate(replica, request)) {
    return reject(replica, request);
  }
  if (replica.role !== 'follower') replica.setRole('follower', null);
  replica.vote(request.from);
  replica.resetElectionTimer(true);
  respond(replica, request, replica.term, true);
}

function isLogUpToDate({ log }: Replica, request: VoteRequest): boolean {
  return covers(request, log.lastIndex, log.lastTerm);
}

/** The election restriction (Raft paper, 5.4.1): the higher last term wins, then the longer log. */
export function covers(request: VoteRequest, lastIndex: number, lastTerm: number): boolean {
  if (request.lastTerm !== lastTerm) return request.lastTerm > lastTerm;
  return request.lastIndex >= lastIndex;
}

/** Whether the candidate may lack an entry that this replica acknowledged and then lost. */
function mayLackLostEntry(
  { logUnverified, lastLostEntry }: Replica,
  request: VoteRequest,
): boolean {
  if (!logUnverified || lastLostEntry === null) return logUnverified;
  return !covers(request, lastLostEntry.index, lastLostEntry.term);
}

function reject(replica: Replica, request: VoteRequest): void {
  respond(replica, request, replica.term, false);
}

function respond(replica: Replica, request: VoteRequest, term: number, granted: boolean): void {
  const response = {
    kind: 'vote-response',
    from: replica.id,
    to: request.from,
    term,
    pre: request.pre,
    granted,
    logUnverified: mayLackLostEntry(replica, request),
    wallMs: replica.knowsTime ? Math.floor(replica.wallMs) : 0,
  } as const;
  if (granted && !request.pre) replica.sendAfterSync(response);
  else replica.send(response);
}
