import { unzipSync } from 'node:zlib';
import { type adminProto } from '@raftmq/rpc';
import { type FoundMessage, type FoundState } from './message-model.js';

export const DEFAULT_COUNT = 64;
/** A query may scan a large part of the log. */
export const QUERY_TIMEOUT_MS = 10_000;
export const DEFAULT_MAX_BODY_BYTES = 4 * 1024 * 1024;

export function foundMessage(wire: adminProto.FoundMessage, brokerGroup: string): FoundMessage {
  const { userProperties, gzip, body: sent, ...message } = wire;
  const complete = sent.length === wire.bodySize;
  const body = gzip && complete ? unzipped(sent) : sent;
  return {
    ...message,
    state: message.state as FoundState,
    body,
    bodyComplete: complete,
    userProperties: Object.fromEntries(userProperties.map(({ name, value }) => [name, value])),
    brokerGroup,
  };
}

/** Returns a body that cannot be decompressed unchanged, so that an operator can inspect it. */
function unzipped(body: Buffer): Buffer {
  try {
    return unzipSync(body, { maxOutputLength: DEFAULT_MAX_BODY_BYTES * 4 });
  } catch {
    return body;
  }
}

export function byStoreTime(a: FoundMessage, b: FoundMessage): number {
  if (a.storeTimestamp !== b.storeTimestamp) return a.storeTimestamp - b.storeTimestamp;
  if (a.brokerGroup !== b.brokerGroup) return a.brokerGroup < b.brokerGroup ? -1 : 1;
  return a.position - b.position;
}
