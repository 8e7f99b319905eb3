import {
  clientType,
  filterType,
  liteAction,
  messageType,
  propertyName,
  statusCode,
  transactionResolution,
} from '@raftmq/protocol';
import { type AnyResponse, type OpenCall } from '../../harness/grpc-caller.js';
import { type Client, type Delivery, type Message, type Topic } from './client.js';
import { WAIT_MS, type Scenario } from './scenario.js';

interface WireMessage {
  readonly body: Buffer;
  readonly userProperties: Record<string, string>;
  readonly systemProperties: Pick<Message, 'messageId' | 'tag' | 'keys' | 'liteTopic'> & {
    readonly receiptHandle: string;
    readonly deliveryAttempt: number;
  };
}

const SUCCESSES: readonly number[] = [statusCode.OK, statusCode.MESSAGE_NOT_FOUND];

/** A Timestamp or a Duration. */
const timeOf = (ms: number) => ({ seconds: Math.floor(ms / 1_000), nanos: (ms % 1_000) * 1e6 });

function typeOf(message: Message): number {
  if (message.isTransactional) return messageType.TRANSACTION;
  if (message.deliveryTimestampMs !== undefined) return messageType.DELAY;
  if (message.messageGroup !== undefined) return messageType.FIFO;
  if (message.liteTopic !== undefined) return messageType.LITE;
  return message.priority === undefined ? messageType.NORMAL : messageType.PRIORITY;
}

function encode(message: Message): object {
  const { body, note, bornTimestampMs, deliveryTimestampMs, isChecked } = message;
  const systemProperties = {
    ...message,
    messageType: typeOf(message),
    bornTimestamp: timeOf(bornTimestampMs),
    ...(deliveryTimestampMs !== undefined && { deliveryTimestamp: timeOf(deliveryTimestampMs) }),
    ...(isChecked === true && { orphanedTransactionRecoveryDuration: timeOf(1_000) }),
  };
  return { body: Buffer.from(body), userProperties: { note }, systemProperties };
}

/** A producer and simple consumers. */
export function grpcClient(scenario: Scenario, { name, liteTopics }: Topic): Client {
  const { cluster } = scenario;
  const topic = { name };
  const connections = scenario.connections((node) => cluster.grpc(node, null, name));

  async function call(brokerGroup: string, method: string, request: object) {
    const open = (await connections.to(brokerGroup)).open(method, { topic, ...request });
    await open.closed;
    if (open.failure) throw open.failure;
    const { code, message } = open.responses[0]!.status!;
    if (!SUCCESSES.includes(code)) throw new Error(`${method} failed with ${code}: ${message}`);
    return open.responses;
  }

  function deliveryOf(brokerGroup: string, group: object, message: WireMessage): Delivery {
    const { body, userProperties, systemProperties: fields } = message;
    const invisibleDuration = timeOf(0);
    return {
      ...fields,
      body: body.toString(),
      note: userProperties['note']!,
      attempt: fields.deliveryAttempt,
      ack: () => call(brokerGroup, 'AckMessage', { group, entries: [fields] }),
      fail: () =>
        call(brokerGroup, 'ChangeInvisibleDuration', { ...fields, group, invisibleDuration }),
    };
  }

  return {
    async send({ brokerGroup, messages }) {
      const request = { messages: messages.map((message) => ({ topic, ...encode(message) })) };
      const [response] = await call(brokerGroup, 'SendMessage', request);
      return (response!['entries'] as AnyResponse[]).map((entry, i) => {
        const end = (resolution: number) => () =>
          call(brokerGroup, 'EndTransaction', { ...entry, resolution });
        return {
          message: messages[i]!,
          ids: [entry['messageId'] as string],
          commit: end(transactionResolution.COMMIT),
          rollback: end(transactionResolution.ROLLBACK),
          recall: () => call(brokerGroup, 'RecallMessage', entry),
        };
      });
    },
    member(groupName, expression) {
      const group = { name: groupName };
      return {
        async subscribe() {
          if (liteTopics.length === 0) return;
          const request = { group, action: liteAction.COMPLETE_ADD, liteTopicSet: liteTopics };
          for (const at of cluster.groups) await call(at, 'SyncLiteSubscription', request);
        },
        async poll() {
          const deliveries = [];
          for (const at of cluster.groups) {
            const responses = await call(at, 'ReceiveMessage', {
              group,
              messageQueue: { topic, broker: { name: at } },
              filterExpression: { type: filterType.TAG, expression },
              batchSize: 32,
              invisibleDuration: timeOf(WAIT_MS),
              longPollingTimeout: timeOf(0),
            });
            for (const { message } of responses)
              if (message) deliveries.push(deliveryOf(at, group, message as WireMessage));
          }
          return deliveries;
        },
        close: connections.close,
      };
    },
    async watchChecks() {
      const settings = { clientType: clientType.PRODUCER, publishing: { topics: [topic] } };
      const streams: OpenCall[] = [];
      for (const at of cluster.groups)
        streams.push((await connections.to(at)).open('Telemetry', { settings }));
      return ({ messageId }) =>
        streams
          .flatMap(({ responses }) => responses)
          .flatMap((response) => response['recoverOrphanedTransactionCommand'] ?? [])
          .map((command) => (command as { message: WireMessage }).message)
          .filter(({ systemProperties }) => systemProperties.messageId === messageId)
          .map(({ userProperties }) =>
            Number(userProperties[propertyName.TRANSACTION_CHECK_TIMES]),
          );
    },
  };
}
