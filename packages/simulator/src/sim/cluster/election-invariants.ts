import { type NodeId, type PeerMessage } from '@raftmq/raft';
import { type World } from '../world.js';
import { type Invariant } from './invariants.js';

/**
 * A node votes once per term, even across restarts (R01). Checked directly, because a second vote
 * rarely produces two leaders.
 */
export class OneVote implements Invariant {
  readonly name = 'one-vote';
  readonly #world: World;
  readonly #votes = new Map<string, NodeId>();

  constructor(world: World) {
    this.#world = world;
  }

  sent(message: PeerMessage): void {
    const isOwn = message.kind === 'vote-request';
    if (!(isOwn || (message.kind === 'vote-response' && message.granted)) || message.pre) return;
    const candidate = isOwn ? message.from : message.to;
    const voter = `n${message.from} in term ${message.term}`;
    const first = this.#votes.get(voter) ?? candidate;
    if (first !== candidate)
      this.#world.violate(this.name, `${voter} votes for n${first} and n${candidate}`);
    this.#votes.set(voter, candidate);
  }
}

/**
 * A leader that gets no responses steps down (R08). Times are the leader's, echoed in responses.
 */
export class CheckQuorum implements Invariant {
  readonly name = 'leader-is-heard';
  readonly #world: World;
  readonly #leaseMs: number;
  /** By term and leader: the send time of the first request, or of the newest with a response. */
  readonly #heardMs = new Map<number, number>();

  constructor(world: World, leaseMs: number) {
    this.#world = world;
    this.#leaseMs = leaseMs;
  }

  sentByWitness(message: PeerMessage): void {
    this.sent(message);
  }

  sent(message: PeerMessage): void {
    const isResponse = message.kind === 'append-response' || message.kind === 'witness-response';
    if (message.kind !== 'append-request' && !isResponse) return;
    const { kind, from, term, sentAtMs } = message;
    const key = term * 1024 + (kind === 'append-request' ? from : message.to);
    const heardMs = this.#heardMs.get(key);
    if (isResponse) {
      if (heardMs !== undefined && sentAtMs > heardMs) this.#heardMs.set(key, sentAtMs);
    } else if (heardMs === undefined) this.#heardMs.set(key, sentAtMs);
    else if (sentAtMs - heardMs > 2 * this.#leaseMs)
      this.#world.violate(
        this.name,
        `n${from} is still leader in term ${term} after ${(sentAtMs - heardMs).toFixed(0)} ms without a response`,
      );
  }
}
