import { type Logger } from '@raftmq/base';
import { type ClientCore } from '../client-core.js';
import { type Subscription } from '../settings.js';
import { type MessageCache } from './message-cache.js';
import { type MessageView } from './message-view.js';

/** The source of a push consumer's messages. */
export interface Feed {
  start(): Promise<void>;
  /** Stops fetching. No message is delivered after the promise resolves. */
  stop(): Promise<void>;
  /** Called last, after all processed messages are settled. */
  close(): Promise<void>;
}

/** The dependencies of a feed. */
export interface FeedOptions {
  readonly core: ClientCore;
  readonly group: string;
  readonly subscriptions: readonly Subscription[];
  readonly cache: MessageCache;
  readonly cacheMessagesMax: number;
  readonly logger: Logger;
  readonly deliver: Deliver;
}

/**
 * Receives the messages of one queue in order. `finished`, if set, is called for each processed
 * message.
 */
type Deliver = (
  queueKey: string,
  messages: readonly MessageView[],
  finished: ((message: MessageView) => void) | null,
) => void;
