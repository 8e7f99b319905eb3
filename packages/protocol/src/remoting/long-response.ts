/* Responses whose length the stored data decides. They are written piece by piece, in slices. */

import { MqError, type Slicer } from '@raftmq/base';
import { type FrameContent } from '@raftmq/rpc';
import { responseCode } from './codes.js';

/** A text in pieces that are each cheap to produce. An empty piece only allows a pause. */
export type TextPieces = Generator<string, void>;

/** The limit of a frame. */
const BODY_BYTES_MAX = 16 * 1024 * 1024;
const CHUNK_LENGTH = 64 * 1024;
/** A body of one chunk and this many pieces is written without a pause. */
const SHORT_PIECES_MAX = 64;

/**
 * Writes `open`, the texts of the items with commas between them, and `close`.
 * @param textOf returns null to leave an item out
 */
export function* joinedText<T>(
  open: string,
  items: Iterable<T>,
  textOf: (item: T) => string | TextPieces | null,
  close: string,
): TextPieces {
  yield open;
  let comma = '';
  for (const item of items) {
    const text = textOf(item);
    if (text === null) {
      yield '';
      continue;
    }
    if (typeof text === 'string') yield comma + text;
    else {
      yield comma;
      yield* text;
    }
    comma = ',';
  }
  yield close;
}

/** The text `"name":value` of a JSON object. */
export function jsonMember(name: string, value: unknown): string {
  return `${JSON.stringify(name)}:${JSON.stringify(value)}`;
}

/**
 * A successful response with this body. Responses that share a slicer are written sequentially, so
 * only one long body is in memory before it is sent.
 *
 * @param afterPause throws if the response is no longer wanted or valid
 * @throws MqError PRECONDITION_FAILED if the body does not fit into a frame
 */
export async function longResponse(
  slicer: Slicer,
  pieces: TextPieces,
  afterPause: () => void,
): Promise<FrameContent> {
  const body: Buffer[] = [];
  let text = '';
  let count = 0;
  let sizeBytes = 0;
  for (const piece of pieces) {
    text += piece;
    if (text.length >= CHUNK_LENGTH) {
      const chunk = Buffer.from(text);
      body.push(chunk);
      text = '';
      if ((sizeBytes += chunk.length) > BODY_BYTES_MAX)
        throw new MqError(
          'PRECONDITION_FAILED',
          `the response exceeds the ${BODY_BYTES_MAX} bytes of a frame; ask for less, or use the "raftmq" command`,
        );
    }
    if (++count <= SHORT_PIECES_MAX && sizeBytes === 0) continue;
    while (slicer.isDue) {
      await slicer.pause();
      afterPause();
    }
  }
  return { code: responseCode.SUCCESS, body: [...body, Buffer.from(text)] };
}
