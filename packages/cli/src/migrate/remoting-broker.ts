import { isMqError, MqError } from '@raftmq/base';
import {
  responseCode,
  decodeStoredMessage,
  fieldsResponse,
  requestCode,
  storedSizeBytes,
  TOOLS_GROUP,
  Values,
  type StoredMessage,
} from '@raftmq/protocol';
import { type Frame, type RemotingClient } from '@raftmq/rpc';

/** Longer than a broker works on a request: one that was given up is not carried out later. */
const TIMEOUT_MS = 35_000;
const NAMESERVER_TIMEOUT_MS = 5_000;
/** The `sysFlag` of a pull that brings its own filter, commits nothing and does not wait. */
const PULL_ONLY = 4;

type Fields = Parameters<typeof fieldsResponse>[0];

export interface Queue {
  readonly topic: string;
  readonly queueId: number;
}

/** What only some requests have. */
interface Request {
  readonly body?: Buffer;
  /** Codes that are no failure, beside success. */
  readonly accepted?: readonly number[];
}

/** The master of a broker group, of RocketMQ or RaftMQ. All calls throw MqError, whose text names the group. */
export class RemotingBroker {
  readonly name: string;
  readonly cluster: string;
  readonly #client: RemotingClient;
  readonly #address: string;

  private constructor(client: RemotingClient, { brokerName, cluster, brokerAddrs }: BrokerData) {
    if (brokerAddrs[0] === undefined)
      throw new MqError('HA_NOT_AVAILABLE', `${brokerName} has no master`);
    this.name = brokerName;
    this.cluster = cluster;
    this.#client = client;
    this.#address = brokerAddrs[0];
  }

  /** All that the first NameServer that answers knows, in the order of their names. */
  static async find(
    client: RemotingClient,
    [first, ...others]: readonly string[],
  ): Promise<RemotingBroker[]> {
    try {
      const response = await client.invoke(
        first ?? '',
        { code: requestCode.GET_BROKER_CLUSTER_INFO },
        NAMESERVER_TIMEOUT_MS,
      );
      if (response.code !== responseCode.SUCCESS)
        throw new MqError('CONFIG_INVALID', `${first} is no NameServer: ${response.remark}`);
      return Object.values(
        bodyOf<{ brokerAddrTable: Record<string, BrokerData> }>(response).brokerAddrTable,
      )
        .map((data) => new RemotingBroker(client, data))
        .sort((a, b) => (a.name < b.name ? -1 : 1));
    } catch (error) {
      if (!isMqError(error) || others.length === 0) throw error;
      return RemotingBroker.find(client, others);
    }
  }

  async call(
    name: keyof typeof requestCode,
    fields: Fields,
    { body = Buffer.alloc(0), accepted = [] }: Request = {},
  ): Promise<Frame> {
    const response = await this.#client.invoke(
      this.#address,
      { ...fieldsResponse(fields), code: requestCode[name], body },
      TIMEOUT_MS,
    );
    if (response.code === responseCode.SUCCESS || accepted.includes(response.code)) return response;
    throw new MqError(
      'PRECONDITION_FAILED',
      `${this.name} at ${this.#address} refuses ${name}: ${response.remark} (code ${response.code})`,
    );
  }

  async json<T>(name: keyof typeof requestCode, fields: Fields = {}): Promise<T> {
    return bodyOf<T>(await this.call(name, fields));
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

  /** Reads without moving any group. What retention has taken is passed over. */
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
    const { body, fields } = await this.call(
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
    const messages: StoredMessage[] = [];
    for (let at = 0; at < body.length;) {
      const record = body.subarray(at, (at += storedSizeBytes(body, at)));
      messages.push(decodeStoredMessage(record));
    }
    return { messages, nextOffset: new Values(fields).integer('nextBeginOffset') };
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

/** RocketMQ writes keys that are numbers without quotes. */
function bodyOf<T>({ body }: Frame): T {
  const quoted = body
    .toString()
    .replace(/"(?:[^"\\]|\\.)*"|-?\d+(?=:)/g, (word) =>
      word.startsWith('"') ? word : `"${word}"`,
    );
  return JSON.parse(quoted) as T;
}
