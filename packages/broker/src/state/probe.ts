/** Counters of the state machine. Metrics copy these plain fields on demand. */
export interface StateProbe {
  /** Messages applied since the start, replayed ones included. */
  messagesApplied: number;
  messageBytesApplied: number;
  commandsApplied: number;
  /** Messages dropped because their topic was deleted before they were applied. */
  messagesDropped: number;
  checkpoints: number;
  /** Checkpoints triggered by the number of changed rows; included in `checkpoints`. */
  checkpointsEarly: number;
  checkpointRows: number;
  checkpointMsMax: number;
}

export function createStateProbe(): StateProbe {
  return {
    messagesApplied: 0,
    messageBytesApplied: 0,
    commandsApplied: 0,
    messagesDropped: 0,
    checkpoints: 0,
    checkpointsEarly: 0,
    checkpointRows: 0,
    checkpointMsMax: 0,
  };
}
