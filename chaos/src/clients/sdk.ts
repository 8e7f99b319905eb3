/** `raftmq` is `@raftmq/client`, `apache` the official SDK for Node.js. */
export const CLIENTS = ['raftmq', 'apache'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** How long a receive waits for messages. Apache RocketMQ takes no less. */
export const AWAIT_MS = 5_000;
/** The shortest that brokers take. */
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
  /** Null = the library does not tell, or it is a queue for retries. */
  readonly queue: string | null;
  readonly offset: number;
  readonly attempt: number;
}

export interface Sender {
  /** @returns the offset in the receipt */
  send(message: Outgoing): Promise<number>;
  /** Sends the message of a transaction. */
  prepare(message: Outgoing): Promise<Record<Decision, () => Promise<void>>>;
}

export interface Receiver {
  receive(): Promise<readonly (Incoming & { ack(): Promise<unknown> })[]>;
  close(): Promise<void>;
}

/** What workloads need of a client library. Each is used with its own defaults for timeouts and attempts. */
export interface Sdk {
  sender(topics: readonly string[], check: (body: Buffer) => Decision | 'unknown'): Promise<Sender>;
  receiver(topic: string, group: string): Promise<Receiver>;
  /** Starts a PushConsumer, which stays. */
  listen(topic: string, group: string, take: (message: Incoming) => void): Promise<void>;
  /** Whether the library says by this error that the message was not stored. */
  isRefusal(error: unknown): boolean;
}
