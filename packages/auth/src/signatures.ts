/*
 * Verifies the signatures of RocketMQ clients. Both protocols use HMAC-SHA1 with the password as
 * the key: gRPC clients sign a date header, and remoting clients sign the whole request.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { remotingSdk } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { hmacSha1 } from './hmac.js';

/** A SHA-1 digest in base64. */
const SIGNATURE_LENGTH = 28;
const givenUnits = new Uint16Array(new ArrayBuffer(2 * SIGNATURE_LENGTH));
const expectedUnits = new Uint16Array(new ArrayBuffer(2 * SIGNATURE_LENGTH));

/** The parts of the `authorization` header of a gRPC call. */
export interface Authorization {
  /** '' = no credentials, which the Go and Python SDKs send as an empty name. */
  readonly userName: string;
  readonly signature: string;
}

/** Reads `MQv2-HMAC-SHA1 Credential=NAME[/REGION/...], SignedHeaders=..., Signature=HEX`. */
export function parseAuthorization(header: string): Authorization {
  let userName = '';
  let signature = '';
  for (const part of header.slice(header.indexOf(' ') + 1).split(',')) {
    const text = part.trim();
    if (text.startsWith('Credential=')) userName = text.slice('Credential='.length).split('/')[0]!;
    else if (text.startsWith('Signature=')) signature = text.slice('Signature='.length);
  }
  return { userName, signature };
}

/** The date is not compared with a clock: several SDKs send their local time as if it were UTC. */
export function isGrpcSignature(password: string, date: string, signature: string): boolean {
  const expected = createHmac('sha1', password).update(date, 'latin1').digest();
  return (
    /^[\da-f]{40}$/i.test(signature) && timingSafeEqual(Buffer.from(signature, 'hex'), expected)
  );
}

/** Checks the `Signature` field. Call it before anything adds to the fields. */
export function isRemotingSignature(
  password: string,
  { fields, body, version }: Pick<Frame, 'fields' | 'body' | 'version'>,
): boolean {
  let text = '';
  const unsigned = remotingSdk.leavesQueryFlagUnsigned(version) ? '_UNIQUE_KEY_QUERY' : null;
  for (const name of sortedNames(fields))
    if (name !== 'Signature' && name !== unsigned) text += fields[name];
  const given = fields['Signature'] ?? '';
  if (given.length !== SIGNATURE_LENGTH) return false;
  const expected = hmacSha1(password, text, body);
  for (let i = 0; i < SIGNATURE_LENGTH; i++) {
    givenUnits[i] = given.charCodeAt(i);
    expectedUnits[i] = expected.charCodeAt(i);
  }
  return timingSafeEqual(givenUnits, expectedUnits);
}

let lastNames: readonly string[] = [];
let lastSorted: readonly string[] = [];

/** Consecutive requests mostly have the same fields in the same order, so they are sorted once. */
function sortedNames(fields: Frame['fields']): readonly string[] {
  const names = Object.keys(fields);
  if (names.length !== lastNames.length || names.some((name, i) => name !== lastNames[i])) {
    lastNames = names;
    lastSorted = names.toSorted();
  }
  return lastSorted;
}
