/* What `npm run bench -- access-control` counts as the cost of access control. */
import { hash } from 'node:crypto';
import { type FrameContent } from '@raftmq/rpc';
import { medianRatio } from './turns.js';

const BLOCK_BYTES = 64;
const DIGEST_BYTES = 20;

/** The CPU time of one round, in microseconds per message. */
export interface Round {
  readonly openUs: number;
  readonly securedUs: number;
  /** The bare HMAC that the protocol prescribes for each message; 0 if it prescribes none. */
  readonly hmacUs: number;
}

/** The median cost of access control without the HMAC, in percent of the open cluster's CPU time. */
export function overheadPercent(rounds: readonly Round[]): number {
  const withoutHmacUs = rounds.map(({ securedUs, hmacUs }) => securedUs - hmacUs);
  const openUs = rounds.map((round) => round.openUs);
  return 100 * (medianRatio(withoutHmacUs, openUs) - 1);
}

/**
 * Prepares the two hashes of RFC 2104 for a signed remoting request. Only they are subtracted:
 * `createHmac` costs several times more, and the broker's own function would hide its regressions.
 *
 * @param key at most 64 bytes
 * @returns a function that computes the request's signature
 */
export function bareHmac(key: string, { fields = {}, body = [] }: FrameContent): () => string {
  const names = Object.keys(fields).filter((name) => name !== 'Signature');
  const text = names.sort().map((name) => fields[name]);
  const block = Buffer.concat([Buffer.from(key)], BLOCK_BYTES);
  const padded = (pad: number): Uint8Array => block.map((byte) => byte ^ pad);
  const inner = Buffer.concat([padded(0x36), Buffer.from(text.join('')), ...[body].flat()]);
  const outer = Buffer.concat([padded(0x5c)], BLOCK_BYTES + DIGEST_BYTES);
  return () => {
    outer.write(hash('sha1', inner, 'binary'), BLOCK_BYTES, 'binary');
    return hash('sha1', outer, 'base64');
  };
}
