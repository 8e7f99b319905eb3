import { writeInt32 } from '@raftmq/base';
import { type EarlyRefusal } from '../call.js';
import {
  decodeFrameStart,
  FRAME_PREFIX_BYTES,
  frameFlag,
  frameHead,
  type Frame,
  type FrameContent,
} from './frame.js';

/** What the requests of one method and one client have in common. */
export type RequestKind = Pick<Frame, 'code' | 'language' | 'version' | 'compact'>;

const DIGIT_0 = 0x30;
const DIGIT_9 = 0x39;
/** As wide as any `opaque` that is not negative. */
const WIDEST_OPAQUE = 2 ** 31 - 1;
const COMPACT_OPAQUE_AT = 13;

/**
 * Collects the requests of an {@link EarlyRefusal} that are like a given one, and responds to them.
 * The header of the Java client is recognized by its bytes, because parsing its JSON takes several
 * times as long as all the rest.
 */
export class RefusedFrames {
  readonly refusal: EarlyRefusal<RequestKind, FrameContent>;
  readonly #opaques: number[] = [];
  readonly #credentials: readonly (readonly [name: string, value: string])[];
  /** The parts of a JSON header whose keys are sorted. */
  readonly #java: Record<'start' | 'beforeOpaque' | 'end', Buffer> & { credentials: Buffer[] };
  readonly #response: Buffer;
  /** Where the response has the last digit of `opaque`. Spaces pad it. */
  readonly #lastDigitAt: number;

  constructor(refusal: EarlyRefusal<RequestKind, FrameContent>) {
    const { code, language, version, compact } = refusal.like;
    this.refusal = refusal;
    this.#credentials = Object.entries(refusal.credentials);
    this.#java = {
      start: Buffer.from(`{"code":${code},`),
      beforeOpaque: Buffer.from(`"flag":0,"language":"${language}","opaque":`),
      end: Buffer.from(`,"serializeTypeCurrentRPC":"JSON","version":${version}}`),
      credentials: this.#credentials.map(([name, value]) =>
        Buffer.from(`"${name}":${JSON.stringify(value)}`),
      ),
    };
    const framing = { opaque: WIDEST_OPAQUE, flag: frameFlag.RESPONSE, compact };
    this.#response = frameHead(refusal.response, framing);
    const digits = String(WIDEST_OPAQUE);
    const digitsAt = this.#response.indexOf(digits, FRAME_PREFIX_BYTES);
    this.#lastDigitAt = digitsAt + digits.length - 1;
    if (!compact) this.#response.fill(' ', digitsAt, digitsAt + digits.length);
  }

  /**
   * @param bytes has the prefix and the header of a frame in `[at, bodyAt)`
   * @returns whether the frame is refused
   */
  add(bytes: Buffer, at: number, bodyAt: number): boolean {
    const opaque = this.#javaOpaque(bytes, at, bodyAt) ?? this.#decodedOpaque(bytes, at, bodyAt);
    if (opaque !== null) this.#opaques.push(opaque);
    return opaque !== null;
  }

  /** The responses to the frames since the last call; null if there were none. */
  takeResponses(): Buffer | null {
    const opaques = this.#opaques;
    if (opaques.length === 0) return null;
    const { length } = this.#response;
    const { compact } = this.refusal.like;
    const all = Buffer.allocUnsafe(length * opaques.length).fill(this.#response);
    for (let i = 0; i < opaques.length; i++) {
      if (compact) writeInt32(all, opaques[i]!, i * length + COMPACT_OPAQUE_AT);
      else writeDigits(all, opaques[i]!, i * length + this.#lastDigitAt);
    }
    this.refusal.refused(opaques.length);
    opaques.length = 0;
    return all;
  }

  #javaOpaque(bytes: Buffer, at: number, bodyAt: number): number | null {
    const { start, beforeOpaque, end, credentials } = this.#java;
    if (bytes[at + 4] !== 0 || this.refusal.like.compact) return null;
    if (!hasAt(bytes, at + FRAME_PREFIX_BYTES, start)) return null;
    const digitsEnd = bodyAt - end.length;
    let digitsAt = digitsEnd;
    let opaque = 0;
    for (
      let unit = 1;
      bytes[digitsAt - 1]! >= DIGIT_0 && bytes[digitsAt - 1]! <= DIGIT_9;
      unit *= 10
    )
      opaque += unit * (bytes[--digitsAt]! - DIGIT_0);
    const keyAt = digitsAt - beforeOpaque.length;
    if (keyAt < at || bytes[digitsEnd] !== end[0] || !hasAt(bytes, keyAt, beforeOpaque))
      return null;
    for (const one of credentials) if (!bytes.subarray(at, bodyAt).includes(one)) return null;
    return opaque <= WIDEST_OPAQUE ? opaque : null;
  }

  #decodedOpaque(bytes: Buffer, at: number, bodyAt: number): number | null {
    const { code, compact } = this.refusal.like;
    const frame = decodeFrameStart(bytes.subarray(at, bodyAt));
    if (frame?.code !== code || frame.compact !== compact || frame.flag !== 0) return null;
    const isSameCaller = this.#credentials.every(([name, value]) => frame.fields[name] === value);
    return isSameCaller && frame.opaque >= 0 ? frame.opaque : null;
  }
}

function hasAt(bytes: Buffer, at: number, part: Buffer): boolean {
  const { length } = part;
  for (let i = 0; i < length; i++) if (bytes[at + i] !== part[i]) return false;
  return true;
}

function writeDigits(target: Buffer, value: number, lastAt: number): void {
  do target[lastAt--] = DIGIT_0 + (value % 10);
  while ((value = Math.floor(value / 10)) > 0);
}
