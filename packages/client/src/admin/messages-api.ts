import { MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import {
  type AdminCalls,
  type AdminRequest,
  type BrokerGroupResponse,
  type FanOutOptions,
  type Gathered,
  requireComplete,
} from './admin-calls.js';
import {
  byStoreTime,
  DEFAULT_COUNT,
  DEFAULT_MAX_BODY_BYTES,
  foundMessage,
  QUERY_TIMEOUT_MS,
} from './found-message.js';
import {
  type ConsumeStatus,
  type FindByIdOptions,
  type FindByKeyOptions,
  type FoundMessage,
  type FoundMessages,
  type ListMessagesOptions,
  type MessageTrace,
  type ScanMessagesOptions,
  type ScanResult,
  type SearchMessagesOptions,
  type TraceEvent,
  type TraceEventKind,
  type TraceMessageOptions,
} from './message-model.js';
import { scan, search } from './message-scan.js';
import { MessageTail, type TailOptions } from './message-tail.js';

type QueryMethod = 'GetMessage' | 'QueryMessages' | 'ListMessages' | 'ListTopics' | 'TraceMessage';

type MessagePage = BrokerGroupResponse<'GetMessage' | 'QueryMessages' | 'ListMessages'>;

/** Calls per trace or query by key. Each call scans 64 MiB of log or returns 64 messages. */
const MAX_CALLS = 256;

/** Finds stored messages without consuming them. Available as `AdminClient.messages`. */
export class MessagesApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Finds the messages with an ID, oldest first. There are several if the message was sent twice,
   * delayed, or copied to a dead-letter queue. If there is none, `messages` is empty.
   * @param messageId the message ID, or RocketMQ's offset message ID
   * @throws MqError `HA_NOT_AVAILABLE` if there is none, but a broker group could not be searched
   */
  async findById(messageId: string, options: FindByIdOptions = {}): Promise<FoundMessages> {
    const { topic, maxBodyBytes = DEFAULT_MAX_BODY_BYTES } = options;
    const request = { messageId, topic, bodySizeMax: maxBodyBytes };
    const { responses, missing } = await this.#query('GetMessage', request, { isOptional: true });
    const messages = messagesOf(responses).sort(byStoreTime);
    if (messages.length === 0) requireComplete({ missing });
    return {
      messages,
      more: responses.some(({ response }) => response.nextPosition > 0),
      missingBytes: missingBytesOf(responses),
      missing,
    };
  }

  /**
   * Finds the messages of a topic that have a key, newest first.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async findByKey(options: FindByKeyOptions): Promise<FoundMessages> {
    const count = options.count ?? DEFAULT_COUNT;
    const { responses, missing } = await this.#query('ListTopics', { name: options.topic });
    const results = await Promise.all(
      responses.map(({ brokerGroup }) => this.#queryGroup(options, brokerGroup)),
    );
    const messages = results.flatMap((result) => result.messages).sort(byStoreTime);
    messages.reverse();
    return {
      messages: messages.slice(0, count),
      more: messages.length > count || results.some(({ more }) => more),
      missingBytes: results.reduce((sum, { missingBytes }) => sum + missingBytes, 0),
      missing,
    };
  }

  /**
   * Finds the messages that have `text` as their ID or as a key, newest first. Without `topic`, it
   * searches all topics that the caller may read. Keys of messages that wait for their delivery time
   * or their transaction are not indexed.
   */
  search(options: SearchMessagesOptions): Promise<FoundMessages> {
    return search(this.#calls, options);
  }

  /**
   * Reads one page of a topic through a filter. The brokers examine a limited number of messages
   * per page, so repeat the call with `cursor` while `remaining` is positive.
   * @throws MqError `TOPIC_NOT_FOUND`, `ILLEGAL_FILTER_EXPRESSION`; `UNSUPPORTED` if a broker is too
   *   old for `body`
   */
  scan(options: ScanMessagesOptions): Promise<ScanResult> {
    return scan(this.#calls, options);
  }

  /**
   * Lists the messages of a topic, oldest first.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  async list(options: ListMessagesOptions): Promise<FoundMessages> {
    const { start, brokerGroup } = options;
    const count = options.count ?? DEFAULT_COUNT;
    const request: AdminRequest<'ListMessages'> = {
      topic: options.topic,
      queueId: options.queueId ?? -1,
      start: start.kind.toUpperCase(),
      startValue: start.kind === 'newest' ? 0 : start.value,
      countMax: count,
      bodySizeMax: options.maxBodyBytes ?? DEFAULT_MAX_BODY_BYTES,
    };
    const { responses, missing } = await this.#query('ListMessages', request, { brokerGroup });
    const messages = messagesOf(responses).sort(byStoreTime);
    const newest = start.kind === 'newest';
    return {
      messages: newest ? messages.slice(-count) : messages.slice(0, count),
      more: messages.length > count || responses.some(({ response }) => response.nextPosition > 0),
      missingBytes: 0,
      missing,
    };
  }

  /**
   * Returns the delivery history of every stored message with this ID, oldest first.
   * @throws MqError `MESSAGE_NOT_FOUND`
   */
  async trace(
    messageId: string,
    { topic }: TraceMessageOptions = {},
  ): Promise<readonly MessageTrace[]> {
    const { messages, more, missingBytes, missing } = await this.findById(messageId, {
      topic,
      maxBodyBytes: 0,
    });
    if (messages.length === 0) throw messageNotFound({ messageId, topic, missingBytes });
    const traces: MessageTrace[] = [];
    for (const message of messages) traces.push({ ...(await this.#traceOne(message)), missing });
    return more ? traces.map((trace) => ({ ...trace, complete: false })) : traces;
  }

  /**
   * Yields the messages of a topic as they arrive, in order within each queue.
   * @throws MqError `TOPIC_NOT_FOUND`
   */
  tail(options: TailOptions): AsyncIterable<FoundMessage> {
    return new MessageTail(this.#calls, options).messages();
  }

  #query<M extends QueryMethod>(
    method: M,
    request: AdminRequest<M>,
    options?: FanOutOptions,
  ): Promise<Gathered<M>> {
    const defaults = { notFound: 'TOPIC_NOT_FOUND', timeoutMs: QUERY_TIMEOUT_MS } as const;
    return this.#calls.gather(method, request, { ...defaults, ...options });
  }

  async #queryGroup(
    options: FindByKeyOptions,
    brokerGroup: string,
  ): Promise<Omit<FoundMessages, 'missing'>> {
    const count = options.count ?? DEFAULT_COUNT;
    const messages: FoundMessage[] = [];
    let beforePosition = 0;
    let missingBytes = 0;
    for (let calls = 0; calls < MAX_CALLS; calls++) {
      const request: AdminRequest<'QueryMessages'> = {
        topic: options.topic,
        key: options.key,
        fromTimestamp: options.fromMs ?? 0,
        throughTimestamp: options.throughMs ?? 0,
        beforePosition,
        countMax: count - messages.length,
        bodySizeMax: options.maxBodyBytes ?? DEFAULT_MAX_BODY_BYTES,
      };
      const { responses } = await this.#query('QueryMessages', request, { brokerGroup });
      messages.push(...messagesOf(responses));
      missingBytes = Math.max(missingBytes, missingBytesOf(responses));
      beforePosition = responses[0]?.response.nextPosition ?? 0;
      if (beforePosition === 0) return { messages, more: false, missingBytes };
      if (messages.length >= count) break;
    }
    return { messages, more: true, missingBytes };
  }

  async #traceOne(message: FoundMessage): Promise<Omit<MessageTrace, 'missing'>> {
    const { position, brokerGroup } = message;
    const at = { brokerGroup, notFound: 'MESSAGE_NOT_FOUND', isOptional: true } as const;
    const events: TraceEvent[] = [];
    const attempts = new Map<string, { count: number; suspended: boolean }>();
    let groups: readonly adminProto.GroupConsumeStatus[] = [];
    let committedOffsets: readonly number[] = [];
    let missingBytes = 0;
    let fromPosition = 0;
    for (let calls = 0; calls < MAX_CALLS; calls++) {
      const [page] = (await this.#query('TraceMessage', { position, fromPosition }, at)).responses;
      // Retention deleted the message between two calls.
      if (page === undefined) break;
      for (const event of page.response.events) events.push(numbered(event, attempts));
      ({ groups, committedOffsets } = page.response);
      missingBytes = Math.max(missingBytes, page.response.missingBytes);
      fromPosition = page.response.nextPosition;
      if (fromPosition === 0) break;
    }
    return {
      message,
      events,
      groups: groups.map((one) => ({ group: one.group, status: statusAfter(one, events) })),
      committedOffsets,
      complete: fromPosition === 0,
      missingBytes,
    };
  }
}

/** The broker reports a dead-lettered message as consumed; only the events tell the two apart. */
function statusAfter(
  { group, status }: adminProto.GroupConsumeStatus,
  events: readonly TraceEvent[],
): ConsumeStatus {
  const own = events.filter((event) => event.group === group).map(({ what }) => what);
  const isDead = own.lastIndexOf('DEAD_LETTERED') > own.lastIndexOf('DELIVERED');
  return status === 'CONSUMED' && isDead ? 'DEAD_LETTERED' : (status as ConsumeStatus);
}

/** Numbers the attempts per consumer group. A delivery after a suspension is not a new attempt. */
function numbered(
  event: adminProto.TraceEvent,
  attempts: Map<string, { count: number; suspended: boolean }>,
): TraceEvent {
  const { suspended, ...rest } = event;
  let attempt = attempts.get(event.group);
  if (attempt === undefined) {
    attempt = { count: 0, suspended: false };
    attempts.set(event.group, attempt);
  }
  if (event.what === 'DELIVERED') {
    if (!attempt.suspended) attempt.count++;
    attempt.suspended = false;
  }
  if (event.what === 'INVISIBLE_CHANGED') attempt.suspended = suspended;
  return { ...rest, what: event.what as TraceEventKind, attempt: attempt.count };
}

function messagesOf(responses: readonly MessagePage[]): FoundMessage[] {
  return responses.flatMap(({ brokerGroup, response }) =>
    response.messages.map((message) => foundMessage(message, brokerGroup)),
  );
}

function missingBytesOf(responses: readonly MessagePage[]): number {
  return responses.reduce((sum, { response }) => sum + response.missingBytes, 0);
}

/**
 * Creates the `MESSAGE_NOT_FOUND` error for a search by ID that found nothing. If `missingBytes` is
 * positive, the error says that the search was incomplete.
 */
export function messageNotFound(search: {
  readonly messageId: string;
  readonly topic?: string | undefined;
  readonly missingBytes: number;
}): MqError {
  const { messageId, topic, missingBytes } = search;
  const where = topic ? `in topic ${topic}` : 'in any topic';
  const reason =
    missingBytes > 0
      ? `was not found ${where}, but ${missingBytes} bytes of the log could not be searched, because their index is being rebuilt or their archive file is unavailable: try again later`
      : `is not ${where}: it was never stored, or retention has deleted it`;
  return new MqError('MESSAGE_NOT_FOUND', `message ${messageId} ${reason}`);
}
