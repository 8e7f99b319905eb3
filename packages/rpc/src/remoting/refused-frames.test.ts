import { expect, test } from '@jest/globals';
import { ByteBudget } from '../http2/message-memory.js';
import { FrameReader } from './frame-reader.js';
import { decodeFrame, encodeFrame, frameFlag, frameSizeBytes, type Frame } from './frame.js';
import { RefusedFrames } from './refused-frames.js';

const SEND = 310;

/** A JSON header in the order of the Go client. */
function reordered(frame: Buffer): Buffer {
  const end = frame.indexOf('}', frame.indexOf('"version"')) + 1;
  const header = JSON.parse(frame.toString('utf8', 8, end)) as object;
  const copy = Buffer.from(frame);
  copy.write(JSON.stringify(Object.fromEntries(Object.entries(header).reverse())), 8);
  return copy;
}

test.each(['java', 'go', 'compact'])(
  'only like requests are refused, in any pieces: %s',
  (kind) => {
    const compact = kind === 'compact';
    const request = (opaque: number, AccessKey = 'ann', code = SEND, flag = 0): Buffer => {
      const content = { code, fields: { AccessKey, b: 'ann' }, body: Buffer.alloc(700, opaque) };
      const frame = encodeFrame(content, { opaque, flag, compact });
      return kind === 'go' ? reordered(frame) : frame;
    };
    const alike = [0, 7, 2 ** 31 - 1];
    const others = [
      request(1, 'bob'),
      request(2, 'ann', 31),
      request(3, 'ann', SEND, frameFlag.ONE_WAY),
      request(-4),
    ];
    const stream = Buffer.concat([request(0), ...others, request(7), request(2 ** 31 - 1)]);
    for (const pieceBytes of [stream.length, 1_000, 333, 1]) {
      const served: number[] = [];
      const responses: Frame[] = [];
      let counted = 0;
      const refused = new RefusedFrames({
        like: decodeFrame(request(9))!,
        credentials: { AccessKey: 'ann' },
        response: { code: 2, remark: 'busy' },
        decide: () => 'refuse',
        refused: (count) => (counted += count),
      });
      const reader = new FrameReader(new ByteBudget(10_000), ({ opaque }) => served.push(opaque));
      for (let at = 0; at < stream.length; at += pieceBytes)
        expect(reader.read(stream.subarray(at, at + pieceBytes), refused)).toBeNull();
      for (let rest = refused.takeResponses() ?? Buffer.alloc(0); rest.length > 0;) {
        const sizeBytes = frameSizeBytes(rest, 0) as number;
        responses.push(decodeFrame(rest.subarray(0, sizeBytes))!);
        rest = rest.subarray(sizeBytes);
      }
      for (const response of responses)
        expect(response).toMatchObject({
          code: 2,
          remark: 'busy',
          flag: frameFlag.RESPONSE,
          compact,
        });
      const opaques = responses.map(({ opaque }) => opaque);
      expect(served.filter((opaque) => !alike.includes(opaque))).toEqual([1, 2, 3, -4]);
      expect([...opaques, ...served].filter((opaque) => alike.includes(opaque)).sort()).toEqual(
        [...alike].sort(),
      );
      expect(counted).toBe(opaques.length);
      if (pieceBytes === stream.length) expect(opaques).toEqual(alike);
    }
  },
);
