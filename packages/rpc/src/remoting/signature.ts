/*
 * The request signature of the remoting protocol, as RocketMQ's ACL 1.0 and 2.0 define it.
 */

import { createHmac } from 'node:crypto';
import { type FrameContent } from './frame.js';

/** The name and password of a user, under the names that RocketMQ's clients use. */
export interface Credentials {
  /** The user name, which is sent with every request. */
  readonly accessKey: string;
  /** The password. It signs requests and is never sent. */
  readonly secretKey: string;
}

/**
 * Computes the HMAC-SHA1 of the field values, ordered by field name, followed by the body. The
 * field `Signature` is excluded.
 *
 * @returns the signature in base64
 */
function remotingSignature(secretKey: string, { fields = {}, body = [] }: FrameContent): string {
  const hmac = createHmac('sha1', secretKey);
  const names = Object.keys(fields).filter((name) => name !== 'Signature');
  hmac.update(
    names
      .sort()
      .map((name) => fields[name])
      .join(''),
  );
  for (const part of [body].flat()) hmac.update(part);
  return hmac.digest('base64');
}

/** Returns a copy of a request with the fields `AccessKey` and `Signature`. */
export function signedRequest(request: FrameContent, credentials: Credentials): FrameContent {
  const fields = { ...request.fields, AccessKey: credentials.accessKey };
  const Signature = remotingSignature(credentials.secretKey, { ...request, fields });
  return { ...request, fields: { ...fields, Signature } };
}
