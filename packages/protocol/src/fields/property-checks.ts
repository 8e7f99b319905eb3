/* The checks of message properties that gRPC and remoting share. The fast paths need none of them. */

import { MqError, type ErrorCode } from '@raftmq/base';
import { protocolLimits } from '../model/limits.js';
import { parseTtlMs, TTL_PROPERTY } from '../model/message-ttl.js';
import { MESSAGE_PROPERTIES } from './message-fields.js';
import { checkRefusal, refusalsOf, unsupportedValue } from './rules.js';

const REFUSED = refusalsOf(MESSAGE_PROPERTIES);

/** The time before the first transaction check, in seconds. */
export const CHECK_IMMUNITY_PROPERTY = 'CHECK_IMMUNITY_TIME_IN_SECONDS';

/** The only names for which {@link checkProperty} can fail. */
export const CHECKED_PROPERTIES: readonly string[] = [
  TTL_PROPERTY,
  ...REFUSED.map(({ name }) => name),
];

/** @throws MqError with `code` for a refused property, or a malformed time to live */
export function checkProperty(name: string, value: string, code: ErrorCode): void {
  for (const refusal of REFUSED) if (refusal.name === name) checkRefusal(refusal, value, code);
  if (name === TTL_PROPERTY && parseTtlMs(value) === null)
    throw new MqError(
      code,
      `the property ${TTL_PROPERTY} is ${JSON.stringify(value)}; write a number and its unit, such as 500ms, 2s, 5m, 1h or 7d`,
    );
}

/**
 * Reads the value of {@link CHECK_IMMUNITY_PROPERTY}.
 * @returns milliseconds within the limit; 0 selects the broker's default
 * @throws MqError ILLEGAL_DELIVERY_TIME
 */
export function parseCheckImmunityMs(text = '0'): number {
  const seconds = Number(text);
  if (!Number.isSafeInteger(seconds))
    throw unsupportedValue(
      CHECK_IMMUNITY_PROPERTY,
      text,
      'it must be an integer',
      'ILLEGAL_DELIVERY_TIME',
    );
  return Math.min(1_000 * Math.max(0, seconds), protocolLimits.transactionRecoveryMsMax);
}
