import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { readLaneRule, writeLaneRule, type LaneRule } from '../../state/tables/lane-table.js';

/** A lane as an operator wants it at every broker group: the value of its metadata record. */
export interface LaneDefinition {
  readonly group: string;
  readonly rule: LaneRule;
  readonly isOpen: boolean;
}

export const LANE_KIND = 'lane';

export function laneKey(name: string): string {
  return `${LANE_KIND}/${name}`;
}

export function encodeLane({ group, rule, isOpen }: LaneDefinition): Buffer {
  const writer = new BinaryWriter();
  writer.text(group);
  writeLaneRule(writer, rule);
  writer.flag(isOpen);
  return writer.finish();
}

/**
 * Ignores trailing fields added by a newer RaftMQ.
 * @throws MqError LOG_CORRUPTED
 */
export function decodeLane(value: Buffer): LaneDefinition {
  const reader = new BinaryReader(value, 0, value.length, 'lane of the cluster');
  return { group: reader.text(), rule: readLaneRule(reader), isOpen: reader.flag() };
}
