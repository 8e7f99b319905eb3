import { becomeLeader } from './leader.js';
import { voteResult, type Vote } from './quorum.js';
import { type Replica } from './replica.js';
import { type Message, type NodeId, type VoteResponse } from './types.js';

/**
 * Starts a pre-vote, which polls the voters without incrementing the term (R07). A sole voter
 * proceeds to the election immediately.
 */
export function preCampaign(replica: Replica): void {
  replica.setRole('pre-candidate', null);
  replica.resetElectionTimer();
  recordVote(replica, true, replica.id, ownVote(replica));
  if (replica.role !== 'pre-candidate') return;
  for (const peer of replica.electors) {
    if (peer === replica.id) continue;
    replica.send(voteRequest(replica, peer, replica.term + 1, true, false));
  }
}

/**
 * Starts a leader election in the next term. The requests are sent only after this replica's own
 * vote is durable, so that vote can be counted immediately.
 * @param transfer true for a leadership transfer: voters respond even if they have a leader
 */
export function campaign(replica: Replica, transfer: boolean): void {
  replica.enterTerm(replica.term + 1);
  replica.setRole('candidate', null);
  replica.vote(replica.id);
  replica.resetElectionTimer(true);
  recordVote(replica, false, replica.id, ownVote(replica));
  if (replica.role !== 'candidate') return;
  for (const peer of replica.electors) {
    if (peer === replica.id) continue;
    replica.sendAfterSync(voteRequest(replica, peer, replica.term, false, transfer));
  }
}

/**
 * Handles a vote response of this term, or a granted pre-vote for the next term. A vote still
 * counts after the election has timed out, until the term has a leader or ends (R38).
 */
export function onVoteResponse(replica: Replica, response: VoteResponse): void {
  const { pre, from } = response;
  const votes = pre ? replica.preVotes : replica.votes;
  if (votes.size === 0 || !replica.mayCampaign) return;
  if (pre && response.granted && response.term !== replica.term + 1) return;
  if (votes.has(from) || !replica.electors.includes(from)) return;
  if (from === replica.witness?.id) replica.isOutdated = response.isOutdated === true;
  const yes = response.logUnverified ? 'log-unverified-yes' : 'yes';
  recordVote(replica, pre, from, response.granted ? yes : 'no');
}

function ownVote(replica: Replica): Vote {
  return replica.logUnverified ? 'log-unverified-yes' : 'yes';
}

/** Records a vote and changes role if the vote decides the election. */
function recordVote(replica: Replica, pre: boolean, from: NodeId, vote: Vote): void {
  const votes = pre ? replica.preVotes : replica.votes;
  votes.set(from, vote);
  const result = voteResult(votes.values(), replica.electors.length);
  if (result === 'pending') return;
  votes.clear();
  // Losing does not reset the randomized election deadline.
  if (result === 'lost') {
    if (pre || replica.role === 'candidate') replica.setRole('follower', null);
  } else if (pre) campaign(replica, false);
  else becomeLeader(replica, result === 'won-by-all');
}

function voteRequest(
  replica: Replica,
  to: number,
  term: number,
  pre: boolean,
  transfer: boolean,
): Message {
  const { lastIndex, lastTerm } = replica.log;
  const { id: from, logUnverified } = replica;
  return {
    kind: 'vote-request',
    from,
    to,
    term,
    pre,
    lastIndex,
    lastTerm,
    transfer,
    logUnverified,
  };
}
