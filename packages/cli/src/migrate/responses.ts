/*
 * What a migration reads from the JSON responses of the old cluster. `decodeResponse` is the only
 * way to parse one. Names may be any text here: an unsupported name is an obstacle that `--except` resolves.
 */
import { checked, MqError, shape, type Shape } from '@raftmq/base';
import { parseJsonBody } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';

export interface TopicEntry {
  readonly topicName: string;
  readonly readQueueNums: number;
  readonly writeQueueNums: number;
  readonly perm: number;
  readonly order?: boolean;
  readonly topicFilterType?: string;
  readonly topicSysFlag?: number;
  readonly attributes?: Readonly<Record<string, string>>;
}

export interface GroupEntry {
  readonly groupName: string;
  readonly retryMaxTimes: number;
  readonly retryQueueNums?: number;
  readonly consumeMessageOrderly?: boolean;
  readonly attributes?: Readonly<Record<string, string>>;
}

/** A broker group as a NameServer lists it. */
export interface BrokerData {
  readonly brokerName: string;
  readonly cluster: string;
  /** By id; 0 is the master. */
  readonly brokerAddrs: Readonly<Record<number, string>>;
}

/** The queues of a topic at one broker group, as a route shows them. */
interface QueueData {
  readonly brokerName: string;
  readonly perm: number;
  readonly readQueueNums: number;
  readonly writeQueueNums: number;
}

export interface Route {
  readonly queueDatas: readonly QueueData[];
  readonly brokerDatas: readonly BrokerData[];
  /** If set, producers use these queues, whatever the permissions are. */
  readonly orderTopicConf?: string;
}

export interface Member {
  readonly clientId: string;
  readonly language: string;
  /** RocketMQ's number of the release. */
  readonly version: number;
}

/** A consumer group's offsets in a topic, by queue ID. */
export type QueueOffsets = Readonly<Record<string, number>>;

interface ProducerEntry {
  readonly clientId: string;
  /** `/ip:port`. */
  readonly remoteIP: string;
}

interface Connections {
  readonly connectionSet?: readonly Member[];
  readonly messageModel?: string;
  readonly subscriptionTable?: Readonly<Record<string, unknown>>;
}

const { flag, list, object, optional, table, text } = shape;
const javaInt = shape.integer(-(2 ** 31), 2 ** 31 - 1);
/** A command makes requests for each queue. */
const queues = shape.integer(0, 65_536);
const attributes = optional(table(text));
const brokerData = object<BrokerData>({
  brokerName: text,
  cluster: text,
  brokerAddrs: table(text),
});

/** A table whose entries repeat their key in a field. Both are used, so they must agree. */
function tableBy<T>(field: keyof T & string, entry: Shape<T>): Shape<Readonly<Record<string, T>>> {
  const isConsistent = shape.rule(`a table whose keys equal its fields ${field}`, (value) =>
    Object.entries(value as Record<string, T>).every(([key, one]) => one[field] === key),
  );
  return (value) => table(entry)(value) ?? isConsistent(value);
}

const RESPONSES = {
  GET_ALL_TOPIC_CONFIG: object<{ topicConfigTable: Readonly<Record<string, TopicEntry>> }>({
    topicConfigTable: tableBy(
      'topicName',
      object<TopicEntry>({
        topicName: text,
        readQueueNums: queues,
        writeQueueNums: queues,
        perm: javaInt,
        order: optional(flag),
        topicFilterType: optional(text),
        topicSysFlag: optional(javaInt),
        attributes,
      }),
    ),
  }),
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: object<{
    subscriptionGroupTable: Readonly<Record<string, GroupEntry>>;
  }>({
    subscriptionGroupTable: tableBy(
      'groupName',
      object<GroupEntry>({
        groupName: text,
        retryMaxTimes: javaInt,
        retryQueueNums: optional(javaInt),
        consumeMessageOrderly: optional(flag),
        attributes,
      }),
    ),
  }),
  GET_BROKER_RUNTIME_INFO: object<{ table: Readonly<Record<string, string | undefined>> }>({
    table: table(optional(text)),
  }),
  QUERY_TOPIC_CONSUME_BY_WHO: object<{ groupList: readonly string[] }>({ groupList: list(text) }),
  GET_CONSUMER_CONNECTION_LIST: object<Connections>({
    connectionSet: optional(
      list(
        object<Member>({
          clientId: text,
          language: optional(text) as Shape<string>,
          version: javaInt,
        }),
      ),
    ),
    messageModel: optional(text),
    subscriptionTable: optional(table(object<unknown>({}))),
  }),
  GET_ALL_CONSUMER_OFFSET: object<{ offsetTable: Readonly<Record<string, QueueOffsets>> }>({
    offsetTable: table(table(shape.integer(-1, Number.MAX_SAFE_INTEGER))),
  }),
  GET_ALL_PRODUCER_INFO: object<{ data?: Readonly<Record<string, readonly ProducerEntry[]>> }>({
    data: optional(table(list(object<ProducerEntry>({ clientId: text, remoteIP: text })))),
  }),
  GET_BROKER_CLUSTER_INFO: object<{ brokerAddrTable: Readonly<Record<string, BrokerData>> }>({
    brokerAddrTable: table(brokerData),
  }),
  GET_ROUTEINFO_BY_TOPIC: object<Route>({
    queueDatas: list(
      object<QueueData>({
        brokerName: text,
        perm: javaInt,
        readQueueNums: queues,
        writeQueueNums: queues,
      }),
    ),
    brokerDatas: list(brokerData),
    orderTopicConf: optional(text),
  }),
};

export type JsonRequest = keyof typeof RESPONSES;
export type JsonResponse<Name extends JsonRequest> = NonNullable<(typeof RESPONSES)[Name]['type']>;

/**
 * @param server names the sender in the error
 * @throws MqError UNSUPPORTED
 */
export function decodeResponse<Name extends JsonRequest>(
  server: string,
  request: Name,
  response: Frame,
): JsonResponse<Name> {
  const refusal = (problem: string): MqError => invalidResponse(server, request, problem);
  let json: unknown;
  try {
    json = parseJsonBody(response);
  } catch {
    throw refusal('it is not JSON');
  }
  return checked(json, RESPONSES[request] as Shape<JsonResponse<Name>>, refusal);
}

export function invalidResponse(server: string, request: string, problem: string): MqError {
  return new MqError(
    'UNSUPPORTED',
    `the response of ${server} to ${request} is invalid, and was not used: ${problem}; check that server and its data`,
  );
}
