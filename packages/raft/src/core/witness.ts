/*
 * The witness: a voter without a log, as a deterministic state machine (W1, W3, W5 and W6;
 * `docs/internals/adr/0106-witness.md`). `marks.ts` is the leader's side.
 *
 * Invariants: a response reports only the durable record; marks never go back; it never campaigns.
 * WitnessDriver calls `step` and executes the returned effects.
 */
import { assert, type Prng } from '@raftmq/base';
import { type RaftCoreConfig } from './config.js';
import {
  type HardState,
  type Input,
  type Message,
  type NodeId,
  type VoteRequest,
  type WitnessRequest,
} from './types.js';
import { covers } from './vote.js';

/** What a leader has told the witness about the logs that have every committed entry. */
export interface Mark {
  readonly term: number;
  readonly sequence: number;
  /** Every log with this entry of `term` has them; 0 if `soleId` is set. */
  readonly index: number;
  /** Only this replica has them, and any log with an entry of a later term. */
  readonly soleId: NodeId | null;
}

/** All that a witness stores. It is written atomically. */
export interface WitnessRecord extends HardState {
  readonly mark: Mark;
}

/** The record of a new witness, which votes only after a leader has replaced the mark. */
export const NEW_WITNESS_RECORD: WitnessRecord = {
  term: 0,
  votedFor: null,
  mark: { term: 0, sequence: 0, index: 0, soleId: null },
};

export interface WitnessOptions {
  readonly id: NodeId;
  readonly config: Pick<RaftCoreConfig, 'minElectionTimeoutMs'>;
  readonly record: WitnessRecord;
  /** False for a witness that is new, or may have lost a later record (R22). */
  readonly participates: boolean;
  readonly random: Prng;
}

export type WitnessInput = Extract<
  Input,
  { kind: 'message' | 'saved' | 'peer-lost' | 'replica-state' }
>;

export interface WitnessEffects {
  /** Save this record, and then pass the input 'saved'. One save runs at a time. */
  save: WitnessRecord | null;
  /** The save admits the witness: persist that after the record, and before 'saved'. */
  admits: boolean;
  readonly send: Message[];
}

type Request = VoteRequest | WitnessRequest;

/** A request that changes the record gets its response when it is handled again, after the save. */
export class Witness {
  readonly #options: WitnessOptions;
  #record: WitnessRecord;
  #saving: { readonly record: WitnessRecord; readonly admits: number } | null = null;
  /** The last request of each replica that waits for the save. */
  readonly #waiting = new Map<NodeId, Request>();
  #recovery = 0;
  #leaderId: NodeId | null = null;
  #leaderContactMs = -Infinity;

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.#record = options.record;
    if (!options.participates) this.#startRecovery();
  }

  /** The durable record. */
  get record(): WitnessRecord {
    return this.#record;
  }

  /** Whether it counts toward quorums, and its vote can decide an election. */
  get participates(): boolean {
    return this.#recovery === 0;
  }

  /** The leader, if it was heard within an election timeout; otherwise null (R09). */
  leaderAt(nowMs: number): NodeId | null {
    const silentMs = nowMs - this.#leaderContactMs;
    return silentMs < this.#options.config.minElectionTimeoutMs ? this.#leaderId : null;
  }

  /** @param nowMs the monotonic clock */
  step(input: WitnessInput, nowMs: number): WitnessEffects {
    const effects: WitnessEffects = { save: null, admits: false, send: [] };
    if (input.kind === 'saved') this.#saved(effects, nowMs);
    else if (input.kind === 'message') this.#receive(input.message, effects, nowMs);
    else if (input.kind === 'peer-lost') {
      if (input.peer === this.#leaderId) this.#leaderId = null;
    } else if (!input.participates) this.#startRecovery();
    return effects;
  }

  #startRecovery(): void {
    this.#recovery = this.#options.random.integer(1, 2 ** 32 - 1);
  }

  #saved(effects: WitnessEffects, nowMs: number): void {
    assert(this.#saving !== null, 'only a started save ends');
    if (this.#saving.admits === this.#recovery) this.#recovery = 0;
    this.#record = this.#saving.record;
    this.#saving = null;
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const request of waiting) this.#handle(request, effects, nowMs);
  }

  #receive(message: Message, effects: WitnessEffects, nowMs: number): void {
    if (message.to !== this.#options.id) return;
    if (message.kind === 'witness-request' && message.term >= this.#record.term) {
      this.#leaderId = message.from;
      this.#leaderContactMs = nowMs;
    }
    if (message.kind === 'witness-request' || message.kind === 'vote-request')
      this.#handle(message, effects, nowMs);
  }

  #handle(request: Request, effects: WitnessEffects, nowMs: number): void {
    if (request.kind === 'witness-request') this.#onHeartbeat(request, effects);
    else this.#onVoteRequest(request, effects, nowMs);
  }

  /** A heartbeat of the durable term gets a response at once, so that a slow disk costs no lease. */
  #onHeartbeat(request: WitnessRequest, effects: WitnessEffects): void {
    const { from, term, sequence, index, admits } = request;
    const record = this.#record;
    // The witness may be about to vote for the next leader.
    if (term >= record.term && term < (this.#saving?.record.term ?? 0)) return;
    const isAdmission = admits !== 0 && admits === this.#recovery;
    const isNewer = term > record.mark.term ? sequence > 0 : sequence > record.mark.sequence;
    if (term >= record.term && (isAdmission || (isNewer && this.participates))) {
      const mark = { term, sequence, index, soleId: index === 0 ? from : null };
      this.#save({ ...inTerm(record, term), mark }, request, effects, isAdmission ? admits : 0);
    } else if (term > record.term) this.#save(inTerm(record, term), request, effects);
    if (term > record.term) return;
    const isCurrent = term === record.term;
    effects.send.push({
      kind: 'witness-response',
      from: this.#options.id,
      to: from,
      term: record.term,
      sentAtMs: isCurrent ? request.sentAtMs : 0,
      readRound: isCurrent ? request.readRound : 0,
      sequence: record.mark.term === record.term ? record.mark.sequence : 0,
      soleId: record.mark.soleId,
      recovery: this.#recovery,
    });
  }

  /**
   * As `onVoteRequest` of a replica, except that an unproven log or a lost record only flags the vote.
   * Two replicas with unverified logs could otherwise never elect the better one (R23).
   */
  #onVoteRequest(request: VoteRequest, effects: WitnessEffects, nowMs: number): void {
    const { from, term, pre, transfer } = request;
    const record = this.#record;
    const respond = (granted: boolean): void =>
      void effects.send.push({
        kind: 'vote-response',
        from: this.#options.id,
        to: from,
        term: granted ? term : record.term,
        pre,
        granted,
        logUnverified: !this.participates || !hasCommittedEntries(request, record.mark),
        ...(isOutdated(request, record.mark) && { isOutdated: true }),
        wallMs: 0,
      });
    const hasLeader = this.leaderAt(nowMs) !== null;
    if (pre && this.#saving !== null) return;
    if (term < record.term) return respond(false);
    if (pre) return respond(term > record.term && !hasLeader);
    if (term > record.term && hasLeader && !transfer) return;
    const { votedFor } = inTerm(record, term);
    if (votedFor !== null && this.#saving === null) return respond(votedFor === from);
    this.#save({ ...record, term, votedFor: from }, request, effects);
  }

  /** Starts a save, unless one is running. Either way, the request is handled again afterward. */
  #save(record: WitnessRecord, request: Request, effects: WitnessEffects, admits = 0): void {
    this.#waiting.set(request.from, request);
    if (this.#saving !== null) return;
    assert(record.term >= this.#record.term, 'the term never goes back');
    this.#saving = { record, admits };
    effects.save = record;
    effects.admits = admits !== 0;
  }
}

function inTerm(record: WitnessRecord, term: number): WitnessRecord {
  return term === record.term ? record : { ...record, term, votedFor: null };
}

/**
 * Whether the mark proves that the candidate has every entry that was committed with one copy (W5).
 * If not, the vote is flagged, and counts only together with that of the other replica (R23).
 */
function hasCommittedEntries(request: VoteRequest, { term, index, soleId }: Mark): boolean {
  if (soleId === null) return covers(request, index, term);
  return request.lastTerm > term || (request.from === soleId && !request.logUnverified);
}

function isOutdated({ from, lastTerm }: VoteRequest, { term, soleId }: Mark): boolean {
  return soleId !== null && soleId !== from && lastTerm <= term;
}
