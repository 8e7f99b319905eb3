/*
 * Verifies the signatures of RocketMQ clients. Both protocols use HMAC-SHA1 with the password as
 * the key: gRPC clients sign a date header, and remoting clients sign the whole request.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import { type Frame } from '@raftmq/rpc';

const DIGEST_BYTES = 20;
/** Clients up to this version (4.9.3) leave one field of a query by id out of the signature. */
const UNSIGNED_QUERY_FLAG_VERSION = 399;

/** The parts of the `authorization` header of a gRPC call. */
export interface Authorization {
  /** '' = no credentials, which the Go and Python SDKs send as an empty name. */
  readonly userName: string;
  readonly signature: string;
}

/** Reads `MQv2-HMAC-SHA1 Credential=NAME[/REGION/...], SignedHeaders=..., Signature=HEX`. */
export function parseAuthorization(header: string): Authorization {
  let [userName, signature] = ['', ''];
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
  const unsigned = version <= UNSIGNED_QUERY_FLAG_VERSION ? '_UNIQUE_KEY_QUERY' : null;
  for (const name of Object.keys(fields).sort())
    if (name !== 'Signature' && name !== unsigned) text += fields[name];
  const expected = createHmac('sha1', password).update(text).update(body).digest();
  const given = Buffer.from(fields['Signature'] ?? '', 'base64');
  return given.length === DIGEST_BYTES && timingSafeEqual(given, expected);
}
