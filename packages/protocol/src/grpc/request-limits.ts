/* Checks the `clientLimits` of gRPC requests before they are decoded. */

import { MqError } from '@raftmq/base';
import { clientLimits } from '../model/limits.js';
import { WireReader } from './wire.js';

/** The nested messages that lead to a list, by field number. */
interface Shape {
  readonly [field: number]: Shape;
}

const ENDPOINTS: Shape = {};
const RETRY_POLICY: Shape = { 3: {} };
const MESSAGE: Shape = { 3: {} };
const SETTINGS: Shape = { 2: ENDPOINTS, 3: RETRY_POLICY, 5: {}, 6: {}, 8: { 2: ENDPOINTS } };
const TELEMETRY_COMMAND: Shape = { 2: SETTINGS, 5: { 1: MESSAGE }, 7: { 2: MESSAGE } };
const LENGTH_DELIMITED = 2;

/** For requests without messages. @throws MqError PAYLOAD_TOO_LARGE */
export function checkRequestSize({ length }: Buffer): void {
  const maxBytes = clientLimits.requestSizeBytesMax;
  if (length <= maxBytes) return;
  throw new MqError(
    'PAYLOAD_TOO_LARGE',
    `the request has ${length} bytes, but the limit is ${maxBytes}; send fewer entries in one call`,
  );
}

/** @throws MqError PAYLOAD_TOO_LARGE if a list is too long; BAD_REQUEST on malformed bytes */
export function checkTelemetryLists(command: Buffer): void {
  const max = clientLimits.settingsEntriesMax;
  const reader = new WireReader(command);
  // Apart from its one long list, a valid command has few fields.
  let fieldsLeft = 2 * max;
  const visit = (shape: Shape): void => {
    const counts = new Map<number, number>();
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      const count = (counts.get(tag) ?? 0) + 1;
      counts.set(tag, count);
      if (count > max || --fieldsLeft < 0)
        throw new MqError(
          'PAYLOAD_TOO_LARGE',
          `a command on the Telemetry stream has more than ${max} topics, subscriptions or other entries; divide the topics among several clients`,
        );
      const inner = tag % 8 === LENGTH_DELIMITED ? shape[tag >>> 3] : undefined;
      if (inner === undefined) reader.skip(tag);
      else {
        const outer = reader.enter();
        visit(inner);
        reader.leave(outer);
      }
    }
  };
  visit(TELEMETRY_COMMAND);
}
