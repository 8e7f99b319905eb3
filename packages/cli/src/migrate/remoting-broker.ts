import { errorText, MqError } from '@raftmq/base';
import {
  checkedRecords,
  hasUnknownOutcome,
  responseCode,
  TOOLS_GROUP,
  TypedRemotingClient,
  Values,
  type RequestFields,
} from '@raftmq/protocol';
import { type Frame, type RemotingClient } from '@raftmq/rpc';
import {
  decodeResponse,
  invalidResponse,
  type BrokerData,
  type JsonRequest,
  type JsonResponse,
} from './responses.js';

/** Longer than a broker works on a request: one that was given up is not carried out later. */
const TIMEOUT_MS = 35_000;
const NAMESERVER_TIMEOUT_MS = 5_000;
/** The `sysFlag` of a pull that brings its own filter, commits nothing and does not wait. */
const PULL_ONLY = 4;

const TRANSIENT_CODES: readonly number[] = [
  responseCode.SYSTEM_BUSY,
  responseCode.SERVICE_NOT_AVAILABLE,
];

export type Transport = Pick<RemotingClient, 'invoke'>;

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

  /** @throws MqError HA_NOT_AVAILABLE if the broker group has no master */
  constructor(
    client: Transport,
    { brokerName, cluster, brokerAddrs }: BrokerData,
    timeoutMs = TIMEOUT_MS,
  ) {
    if (brokerAddrs[0] === undefined)
      throw new MqError('HA_NOT_AVAILABLE', `${brokerName} has no master`);
    super({ transport: client, address: brokerAddrs[0], timeoutMs, name: brokerName });
    this.name = brokerName;
    this.cluster = cluster;
  }

  /**
   * Returns the brokers known to any NameServer that responds, sorted by name. NameServers do not
   * share their state, so one of them may lack a broker.
   */
  static async find(
    client: RemotingClient,
    addresses: readonly string[],
  ): Promise<RemotingBroker[]> {
    const outcomes = await Promise.allSettled(addresses.map((one) => brokersAt(client, one)));
    const lists = outcomes.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    if (lists.length === 0) throw (outcomes.at(-1) as PromiseRejectedResult).reason;
    return mergeBrokers(lists).map((data) => new RemotingBroker(client, data));
  }

  /** A broker that is busy, or whose leader is missing or late, counts as one that does not respond. */
  override async invoke(...request: Parameters<TypedRemotingClient['invoke']>): Promise<Frame> {
    const response = await super.invoke(...request);
    if (!TRANSIENT_CODES.includes(response.code) && !hasUnknownOutcome(response)) return response;
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `${this.name} rejected ${request[0]}: ${response.remark}`,
    );
  }

  /** Sends a request that must succeed, and validates its response. */
  async query<Name extends JsonRequest>(
    name: Name,
    fields?: RequestFields,
  ): Promise<JsonResponse<Name>> {
    return decodeResponse(this.name, name, await this.call(name, fields));
  }

  /** The broker's settings, by RocketMQ's names. */
  async config(): Promise<ReadonlyMap<string, string>> {
    return propertiesIn(await this.call('GET_BROKER_CONFIG'));
  }

  /** The offsets of the first message of a queue, and behind its last message. */
  async range(queue: Queue): Promise<{ minOffset: number; maxOffset: number }> {
    const minOffset = await this.offset('GET_MIN_OFFSET', queue);
    return { minOffset, maxOffset: await this.offset('GET_MAX_OFFSET', queue) };
  }

  /** The first offset of a queue, or the one behind its last message. */
  async offset(name: 'GET_MIN_OFFSET' | 'GET_MAX_OFFSET', queue: Queue): Promise<number> {
    return Math.max(0, this.#offsetIn(name, await this.call(name, { ...queue })));
  }

  /** null = the group has none there. */
  async committedOffset(consumerGroup: string, queue: Queue): Promise<number | null> {
    const response = await this.call(
      'QUERY_CONSUMER_OFFSET',
      { consumerGroup, ...queue, setZeroIfNotFound: false },
      { accepted: [responseCode.QUERY_NOT_FOUND] },
    );
    return response.code === responseCode.SUCCESS
      ? this.#offsetIn('QUERY_CONSUMER_OFFSET', response)
      : null;
  }

  /** Groups that have offsets in a topic, or members that read it. */
  async readersOf(topic: string): Promise<string[]> {
    return [...(await this.query('QUERY_TOPIC_CONSUME_BY_WHO', { topic })).groupList];
  }

  /** Reads without changing any consumer offset. Skips messages that retention has deleted. */
  async read(
    queue: Queue,
    queueOffset: number,
    maxMsgNums: number,
  ): Promise<{ records: Buffer[]; nextOffset: number }> {
    const all = { subscription: '*', subVersion: 0, expressionType: 'TAG' };
    const pullFields = {
      consumerGroup: TOOLS_GROUP,
      sysFlag: PULL_ONLY,
      commitOffset: 0,
      suspendTimeoutMillis: 0,
    };
    const response = await this.call(
      'PULL_MESSAGE',
      { ...queue, ...all, ...pullFields, queueOffset, maxMsgNums },
      {
        accepted: [
          responseCode.PULL_NOT_FOUND,
          responseCode.PULL_RETRY_IMMEDIATELY,
          responseCode.PULL_OFFSET_MOVED,
        ],
      },
    );
    const request = `PULL_MESSAGE for queue ${queue.queueId} of topic ${queue.topic} from offset ${queueOffset}`;
    return this.#decoded(request, () => ({
      records: checkedRecords(response.body),
      nextOffset: new Values(response.fields).integer('nextBeginOffset'),
    }));
  }

  #offsetIn(request: string, { fields }: Frame): number {
    return this.#decoded(request, () => new Values(fields).integer('offset'));
  }

  #decoded<T>(request: string, decode: () => T): T {
    try {
      return decode();
    } catch (error) {
      throw invalidResponse(this.name, request, errorText(error));
    }
  }
}

/** Joins the lists of several NameServers, sorted by name. An entry with a master is preferred. */
export function mergeBrokers(lists: readonly (readonly BrokerData[])[]): BrokerData[] {
  const byName = new Map<string, BrokerData>();
  for (const data of lists.flat())
    if (byName.get(data.brokerName)?.brokerAddrs[0] === undefined)
      byName.set(data.brokerName, data);
  return [...byName.keys()].sort().map((name) => byName.get(name)!);
}

/** Parses a body of `name=value` lines. */
export function propertiesIn({ body }: Frame): Map<string, string> {
  const lines = String(body).matchAll(/^([^=\r\n]+)=(.*)$/gm);
  return new Map(Array.from(lines, ([, name, value]) => [name!, value!]));
}

export function nameserverAt(transport: Transport, address: string): TypedRemotingClient {
  const name = 'the NameServer';
  return new TypedRemotingClient({ transport, address, name, timeoutMs: NAMESERVER_TIMEOUT_MS });
}

/** @throws MqError CONFIG_INVALID if the server is not a NameServer */
export async function brokersAt(client: Transport, address: string): Promise<BrokerData[]> {
  const response = await nameserverAt(client, address).invoke('GET_BROKER_CLUSTER_INFO');
  if (response.code !== responseCode.SUCCESS)
    throw new MqError('CONFIG_INVALID', `${address} is not a NameServer: ${response.remark}`);
  return Object.values(
    decodeResponse(address, 'GET_BROKER_CLUSTER_INFO', response).brokerAddrTable,
  );
}
