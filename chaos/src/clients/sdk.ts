/** `raftmq` is `@raftmq/client`, `apache` the official SDK for Node.js. */
export const CLIENTS = ['raftmq', 'apache'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** The long polling time. Apache RocketMQ accepts no less. */
export const AWAIT_MS = 5_000;
/** The shortest invisible time that brokers accept. */
export const INVISIBLE_MS = 10_000;
export const BATCH_MESSAGES = 32;

export type Decision = 'commit' | 'rollback';

export interface Outgoing {
  readonly topic: string;
  readonly body: Buffer;
  readonly messageGroup?: string;
  readonly deliverAt?: Date;
}

export interface Incoming {
  readonly body: Buffer;
  /** Null for a retry queue, or when the library does not report the queue. */
  readonly queue: string | null;
  readonly offset: number;
  readonly attempt: number;
}

export interface Sender {
  /** @returns the offset in the receipt */
  send(message: Outgoing): Promise<number>;
  /** Sends the half message of a transaction. */
  prepare(message: Outgoing): Promise<Record<Decision, () => Promise<void>>>;
}

export interface Receiver {
  receive(): Promise<readonly (Incoming & { ack(): Promise<unknown> })[]>;
  close(): Promise<void>;
}

/** The adapter for a client library. Each library keeps its default timeouts and retries. */
export interface Sdk {
  sender(topics: readonly string[], check: (body: Buffer) => Decision | 'unknown'): Promise<Sender>;
  receiver(topic: string, group: string): Promise<Receiver>;
  /** Starts a PushConsumer that runs until the process exits. */
  listen(topic: string, group: string, take: (message: Incoming) => void): Promise<void>;
  /** Whether this error means that the message was definitely not stored. */
  isRefusal(error: unknown): boolean;
}
