/** What a client knows of a proposed value. `unknown`: no response, or an indefinite error. */
type ValueOutcome = 'open' | 'acked' | 'refused' | 'unknown';

/** Something a history must not contain. */
export interface HistoryFault {
  readonly rule:
    | 'value-once'
    | 'refused-value-appeared'
    | 'acked-value-lost'
    | 'never-proposed'
    | 'responded-twice';
  readonly message: string;
}

interface ValueRecord {
  outcome: ValueOutcome;
  proposedAtMs: number;
  /** Where the log holds it, 0 = nowhere yet. */
  index: number;
}

/**
 * The history of every proposed value: what its client was told, and where the log holds it. Each
 * value is proposed once. The checks are independent of the system under test.
 */
export class ValueHistory {
  readonly #values = new Map<number, ValueRecord>();
  #acked = 0;
  #refused = 0;
  #unknown = 0;
  #ackedIndexMax = 0;
  #losses = 0;

  get proposedCount(): number {
    return this.#values.size;
  }

  get ackedCount(): number {
    return this.#acked;
  }

  get refusedCount(): number {
    return this.#refused;
  }

  get unknownCount(): number {
    return this.#unknown;
  }

  /** The highest index of an acknowledged value, which a new linearizable read must see. */
  get ackedIndexMax(): number {
    return this.#ackedIndexMax;
  }

  /** How often {@link lostBehind} took something away. */
  get losses(): number {
    return this.#losses;
  }

  proposed(value: number, nowMs: number): void {
    this.#values.set(value, { outcome: 'open', proposedAtMs: nowMs, index: 0 });
  }

  /** The client was told that the value is stored at `index`. */
  acked(value: number, index: number): HistoryFault | null {
    const record = this.#values.get(value);
    if (record === undefined)
      return {
        rule: 'never-proposed',
        message: `value ${value} was acknowledged but never proposed`,
      };
    const fault = this.#respond(record, value, 'acked');
    this.#acked++;
    if (index > this.#ackedIndexMax) this.#ackedIndexMax = index;
    return fault;
  }

  /** The client was told that the value is not stored and never will be. */
  refused(value: number): HistoryFault | null {
    const record = this.#values.get(value);
    if (record === undefined)
      return { rule: 'never-proposed', message: `value ${value} was refused but never proposed` };
    const fault = this.#respond(record, value, 'refused');
    this.#refused++;
    if (fault === null && record.index > 0) {
      return {
        rule: 'refused-value-appeared',
        message: `value ${value} was refused, but entry ${record.index} holds it`,
      };
    }
    return fault;
  }

  /** The client got no response, or an indefinite error. */
  unknown(value: number): HistoryFault | null {
    const record = this.#values.get(value);
    if (record === undefined)
      return {
        rule: 'never-proposed',
        message: `value ${value} got a response but was never proposed`,
      };
    this.#unknown++;
    return this.#respond(record, value, 'unknown');
  }

  /** Records that committed entry `index` holds the value. Call once per entry, not per replica. */
  committed(value: number, index: number): HistoryFault | null {
    const record = this.#values.get(value);
    if (record === undefined)
      return {
        rule: 'never-proposed',
        message: `entry ${index} holds value ${value}, which was never proposed`,
      };
    if (record.index > 0) {
      return {
        rule: 'value-once',
        message: `value ${value} was proposed once, but is stored in entries ${record.index} and ${index}`,
      };
    }
    record.index = index;
    if (record.outcome !== 'refused') return null;
    return {
      rule: 'refused-value-appeared',
      message: `value ${value} was refused, but entry ${index} holds it`,
    };
  }

  /** The entries after `index` were lost, as the scenario allows: revokes their acknowledgments. */
  lostBehind(index: number): void {
    this.#losses++;
    this.#ackedIndexMax = Math.min(this.#ackedIndexMax, index);
    for (const record of this.#values.values()) {
      if (record.index > index && record.outcome === 'acked') record.outcome = 'unknown';
    }
  }

  /** Values without a response that were proposed before `beforeMs`. */
  openSince(beforeMs: number): number[] {
    const open: number[] = [];
    for (const [value, record] of this.#values) {
      if (record.outcome === 'open' && record.proposedAtMs < beforeMs) open.push(value);
    }
    return open;
  }

  /** The final check, after all committed entries were recorded. */
  finalFault(): HistoryFault | null {
    for (const [value, record] of this.#values) {
      if (record.outcome === 'acked' && record.index === 0) {
        return {
          rule: 'acked-value-lost',
          message: `value ${value} was acknowledged, but no entry holds it`,
        };
      }
    }
    return null;
  }

  #respond(record: ValueRecord, value: number, outcome: ValueOutcome): HistoryFault | null {
    const before = record.outcome;
    record.outcome = outcome;
    if (before === 'open') return null;
    return { rule: 'responded-twice', message: `value ${value} was ${before} and then ${outcome}` };
  }
}
