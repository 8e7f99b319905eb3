import { isMqError, MqError } from '@raftmq/base';
import {
  messagesIn,
  parseJsonBody,
  responseCode,
  TOOLS_GROUP,
  TypedRemotingClient,
  Values,
  type StoredMessage,
} from '@raftmq/protocol';
import { type Frame, type RemotingClient } from '@raftmq/rpc';

/** Longer than a broker works on a request: one that was given up is not carried out later. */
const TIMEOUT_MS = 35_000;
const NAMESERVER_TIMEOUT_MS = 5_000;
/** The `sysFlag` of a pull that brings its own filter, commits nothing and does not wait. */
const PULL_ONLY = 4;

export interface Queue {
  readonly topic: string;
  readonly queueId: number;
}

/**
 * The master of a RocketMQ or RaftMQ broker group. Every method throws an MqError whose message
 * names the broker group.
 */
export class RemotingBroker extends TypedRemotingClient {
  readonly name: string;
  readonly cluster: string;

  private constructor(client: RemotingClient, { brokerName, cluster, brokerAddrs }: BrokerData) {
    if (brokerAddrs[0] === undefined)
      throw new MqError('HA_NOT_AVAILABLE', `${brokerName} has no master`);
    super({ transport: client, address: brokerAddrs[0], timeoutMs: TIMEOUT_MS, name: brokerName });
    this.name = brokerName;
    this.cluster = cluster;
  }

  /** Returns the brokers known to the first NameServer that responds, sorted by name. */
  static async find(
    client: RemotingClient,
    [first, ...others]: readonly string[],
  ): Promise<RemotingBroker[]> {
    try {
      const nameserver = new TypedRemotingClient({
        transport: client,
        address: first ?? '',
        timeoutMs: NAMESERVER_TIMEOUT_MS,
      });
      const response = await nameserver.invoke('GET_BROKER_CLUSTER_INFO');
      if (response.code !== responseCode.SUCCESS)
        throw new MqError('CONFIG_INVALID', `${first} is not a NameServer: ${response.remark}`);
      return Object.values(
        parseJsonBody<{ brokerAddrTable: Record<string, BrokerData> }>(response).brokerAddrTable,
      )
        .map((data) => new RemotingBroker(client, data))
        .sort((a, b) => (a.name < b.name ? -1 : 1));
    } catch (error) {
      if (!isMqError(error) || others.length === 0) throw error;
      return RemotingBroker.find(client, others);
    }
  }

  /** The first offset of a queue, or the one behind its last message. */
  async offset(name: 'GET_MIN_OFFSET' | 'GET_MAX_OFFSET', queue: Queue): Promise<number> {
    return Math.max(0, offsetIn(await this.call(name, { ...queue })));
  }

  /** null = the group has none there. */
  async committedOffset(consumerGroup: string, queue: Queue): Promise<number | null> {
    const response = await this.call(
      'QUERY_CONSUMER_OFFSET',
      { consumerGroup, ...queue, setZeroIfNotFound: false },
      { accepted: [responseCode.QUERY_NOT_FOUND] },
    );
    return response.code === responseCode.SUCCESS ? offsetIn(response) : null;
  }

  /** Groups that have offsets in a topic, or members that read it. */
  async readersOf(topic: string): Promise<string[]> {
    return (await this.json<{ groupList: string[] }>('QUERY_TOPIC_CONSUME_BY_WHO', { topic }))
      .groupList;
  }

  /** Reads without changing any consumer offset. Skips messages that retention has deleted. */
  async read(
    queue: Queue,
    queueOffset: number,
    maxMsgNums: number,
  ): Promise<{ messages: StoredMessage[]; nextOffset: number }> {
    const all = { subscription: '*', subVersion: 0, expressionType: 'TAG' };
    const how = {
      consumerGroup: TOOLS_GROUP,
      sysFlag: PULL_ONLY,
      commitOffset: 0,
      suspendTimeoutMillis: 0,
    };
    const response = await this.call(
      'PULL_MESSAGE',
      { ...queue, ...all, ...how, queueOffset, maxMsgNums },
      {
        accepted: [
          responseCode.PULL_NOT_FOUND,
          responseCode.PULL_RETRY_IMMEDIATELY,
          responseCode.PULL_OFFSET_MOVED,
        ],
      },
    );
    return {
      messages: messagesIn(response),
      nextOffset: new Values(response.fields).integer('nextBeginOffset'),
    };
  }
}

interface BrokerData {
  readonly brokerName: string;
  readonly cluster: string;
  /** By id; 0 is the master. */
  readonly brokerAddrs: Readonly<Record<number, string>>;
}

function offsetIn({ fields }: Frame): number {
  return new Values(fields).integer('offset');
}
