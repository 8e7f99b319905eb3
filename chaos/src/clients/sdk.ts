import { type ClientOptions } from '@raftmq/client';
import { REMOTING_WORKLOADS, STORAGE_WORKLOADS, type Workload } from '../history/events.js';

/** How a client reaches a cluster. */
export type Login = Pick<ClientOptions, 'credentials' | 'tls'>;

/** `raftmq` is `@raftmq/client`, and `apache` the official SDK for Node.js. */
export const GRPC_CLIENTS = ['raftmq', 'apache'] as const;
/** `remoting` is RocketMQ's Java remoting client. */
export const CLIENTS = [...GRPC_CLIENTS, 'remoting'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** Whether a client takes part in a workload. */
export function runs(client: ClientName, workload: Workload): boolean {
  if ((STORAGE_WORKLOADS as readonly Workload[]).includes(workload)) return client === 'raftmq';
  return (client === 'remoting') === (REMOTING_WORKLOADS as readonly Workload[]).includes(workload);
}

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
  /** Whether a remoting listener failed the message. */
  readonly failed?: boolean;
}

export interface Sender {
  /** @returns the offset in the receipt */
  send(message: Outgoing): Promise<number>;
  /** Sends the half message of a transaction; gRPC only. */
  prepare?(message: Outgoing): Promise<Record<Decision, () => Promise<void>>>;
}

export interface Receiver {
  receive(): Promise<readonly (Incoming & { ack(): Promise<unknown> })[]>;
  close(): Promise<void>;
}

/** The adapter for a client library. The gRPC libraries keep their default timeouts and retries. */
export interface Sdk {
  sender(topics: readonly string[], check: (body: Buffer) => Decision | 'unknown'): Promise<Sender>;
  /** Starts a SimpleConsumer; gRPC only. */
  receiver?(topic: string, group: string): Promise<Receiver>;
  /**
   * Starts a push consumer.
   * @returns a function that stops the consumer
   */
  listen(
    topic: string,
    group: string,
    take: (message: Incoming) => void,
    isOrderly: boolean,
  ): Promise<() => Promise<unknown>>;
  /** Whether this error means that the message was definitely not stored. */
  isRefusal(error: unknown): boolean;
}
