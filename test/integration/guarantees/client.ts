/*
 * What a check can do over either protocol. Unlike an SDK, a client never repeats a failed request,
 * so it hides no error, and the check decides which broker group gets a send.
 */
import { type TestMessage } from '../../harness/messaging.js';

/** What must reach a consumer unchanged. */
export interface Content {
  readonly messageId: string;
  readonly body: string;
  readonly tag: string;
  readonly keys: readonly string[];
  /** A user property. */
  readonly note: string;
}

export interface Message extends Content, Omit<TestMessage, 'tag'> {
  readonly bornTimestampMs: number;
  readonly isTransactional: boolean;
  /** Asks for the first transaction check after one second. */
  readonly isChecked?: boolean;
}

/** One request. Only a remoting client chooses the queue. */
export interface Send {
  readonly brokerGroup: string;
  readonly queueId: number;
  readonly isBatch: boolean;
  readonly messages: readonly Message[];
}

export interface Receipt {
  readonly message: Message;
  /** Every ID by which the message can be found. */
  readonly ids: readonly string[];
  commit(): Promise<unknown>;
  rollback(): Promise<unknown>;
  recall(): Promise<unknown>;
}

export interface Delivery extends Content {
  /** From 1. */
  readonly attempt: number;
  ack(): Promise<unknown>;
  /** Asks for an immediate retry. */
  fail(): Promise<unknown>;
}

/** A member of a consumer group. It keeps running through the event. */
export interface Member {
  /** Reads once from every broker group, without waiting. */
  poll(): Promise<Delivery[]>;
  /** Sends its subscriptions, as an SDK does every 30 seconds. */
  subscribe(): Promise<void>;
  close(): void;
}

export interface Topic {
  readonly name: string;
  /** On each broker group. */
  queues: number;
  /** The lite topics that consumers subscribe to; none for other types of topics. */
  readonly liteTopics: readonly string[];
}

/** A client of one topic. Each method fails unless the broker reports success. */
export interface Client {
  send(send: Send): Promise<Receipt[]>;
  member(group: string, tags: string): Member;
  /** Registers as a producer. The result lists the numbers of the checks on these connections. */
  watchChecks(): Promise<(message: Message) => number[]>;
}
