import { assert } from '@raftmq/base';
import {
  BinaryWriter,
  type LaneRule,
  openRow,
  readLaneRule,
  ROWS,
  rowVersion,
  writeLaneRule,
} from '@raftmq/broker-store/schema';
import { type RowTracker } from './metadata-table.js';
import { type Row } from './table-rows.js';

/** The messages of one topic to which the rules of a lane apply. All others belong to its group. */
export interface LaneScope {
  /** The key of the filter that the group had when the lane got the topic. */
  readonly filter: string;
  /** The log position after which the messages count. */
  readonly fromPosition: number;
}

/** The rule of a lane that is no longer open. */
export const NO_MESSAGES: LaneRule = { where: '', percent: 0 };

const LANE_STATES = ['open', 'closing', 'closed'] as const;
export type LaneState = (typeof LANE_STATES)[number];

/** No consumer group has this character in its name. */
const REMNANT_MARK = '@';
/** Precedes each scope in a row. No topic has this name. */
const SCOPE_MARK = '';
const NO_LANES: readonly LaneRow[] = [];

/** A lane at this broker group. Its name is that of its consumer group, unless it is a remnant. */
export class LaneRow implements Row {
  readonly key: string;
  changed = false;
  readonly name: string;
  /** The consumer group whose messages it shares. */
  readonly group: string;
  state: LaneState = 'open';
  /** The index of the entry that began to close it, or of a later `keepClosedLanes`; 0 while it is open. */
  closedAtIndex = 0;
  /** Each applies to the messages from its log position on. The first one opened the lane. */
  readonly rules: (LaneRule & { readonly fromPosition: number })[] = [];
  /**
   * The topics in which the group may pass messages of the lane. Once the lane is no longer open,
   * each has the end offsets that its queues had then.
   */
  readonly topics = new Map<string, readonly number[]>();
  /** For each of {@link topics}. A scope never changes. */
  readonly scopes = new Map<string, LaneScope>();

  constructor(name: string, group: string) {
    this.key = ROWS.key('lane', name);
    this.name = name;
    this.group = group;
  }

  /** The log position of the command that opened the lane. */
  get openedAtPosition(): number {
    const first = this.rules[0];
    assert(first !== undefined, 'a lane has the rule that opened it');
    return first.fromPosition;
  }

  /** Whether only the rules are left, because the lane was deleted or opened again. */
  get isRemnant(): boolean {
    return this.name.includes(REMNANT_MARK);
  }

  /** The name by which operators know it. */
  get shownName(): string {
    return this.name.split(REMNANT_MARK)[0]!;
  }

  /** A copy whose name is free for another lane or consumer group. */
  toRemnant(): LaneRow {
    assert(this.state === 'closed', 'only a closed lane leaves a remnant');
    return LaneRow.decode(`${this.name}${REMNANT_MARK}${this.closedAtIndex}`, this.encode());
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.text(this.group);
    writer.byte(LANE_STATES.indexOf(this.state));
    writer.varint(this.closedAtIndex);
    writer.varint(this.rules.length);
    for (const rule of this.rules) {
      writer.varint(rule.fromPosition);
      writeLaneRule(writer, rule);
    }
    for (const topic of [...this.topics.keys()].sort()) {
      const endOffsets = this.topics.get(topic)!;
      writer.text(topic);
      writer.varint(endOffsets.length);
      for (const offset of endOffsets) writer.varint(offset);
    }
    for (const topic of [...this.scopes.keys()].sort()) {
      const { filter, fromPosition } = this.scopes.get(topic)!;
      writer.text(SCOPE_MARK);
      writer.text(topic);
      writer.bytes(Buffer.from(filter));
      writer.varint(fromPosition);
    }
    return writer.finish();
  }

  static decode(name: string, bytes: Buffer): LaneRow {
    const reader = openRow(bytes, ROWS.key('lane', name));
    const row = new LaneRow(name, reader.text());
    row.state = LANE_STATES[reader.byte()] ?? reader.fail('has an unknown state');
    row.closedAtIndex = reader.varint();
    for (let left = reader.count(3); left > 0; left--)
      row.rules.push({ fromPosition: reader.varint(), ...readLaneRule(reader) });
    while (reader.remainingBytes > 0) {
      const topic = reader.text();
      if (topic === SCOPE_MARK)
        row.scopes.set(reader.text(), {
          filter: reader.bytes().toString(),
          fromPosition: reader.varint(),
        });
      else
        row.topics.set(
          topic,
          Array.from({ length: reader.count(1) }, () => reader.varint()),
        );
    }
    return row;
  }
}

/** The lanes of this broker group. A closed lane stays until its consumer group is deleted. */
export class LaneTable {
  readonly #tracker: RowTracker;
  readonly #byName = new Map<string, LaneRow>();
  readonly #byGroup = new Map<string, LaneRow[]>();

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
  }

  get(name: string): LaneRow | undefined {
    return this.#byName.get(name);
  }

  /** The lane that a consumer group has opened last. */
  of(group: string): LaneRow | undefined {
    return this.#byGroup.get(group)?.at(-1);
  }

  /** The lanes of a consumer group, including remnants, in the order in which they were opened. */
  allOf(group: string): readonly LaneRow[] {
    return this.#byGroup.get(group) ?? NO_LANES;
  }

  /** The lane that a consumer group is or has, unless it is closed. */
  unfinished(name: string): LaneRow | undefined {
    return [this.get(name), this.of(name)].find((lane) => lane && lane.state !== 'closed');
  }

  rows(): Iterable<LaneRow> {
    return this.#byName.values();
  }

  /** Adds a lane, or replaces the one with its name. */
  put(lane: LaneRow): void {
    this.#byName.set(lane.name, lane);
    this.#index();
    this.#tracker.changed(lane);
  }

  load(name: string, bytes: Buffer): void {
    this.#byName.set(name, LaneRow.decode(name, bytes));
    this.#index();
  }

  dropGroup(name: string): void {
    for (const topic of [...(this.of(name)?.topics.keys() ?? [])]) this.dropTopic(topic, name);
    const lane = this.get(name);
    if (lane !== undefined) this.drop(lane);
  }

  drop(lane: LaneRow): void {
    this.#byName.delete(lane.name);
    this.#index();
    this.#tracker.dropped(lane);
  }

  /** @param group only for the lanes of this consumer group */
  dropTopic(topic: string, group?: string): void {
    for (const lane of this.rows())
      if (lane.group === (group ?? lane.group) && lane.topics.delete(topic)) {
        lane.scopes.delete(topic);
        this.#tracker.changed(lane);
      }
  }

  #index(): void {
    this.#byGroup.clear();
    for (const lane of [...this.rows()].sort((a, b) => a.openedAtPosition - b.openedAtPosition))
      this.#byGroup.set(lane.group, [...this.allOf(lane.group), lane]);
  }
}
