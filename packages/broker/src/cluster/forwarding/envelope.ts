/*
 * The envelope of a request: what the client's replica knows about it, and the leader does not. See
 * docs/internals/formats/envelope.md.
 *
 * Invariant: a client can set nothing in it. Its request starts with `EMPTY_ENVELOPE`, and an envelope
 * is decoded only from the call of a broker.
 */

import { type peerProto } from '@raftmq/rpc';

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
};
