/* What all parties of the mixed load know about a turn. */

export const QUEUES = 16;

/** The load starts at once. It is measured from `fromMs`, and ends at `untilMs` (wall-clock times). */
export interface Turn {
  /** The gRPC addresses of all replicas. */
  readonly endpoints: string;
  /** The remoting address of the leader. */
  readonly leader: string;
  /** A new topic with {@link QUEUES} queues, so that no consumer starts with a backlog. */
  readonly topic: string;
  readonly fromMs: number;
  readonly untilMs: number;
}

/** What a party achieved in the measured part of a turn. */
export interface Tally {
  readonly messages: number;
  /** The utilization of its event loop. Near 1, the client limits the rate, and not the broker. */
  readonly utilization: number;
}

export const isOver = ({ untilMs }: Turn): boolean => Date.now() >= untilMs;

/** @param run reports its messages to `count`, and resolves after the turn */
export async function tally(
  turn: Turn,
  run: (count: (messages: number) => void) => Promise<unknown>,
): Promise<Tally> {
  const before = performance.eventLoopUtilization();
  let messages = 0;
  await run((more) => {
    if (Date.now() >= turn.fromMs && !isOver(turn)) messages += more;
  });
  return { messages, utilization: performance.eventLoopUtilization(before).utilization };
}
