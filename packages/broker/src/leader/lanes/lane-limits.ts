import { SharedPool, type ShareUser, type UserShares } from '@raftmq/base';
import { type LaneDefinition, type LaneRule } from '@raftmq/broker-store/schema';
import { type Tables } from '../../state/tables/tables.js';

const LANES_MAX = 1_000;
const LANE_BYTES_MAX = 8 * 1024 * 1024;
/** What a lane, and each of its rules, is charged in addition to the conditions. */
const LANE_BYTES = 512;
const RULE_BYTES = 64;

interface Charge {
  readonly user: ShareUser;
  readonly lanes: number;
  readonly sizeBytes: number;
}

/**
 * Limits the lanes of the cluster and the size of their rules. A lane counts for the Normal user that
 * first put it at this leader. Changes are rare, so each one counts the tables again.
 */
export class LaneLimits {
  readonly userShares: readonly UserShares[];
  readonly #tables: Pick<Tables, 'lanes'>;
  readonly #definitions: ReadonlyMap<string, LaneDefinition>;
  readonly #owners = new Map<string, string>();
  /** The changes that are being written. */
  readonly #pending = new Set<Charge>();
  /** What the pools hold. */
  #charges: readonly Charge[] = [];
  readonly #lanes = new SharedPool({
    name: 'lanes',
    unit: 'lanes',
    remedy: 'close lanes, and delete the consumer groups of closed lanes',
    limit: () => LANES_MAX,
    expire: () => this.#count(),
  });
  readonly #bytes = new SharedPool({
    name: 'lane_bytes',
    unit: 'bytes of lane rules',
    remedy:
      'use shorter conditions, or delete closed lanes and unused consumer groups that had lanes',
    limit: () => LANE_BYTES_MAX,
    expire: () => this.#count(),
  });

  /** @param definitions a live view of the records of all lanes */
  constructor(tables: Pick<Tables, 'lanes'>, definitions: ReadonlyMap<string, LaneDefinition>) {
    this.#tables = tables;
    this.#definitions = definitions;
    this.userShares = [this.#lanes.userShares, this.#bytes.userShares];
  }

  /**
   * Admits a new lane or a new rule, and runs `put`, which writes it unless it is a dry run.
   * @throws MqError TOO_MANY_REQUESTS at a limit, or at the share of the lane's owner
   */
  async admit(
    name: string,
    rule: LaneRule,
    caller: ShareUser,
    put: () => Promise<void>,
  ): Promise<void> {
    const known = this.#definitions.get(name);
    if (known?.isOpen === true && isSameRule(known.rule, rule)) return put();
    this.#count();
    const user = caller === null ? null : (this.#owners.get(name) ?? caller);
    const sizeBytes = bytesOf([rule]) + (known?.isOpen === true ? 0 : LANE_BYTES);
    const pending = { user, lanes: known === undefined ? 1 : 0, sizeBytes };
    this.#lanes.check(user, pending.lanes);
    this.#bytes.check(user, sizeBytes);
    this.#pending.add(pending);
    try {
      await put();
      if (user !== null && this.#definitions.get(name) !== known) this.#owners.set(name, user);
    } finally {
      this.#pending.delete(pending);
      this.#count();
    }
  }

  #count(): void {
    const { lanes } = this.#tables;
    const unused = new Set(this.#owners.keys());
    const charges = [...this.#pending];
    const add = (name: string, count: number, sizeBytes: number): void => {
      unused.delete(name);
      charges.push({ user: this.#owners.get(name) ?? null, lanes: count, sizeBytes });
    };
    for (const row of lanes.rows()) add(row.shownName, 0, LANE_BYTES + bytesOf(row.rules));
    for (const [name, { rule, isOpen }] of this.#definitions) {
      const row = lanes.get(name);
      const isInRow = row !== undefined && (!isOpen || isSameRule(row.rules.at(-1)!, rule));
      add(name, 1, isInRow ? 0 : bytesOf([rule]) + (row === undefined ? LANE_BYTES : 0));
    }
    // In this order, a pool does not forget the last request of a user, which `doctor` needs.
    for (const charge of charges) this.#add(charge, 1);
    for (const charge of this.#charges) this.#add(charge, -1);
    this.#charges = charges;
    for (const name of unused) this.#owners.delete(name);
  }

  #add({ user, lanes, sizeBytes }: Charge, sign: 1 | -1): void {
    this.#lanes.add(user, sign * lanes);
    this.#bytes.add(user, sign * sizeBytes);
  }
}

function bytesOf(rules: readonly LaneRule[]): number {
  return rules.reduce((total, { where }) => total + RULE_BYTES + where.length, 0);
}

function isSameRule(a: LaneRule, b: LaneRule): boolean {
  return a.where === b.where && a.percent === b.percent;
}
