import { MqError } from '@raftmq/base';
import { DEFAULT_DELAY_LEVELS, delayOfLevel, parseDelayLevels } from '@raftmq/protocol';

/** The delivery time of a delayed message. Set at most one field. A past time means now. */
export interface DeliveryTimeInput {
  /** The earliest delivery time, in Unix milliseconds. */
  readonly deliveryTimestampMs?: number;
  /** The earliest delivery time. */
  readonly deliverAt?: Date;
  /** The delay in milliseconds from now, by this machine's clock. */
  readonly delayMs?: number;
  /** A RocketMQ 4.x delay level: by default from 1 (1 s) to 18 (2 h). 0 means no delay. */
  readonly delayLevel?: number;
}

/** Delays by level, in milliseconds. */
export type DelayLevels = readonly number[];

/** @throws MqError CONFIG_INVALID for a malformed list */
export function delayLevels(text = DEFAULT_DELAY_LEVELS): DelayLevels {
  return parseDelayLevels(text);
}

/**
 * The delivery time of a message in Unix milliseconds, or null if it is not delayed.
 * @throws MqError ILLEGAL_DELIVERY_TIME if the time is invalid or several fields are set
 */
export function deliveryTimeMs(
  input: DeliveryTimeInput,
  levels: DelayLevels,
  nowMs: number,
): number | null {
  const { deliveryTimestampMs, deliverAt, delayMs, delayLevel } = input;
  const given = [deliveryTimestampMs, deliverAt, delayMs, delayLevel];
  if (given.filter((value) => value !== undefined).length > 1) {
    throw new MqError(
      'ILLEGAL_DELIVERY_TIME',
      'set only one of deliveryTimestampMs, deliverAt, delayMs and delayLevel',
    );
  }
  let timeMs = deliveryTimestampMs ?? deliverAt?.getTime();
  if (delayMs !== undefined) timeMs = nowMs + delayMs;
  if (delayLevel !== undefined) {
    const levelMs = delayOfLevel(levels, delayLevel);
    if (levelMs === 0) return null;
    timeMs = nowMs + levelMs;
  }
  if (timeMs === undefined) return null;
  if (Number.isFinite(timeMs)) return Math.ceil(timeMs);
  throw new MqError('ILLEGAL_DELIVERY_TIME', `${timeMs} is not a valid delivery time`);
}
