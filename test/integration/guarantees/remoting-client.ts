import {
  encodeSendPart,
  messagesIn,
  propertyName,
  requestCode,
  responseCode,
  retryTopic,
  type RequestName,
} from '@raftmq/protocol';
import { propertiesOf, PULL_RESULTS, transactionFlag } from '../../harness/messaging.js';
import {
  pullFields,
  sendFields,
  type Fields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';
import { type Client, type Delivery, type Member, type Message, type Topic } from './client.js';
import { type Scenario } from './scenario.js';

/** A producer and push consumers. The producer group has the name of the topic. */
export function remotingClient(scenario: Scenario, topic: Topic): Client {
  const { cluster } = scenario;
  const { name } = topic;
  const connections = scenario.connections((node) => cluster.remoting(node));
  const allProperties = (message: Message): Record<string, string> => ({
    ...propertiesOf(message),
    UNIQ_KEY: message.messageId,
    KEYS: message.keys.join(' '),
    note: message.note,
    ...(message.isTransactional && { TRAN_MSG: 'true', PGROUP: name }),
    ...(message.isChecked === true && { CHECK_IMMUNITY_TIME_IN_SECONDS: '1' }),
  });
  const partOf = (message: Message): Buffer => {
    const properties = new Map(Object.entries(allProperties(message)));
    return encodeSendPart({ flag: 0, body: Buffer.from(message.body), properties });
  };

  return {
    async send({ brokerGroup, queueId, isBatch, messages }) {
      const call = async (request: RequestName, fields: Fields, body?: Buffer) =>
        (await connections.to(brokerGroup)).ok(request, fields, body);
      const first = messages[0]!;
      const header = {
        ...sendFields(name, isBatch ? {} : allProperties(first)),
        a: name,
        e: queueId,
        f: first.isTransactional ? transactionFlag.PREPARED : 0,
        g: first.bornTimestampMs,
        m: isBatch,
      };
      const { fields } = await (isBatch
        ? call('SEND_BATCH_MESSAGE', header, Buffer.concat(messages.map(partOf)))
        : call('SEND_MESSAGE_V2', header, Buffer.from(first.body)));
      const end = (commitOrRollback: number) => () =>
        call('END_TRANSACTION', {
          topic: name,
          producerGroup: name,
          tranStateTableOffset: fields['queueOffset']!,
          msgId: first.messageId,
          commitOrRollback,
        });
      return messages.map((message, i) => ({
        message,
        ids: [message.messageId, fields['msgId']!.split(',')[i]!],
        commit: end(transactionFlag.COMMIT),
        rollback: end(transactionFlag.ROLLBACK),
        recall: () =>
          call('RECALL_MESSAGE', { topic: name, recallHandle: fields['recallHandle']! }),
      }));
    },
    member: (group, tags) => pushConsumer(scenario, topic, group, tags),
    async watchChecks() {
      const clients: TestRemotingClient[] = [];
      for (const at of cluster.groups) clients.push(await connections.to(at));
      const heartbeat = { clientID: name, producerDataSet: [{ groupName: name }] };
      for (const client of clients) await client.ok('HEART_BEAT', {}, heartbeat);
      return ({ messageId }) =>
        clients
          .flatMap(({ asked }) => asked)
          .filter(({ code }) => code === requestCode.CHECK_TRANSACTION_STATE)
          .flatMap(messagesIn)
          .filter((half) => half.messageId === messageId)
          .map(({ properties }) => Number(properties.get(propertyName.TRANSACTION_CHECK_TIMES)));
    },
  };
}

let consumers = 0;

/** Like the Java client, it keeps its position in each queue until a broker says that it has moved. */
function pushConsumer(scenario: Scenario, topic: Topic, group: string, tags: string): Member {
  const { cluster } = scenario;
  const consumer = {
    groupName: group,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    subscriptionDataSet: [
      { topic: topic.name, subString: tags, subVersion: 1 },
      { topic: retryTopic(group), subString: '*', subVersion: 1 },
    ],
  };
  const heartbeat = { clientID: `consumer-${consumers++}`, consumerDataSet: [consumer] };
  const connections = scenario.connections(async (node) => {
    const client = cluster.remoting(node);
    await client.ok('HEART_BEAT', {}, heartbeat);
    return client;
  });
  const positions = new Map<string, { queueOffset: number; commitOffset: number }>();

  async function pull(at: string, from: string, queueId: number, moves = 0): Promise<Delivery[]> {
    const client = await connections.to(at);
    const queue = { consumerGroup: group, topic: from, queueId };
    const key = `${at}/${from}/${queueId}`;
    if (!positions.has(key)) {
      const { code, remark, fields } = await client.call('QUERY_CONSUMER_OFFSET', queue);
      if (code !== responseCode.SUCCESS && code !== responseCode.QUERY_NOT_FOUND)
        throw new Error(`the offset query of ${key} failed with ${code}: ${remark}`);
      const offset = Number(fields['offset'] ?? 0);
      positions.set(key, { queueOffset: offset, commitOffset: offset });
    }
    const position = positions.get(key)!;
    const sysFlag = position.commitOffset > 0 ? 1 : 0;
    const request = { ...pullFields(from), ...queue, ...position, sysFlag };
    const response = await client.call('PULL_MESSAGE', request);
    position.queueOffset = Number(response.fields['nextBeginOffset']);
    if (response.code === responseCode.PULL_OFFSET_MOVED && moves < 2) {
      await client.call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: position.queueOffset });
      positions.delete(key);
      return pull(at, from, queueId, moves + 1);
    }
    if (!PULL_RESULTS.includes(response.code))
      throw new Error(`a pull from ${key} failed with ${response.code}: ${response.remark}`);
    const call = async (name: RequestName, fields: Fields) =>
      (await connections.to(at)).ok(name, fields);
    return messagesIn(response).map((message) => {
      const ack = () => {
        const commitOffset = (position.commitOffset = message.queueOffset + 1);
        return call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset });
      };
      const failure = { group, offset: message.physicalOffset, originMsgId: message.messageId };
      return {
        ...message,
        tag: message.tag!,
        body: message.body.toString(),
        note: message.properties.get('note')!,
        attempt: message.reconsumeTimes + 1,
        ack,
        fail: () => call('CONSUMER_SEND_MSG_BACK', failure).then(ack),
      };
    });
  }

  return {
    async subscribe() {
      for (const at of cluster.groups) await connections.to(at);
    },
    async poll() {
      const deliveries = [];
      for (const at of cluster.groups) {
        // Added queues come first, so that only the broker keeps a moved message group in order.
        for (let queueId = topic.queues - 1; queueId >= 0; queueId--)
          deliveries.push(...(await pull(at, topic.name, queueId)));
        deliveries.push(...(await pull(at, retryTopic(group), 0)));
      }
      return deliveries;
    },
    close: connections.close,
  };
}
