import { defaultRetryPolicy, retryWaitMs } from '@raftmq/protocol';
import { type DeliveryName } from '../../state/commands/index.js';
import { type Tables } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import { type ProposedRecord, type RecordsProposer } from '../common/proposals.js';
import { attemptKey, madeAgain, type ReceiveCall } from './waiting-calls.js';

/** A lease and the queue it is in. */
export interface PlacedLease {
  readonly queueId: number;
  readonly leaseId: number;
}

/** What one receive call was given. */
interface Response {
  readonly group: string;
  readonly topic: string;
  readonly firstQueueId: number;
  /** See `ReceiveCall.madeAtMs`; -Infinity for an answer of an earlier leader. */
  readonly madeAtMs: number;
  /** Answers with messages under this name, this one included. */
  readonly times: number;
  /** Those that were not given back. */
  leases: PlacedLease[];
}

/** A call that waits, or of which something is on its way to the log; and who waits for its end. */
interface OpenCall {
  readonly call: ReceiveCall;
  readonly over: (() => void)[];
}

export interface AttemptsOptions {
  readonly tables: Tables;
  readonly proposer: RecordsProposer;
  readonly probe: MessagingProbe;
}

/** Calls made so close together count in the order in which they came: the way from replica to replica has no clock. */
const TOGETHER_MS = 100;

/** So many answers in a row may be lost. After them it is more likely that the client cannot read a message in them. */
const LOST_MAX = 2;

/** Answers of one generation; two are kept. */
const RESPONSES_MAX = 32 * 1024;

/**
 * What receive calls were given lately, by the name of the client's attempt. A client that waited for an answer in vain
 * makes the same attempt again: so nobody has the messages of the first answer. It was lost in the network, with a replica
 * that passed the call on, or with the leader that gave it; leases of earlier leaders are known from their rows.
 *
 * Such messages become visible at once, their attempt does not count, and the repeated call is served like any other. But
 * an ordered queue repeats its batch by itself: the first one of the answer is only looked at first, on topics where a
 * call may look at any queue first. Where that brings nothing in time, the batch is given back too.
 *
 * A client that cannot read a message does the same: its SDK fails for the whole answer, and calls again under the same name.
 * So the third answer and those after it have one message each. When that one comes back, its attempt counts, and it waits
 * like any other that failed: the next call gets another message, and this one its dead-letter queue in the end.
 *
 * A call whose first one still waits takes its place, and one whose first one is just being given messages waits for that:
 * to be told "nothing" under a name is the end of that name, and nobody would ask for those messages any more.
 */
export class Attempts {
  readonly #options: AttemptsOptions;
  #responses = new Map<string, Response>();
  #before = new Map<string, Response>();
  readonly #open = new Map<string, OpenCall>();

  constructor(options: AttemptsOptions) {
    this.#options = options;
  }

  /** Leadership begins: auto-renewed leases that are out may have been answered by nobody. */
  start(): void {
    this.stop();
    this.#responses = new Map();
    this.#before = new Map();
    for (const { group, topic, queueId, state } of this.#options.tables.deliveries()) {
      for (const { clientId, leaseId, attemptId } of state.renewable()) {
        const key = attemptKey({ attemptId, clientId, group, topic });
        if (key === null) continue;
        const place = { queueId, leaseId };
        const known = this.#find(key);
        if (known !== null) known.leases.push(place);
        else {
          const call = { group, topic, firstQueueId: queueId, madeAtMs: -Infinity, times: 1 };
          this.#put(key, { ...call, leases: [place] });
        }
      }
    }
  }

  /** Leadership ended: what is on its way is seen by the next leader. */
  stop(): void {
    for (const { over } of this.#open.values()) for (const resolve of over) resolve();
    this.#open.clear();
  }

  /** See `ReceiveServer.over`. */
  over(call: ReceiveCall): void {
    const key = call.attemptKey;
    if (key === null) return;
    const open = this.#open.get(key);
    if (open?.call !== call) return;
    this.#open.delete(key);
    for (const resolve of open.over) resolve();
  }

  /** Whether a call of that name is open, or was given something. */
  knows(key: string | null): boolean {
    return key !== null && (this.#open.has(key) || this.#find(key) !== null);
  }

  /** The call gets these leases. */
  responded(call: ReceiveCall, leases: PlacedLease[]): void {
    const { attemptKey: key, group, topic, madeAtMs } = call;
    const firstQueueId = leases[0]!.queueId;
    if (key === null) return;
    const times = (this.#find(key)?.times ?? 0) + 1;
    this.#put(key, { group, topic, firstQueueId, madeAtMs, times, leases });
  }

  /**
   * The call begins, unless there is an earlier one of the same attempt: that one ends, and what it was given comes back.
   * @returns null when the call has begun; else it is to be asked again afterwards, as another call may have begun
   * @throws MqError REQUEST_TIMEOUT when this is the earlier call: nobody listens to it, and the later one keeps what it has
   */
  begin(call: ReceiveCall): Promise<void> | null {
    const { attemptKey: key, madeAtMs } = call;
    if (key === null) return null;
    const open = this.#open.get(key);
    const response = this.#find(key);
    const lastMadeAtMs = Math.max(
      open?.call.madeAtMs ?? -Infinity,
      response?.madeAtMs ?? -Infinity,
    );
    if (lastMadeAtMs > madeAtMs + TOGETHER_MS) throw madeAgain();
    if (open !== undefined) {
      open.call.replaced();
      // One that waited has ended by that.
      if (this.#open.get(key) === open)
        return new Promise<void>((resolve) => open.over.push(resolve));
    }
    if (response !== null) {
      const isUnread = response.times > LOST_MAX;
      const given = this.#giveBack(
        response,
        isUnread ? response.leases : this.#notRepeated(response),
        isUnread,
      );
      if (given !== null) return given;
      if (response.times >= LOST_MAX) call.batchSizeMax = 1;
    }
    call.firstQueueId = response?.firstQueueId ?? null;
    this.#open.set(key, { call, over: [] });
    return null;
  }

  /**
   * Gives back all that an answer of the same attempt still holds: the client will be told that there is nothing.
   * @returns null when it holds nothing
   */
  ended(call: ReceiveCall): Promise<void> | null {
    const response = this.#find(call.attemptKey);
    return response === null ? null : this.#giveBack(response, response.leases);
  }

  /** Leases but for those of a queue that hands its batch out again by itself. */
  #notRepeated({ group, topic, firstQueueId, leases }: Response): PlacedLease[] {
    const { tables } = this.#options;
    const type = tables.topics.get(topic)?.config.type;
    // Where priorities or subscriptions say what is looked at, that may be another queue.
    if (type === 'LITE' || type === 'PRIORITY') return leases;
    const kindOf = (queueId: number): string | undefined =>
      tables.delivery(group, topic, queueId)?.state.kind;
    return leases.filter(
      ({ queueId }) => queueId !== firstQueueId || kindOf(queueId) !== 'ordered',
    );
  }

  /**
   * @param failed it counts as an attempt, and they wait for the next one
   * @returns null when nothing of the leases is open
   */
  #giveBack(
    response: Response,
    leases: readonly PlacedLease[],
    failed = false,
  ): Promise<void> | null {
    const { group, topic } = response;
    const { tables } = this.#options;
    const policy = tables.groups.get(group)?.config.retryPolicy ?? defaultRetryPolicy;
    const records: ProposedRecord[] = [];
    for (const { queueId, leaseId } of leases) {
      const state = tables.delivery(group, topic, queueId)?.state;
      const offsets = state?.openOffsets(leaseId) ?? [];
      if (offsets.length === 0) continue;
      const { attempts } = state!.history(offsets[0]!)!;
      const waitMs = failed ? retryWaitMs(policy, attempts) : null;
      records.push(returnRecord({ group, topic, queueId }, leaseId, offsets, waitMs));
    }
    return records.length === 0 ? null : this.#propose(response, leases, records);
  }

  async #propose(
    response: Response,
    leases: readonly PlacedLease[],
    records: readonly ProposedRecord[],
  ): Promise<void> {
    const { proposer, probe } = this.#options;
    await proposer.propose(records);
    response.leases = response.leases.filter((lease) => !leases.includes(lease));
    probe.deliveriesAborted++;
  }

  #find(key: string | null): Response | null {
    if (key === null) return null;
    return this.#responses.get(key) ?? this.#before.get(key) ?? null;
  }

  #put(key: string, response: Response): void {
    if (this.#responses.size >= RESPONSES_MAX) {
      this.#before = this.#responses;
      this.#responses = new Map();
    }
    this.#responses.set(key, response);
  }
}

/**
 * Gives back messages that nobody has.
 * @param waitMs to their next attempt, as this one has failed; null = they go to someone else at once, and it does not count
 */
export function returnRecord(
  name: DeliveryName,
  leaseId: number,
  offsets: readonly number[],
  waitMs: number | null = null,
): ProposedRecord {
  const lease = { offsets, leaseId, invisibleMs: waitMs ?? 0, suspend: waitMs === null };
  return { command: { kind: 'change-invisible', ...name, ...lease } };
}
