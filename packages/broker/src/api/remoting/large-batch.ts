import { type Steps } from '@raftmq/base';
import {
  decodeSendHeader,
  decodeSendParts,
  scanBatch,
  type SendHeader,
  type SendPart,
} from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { isLargeSend, UNCOUNTED_BYTES_MAX } from '../common/large-sends.js';

/** @throws MqError if the header or the framing of the batch is invalid */
export function isLargeBatch(request: Frame): boolean {
  const { body } = request;
  if (body.length <= UNCOUNTED_BYTES_MAX) return false;
  const header = decodeSendHeader(request);
  if (!header.isBatch) return false;
  const { count, bodiesSizeBytes } = scanBatch(header, body);
  return isLargeSend(count, body.length, body.length - bodiesSizeBytes);
}

/**
 * Decodes and converts a few messages of a batch in each step.
 * @param convert also gets the index of the first of them, and the number of messages in the batch
 */
export function* batchSteps<T>(
  header: SendHeader,
  body: Buffer,
  maxBytes: number,
  convert: (parts: SendPart[], first: number, count: number) => T[],
): Steps<T[]> {
  const { count, chunkEnds } = scanBatch(header, body, maxBytes);
  const results: T[] = [];
  let at = 0;
  for (const end of chunkEnds) {
    yield;
    results.push(
      ...convert(decodeSendParts(header, body.subarray(at, end)), results.length, count),
    );
    at = end;
  }
  return results;
}
