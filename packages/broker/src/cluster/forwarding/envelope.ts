/*
 * The envelope of a request: what the client's replica knows about it, and the leader does not. See
 * docs/internals/formats/envelope.md.
 *
 * Invariant: a client can set nothing in it. Its request starts with `EMPTY_ENVELOPE`, and an envelope
 * is decoded only from the call of a broker.
 * test/integration/security/envelope.test.ts checks this.
 */

import { MqError } from '@raftmq/base';
import { loadMessage, type MessageCodec, type peerProto } from '@raftmq/rpc';

export type Envelope = peerProto.Envelope;

/** Shared by all requests to which a replica has added nothing. It is never encoded. */
export const EMPTY_ENVELOPE: Envelope = {
  encryptedPassword: Buffer.alloc(0),
  clientId: '',
  messageModel: '',
  consumeType: '',
  consumeFromWhere: '',
  filter: null,
  hasPolled: false,
  startsAtEnd: false,
  followerRead: null,
  popsSingly: false,
  usesTls: false,
  clientType: 0,
  failedReceive: null,
};

const MESSAGE = 'raftmq.peer.v1.Envelope';
let codec: MessageCodec<Envelope> | undefined;

/** The value of `FORWARDED_ENVELOPE_HEADER`. A gRPC request is forwarded without being encoded again. */
export function encodeEnvelope(envelope: Envelope): string {
  return (codec ??= loadMessage(MESSAGE)).encode(envelope).toString('base64url');
}

/** @throws MqError BAD_REQUEST */
export function decodeEnvelope(header: string | null): Envelope {
  if (header === null) return EMPTY_ENVELOPE;
  try {
    return (codec ??= loadMessage(MESSAGE)).decode(Buffer.from(header, 'base64url'));
  } catch {
    throw new MqError(
      'BAD_REQUEST',
      'the envelope of a forwarded call is malformed; only brokers may forward calls',
    );
  }
}
