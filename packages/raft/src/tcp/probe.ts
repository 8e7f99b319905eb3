/** The counters of one peer, read when metrics are scraped. */
export interface PeerProbe {
  sentMessages: number;
  sentBytes: number;
  receivedMessages: number;
  receivedBytes: number;
  /** Messages dropped because there was no connection. */
  droppedNotConnected: number;
  /** Messages dropped because the peer does not read fast enough. */
  droppedOverCap: number;
  /** Connections established to the peer, including the first. */
  connects: number;
  /** Connections from or to this peer that failed the handshake or violated the protocol. */
  refused: number;
}

export function newPeerProbe(): PeerProbe {
  return {
    sentMessages: 0,
    sentBytes: 0,
    receivedMessages: 0,
    receivedBytes: 0,
    droppedNotConnected: 0,
    droppedOverCap: 0,
    connects: 0,
    refused: 0,
  };
}
