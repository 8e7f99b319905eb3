import { type Socket } from 'node:net';

/** The first byte of a TLS connection: the record type of a handshake. */
export const TLS_HANDSHAKE = 0x16;

/** The TLS policy of one listening port. `NodeTls` in `@raftmq/rpc` implements it. */
export interface PortTls {
  /**
   * Performs the handshake of a paused connection whose first bytes were put back unread. If the
   * handshake fails or TLS is disabled, the connection is closed and `secured` is not called.
   */
  secure(socket: Socket, secured: (socket: Socket) => void): void;
  /**
   * Decides whether to serve a plaintext or secured connection. Refusals are counted and logged.
   *
   * @returns null to serve the connection; otherwise the explanation for the client
   */
  refusalOf(socket: Socket): string | null;
  /** Whether the other end has presented the certificate of the witness of this broker group. */
  hasWitnessCertificate(socket: Socket): boolean;
}
