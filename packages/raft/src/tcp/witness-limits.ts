/*
 * What a replica accepts from its witness, which may be hostile (ADR 0112). An honest witness never
 * notices these limits, except that it cannot tell a replica of a later epoch.
 */
import { MqError } from '@raftmq/base';
import { type PeerMessage } from '../core/types.js';
import { frameKind } from './frame.js';
import { asksToStopVoting } from './reports.js';

const WITNESS_FRAMES: ReadonlySet<number> = new Set([
  frameKind.replicaState,
  frameKind.reportRequest,
  frameKind.report,
  frameKind['vote-response'],
  frameKind['witness-response'],
]);

/** Far less than the half epoch that would look like a promotion or a recovery (`core/epoch.ts`). */
const TERMS_AHEAD_MAX = 100_000;

/** @throws MqError BAD_REQUEST unless a witness may send this frame */
export function checkWitnessFrame(kind: number, control: Buffer): void {
  if (!WITNESS_FRAMES.has(kind))
    throw new MqError('BAD_REQUEST', `a witness may only vote, and sent a frame of kind ${kind}`);
  if (kind === frameKind.reportRequest && asksToStopVoting(control))
    throw new MqError('BAD_REQUEST', 'a witness may only vote, and asked a replica to stop voting');
}

/**
 * Whether a response of the witness may reach the driver. It must not set group time, and must not
 * lead a replica toward another epoch, not even in steps.
 * @param lastTerm the term of the replica's last log entry
 */
export function admitsFromWitness(message: PeerMessage, term: number, lastTerm: number): boolean {
  const isVote = message.kind === 'vote-response';
  if (isVote && message.wallMs !== 0) return false;
  // A replica does not adopt the term of a granted pre-vote.
  if (isVote && message.pre && message.granted) return message.term <= term + 1;
  return message.term <= Math.max(term, lastTerm + TERMS_AHEAD_MAX);
}
