/*
 * The servers of a simulated migration, as far as `raftmq migrate` can tell them from real ones. They
 * respond to remoting requests, and behave as the releases 4.9 and 5.5 were seen to.
 */
import { READ_WRITE, requestCode, responseCode } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';

export const CLUSTER = 'Retail';
export const QUEUES = 2;
const LEVELS_TOPIC = 'SCHEDULE_TOPIC_XXXX';
/** The topic of the delay levels declares a queue for all but the last. */
export const LEVELS_MS = [2_000, 5_000, 100_000];
const NAMES = new Map<number, string>([
  ...Object.entries(requestCode).map(([name, code]) => [code, name] as const),
  [43, 'GET_ALL_CONSUMER_OFFSET'],
  [103, 'REGISTER_BROKER'],
  [217, 'REGISTER_TOPIC_IN_NAMESRV'],
]);

export type Release = '4.9.7' | '5.5.1';
export type Route = ReadonlyMap<string, number>;

export interface Server {
  readonly address: string;
  isUp: boolean;
  /** When it last started or stopped. */
  changedAtMs: number;
  handle(name: string, fields: Readonly<Record<string, string>>, body: string): FrameContent;
}

export const requestName = ({ code }: FrameContent): string => NAMES.get(code)!;
const text = (body: string): FrameContent => ({ code: 0, body: Buffer.from(body) });
const json = (body: object): FrameContent => text(JSON.stringify(body));

export class Nameserver implements Server {
  readonly address: string;
  isUp = true;
  changedAtMs = -Infinity;
  /** Called after each change of a route. */
  onChange = (): void => undefined;
  readonly #release: Release;
  readonly #brokers = new Map<string, { address: string; version: string }>();
  readonly #routes = new Map<string, Map<string, number>>();

  constructor(address: string, release: Release) {
    this.address = address;
    this.#release = release;
  }

  route(topic: string): Route {
    return this.#routes.get(topic) ?? new Map();
  }

  /** It reads the topics only from a first registration, or if their version has changed. */
  register(name: string, address: string, version: string, topics: Route): void {
    const before = this.#brokers.get(name);
    if (!this.isUp || (this.#release === '5.5.1' && before === undefined && topics.size === 1))
      return;
    this.#brokers.set(name, { address, version });
    for (const [topic, permission] of topics) {
      const route = this.#routes.get(topic) ?? new Map<string, number>();
      if (before?.version !== version || (this.#release === '5.5.1' && !route.has(name)))
        this.#routes.set(topic, route.set(name, permission));
    }
    this.onChange();
  }

  /** @param name undefined = all */
  remove(name?: string): void {
    for (const one of name === undefined ? [...this.#brokers.keys()] : [name]) {
      this.#brokers.delete(one);
      for (const route of this.#routes.values()) route.delete(one);
    }
  }

  handle(name: string, fields: Readonly<Record<string, string>>, body: string): FrameContent {
    const dataOf = (brokerName: string): object => {
      return {
        brokerName,
        cluster: CLUSTER,
        brokerAddrs: { 0: this.#brokers.get(brokerName)!.address },
      };
    };
    const route = [...this.route(fields['topic'] ?? '')];
    switch (name) {
      case 'GET_NAMESRV_CONFIG':
        return text(
          `kvConfigPath=kv\n${this.#release === '5.5.1' ? 'supportActingMaster=false' : ''}`,
        );
      case 'GET_BROKER_CLUSTER_INFO':
        return json({
          brokerAddrTable: Object.fromEntries(
            [...this.#brokers.keys()].map((one) => [one, dataOf(one)]),
          ),
        });
      case 'GET_ROUTEINFO_BY_TOPIC': {
        if (route.length === 0) return { code: responseCode.TOPIC_NOT_EXIST };
        const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES };
        const queueDatas = route.map(([brokerName, perm]) => ({ brokerName, perm, ...queues }));
        return json({ queueDatas, brokerDatas: route.map(([one]) => dataOf(one)) });
      }
      case 'REGISTER_TOPIC_IN_NAMESRV': {
        const { queueDatas } = JSON.parse(body) as {
          queueDatas: { brokerName: string; perm: number }[];
        };
        if (queueDatas.some(({ brokerName }) => !this.#brokers.has(brokerName))) return { code: 0 };
        for (const { brokerName, perm } of queueDatas)
          this.#routes.get(fields['topic']!)!.set(brokerName, perm);
        this.onChange();
        return { code: 0 };
      }
      case 'REGISTER_BROKER': {
        const { dataVersion, topicConfigTable } = (
          JSON.parse(body) as {
            topicConfigSerializeWrapper: {
              dataVersion: object;
              topicConfigTable: Record<string, { perm: number }>;
            };
          }
        ).topicConfigSerializeWrapper;
        const topics = Object.entries(topicConfigTable).map(
          ([topic, { perm }]) => [topic, perm] as const,
        );
        this.register(
          fields['brokerName']!,
          fields['brokerAddr']!,
          JSON.stringify(dataVersion),
          new Map(topics),
        );
        return { code: 0 };
      }
      default:
        throw new Error(`a NameServer got ${name}`);
    }
  }
}

export interface Message {
  /** `ip:port`. */
  readonly bornHost: string;
  readonly atMs: number;
  /** Of a delayed message. */
  readonly realTopic?: string;
}

/** A connected client. */
export interface Client {
  readonly id: string;
  readonly address: string;
  readonly group: string;
  /** null for a producer. */
  readonly subscriptions: readonly string[] | null;
}

/** What the brokers of both clusters have in common: topics, groups, queues and delay levels. */
export abstract class Broker implements Server {
  readonly name: string;
  readonly address: string;
  isUp = true;
  changedAtMs = -Infinity;
  readonly topics = new Map<string, number>();
  readonly groups = new Set<string>();
  /** By `topic@group`, then by queue ID. */
  readonly offsets = new Map<string, number[]>();
  readonly clients = new Set<Client>();
  writtenAtMs = -Infinity;
  protected readonly nowMs: () => number;
  protected logEnd = 0;
  protected readonly delivered = LEVELS_MS.map(() => 0);
  readonly #queues = new Map<string, Message[][]>();

  constructor(name: string, address: string, wallMs: () => number) {
    this.name = name;
    this.address = address;
    this.nowMs = wallMs;
  }

  queue(topic: string, queueId: number): readonly Message[] {
    return this.#queues.get(topic)?.[queueId] ?? [];
  }

  lastWrittenAtMs(topic: string): number {
    const queues = this.#queues.get(topic) ?? [];
    return Math.max(...queues.flatMap((queue) => queue.at(-1)?.atMs ?? []));
  }

  get delayedCount(): number {
    return this.delivered.reduce(
      (total, offset, id) => total + this.queue(LEVELS_TOPIC, id).length - offset,
      0,
    );
  }

  /** Whether a group has consumed all queues of a topic, declared or not. */
  isConsumed(topic: string, group: string): boolean {
    const offsets = this.offsets.get(`${topic}@${group}`);
    return (this.#queues.get(topic) ?? []).every(
      (queue, id) => queue.length <= (offsets?.[id] ?? 0),
    );
  }

  /** A broker stores a message whatever the permissions are. */
  store(topic: string, queueId: number, message: Omit<Message, 'atMs'>): void {
    const queues = this.#queues.get(topic) ?? [];
    this.#queues.set(topic, queues);
    this.writtenAtMs = this.nowMs();
    (queues[queueId] ??= []).push({ ...message, atMs: this.writtenAtMs });
    this.logEnd += 100;
  }

  /** @param level from 0 */
  delay(topic: string, level: number, bornHost: string): void {
    this.store(LEVELS_TOPIC, level, { bornHost, realTopic: topic });
  }

  deliverDue(): void {
    for (const [level, delayMs] of LEVELS_MS.entries())
      for (;;) {
        const message = this.queue(LEVELS_TOPIC, level)[this.delivered[level]!];
        if (message === undefined || message.atMs + delayMs > this.nowMs()) break;
        this.store(message.realTopic!, 0, message);
        this.delivered[level]!++;
      }
  }

  protected abstract settings(): object;
  protected abstract figures(): object;
  protected abstract setTopic(topic: string, permission: number): void;

  handle(name: string, fields: Readonly<Record<string, string>>, body: string): FrameContent {
    const { topic = '', consumerGroup = '' } = fields;
    const queue = this.queue(topic, Number(fields['queueId']));
    const members = [...this.clients].filter(({ subscriptions }) => subscriptions !== null);
    const tableOf = <T>(entries: Iterable<T>, entry: (one: T) => [string, unknown]): object =>
      Object.fromEntries(Array.from(entries, entry));
    switch (name) {
      case 'GET_BROKER_CONFIG':
        return text(
          Object.entries(this.settings())
            .map((one) => one.join('='))
            .join('\n'),
        );
      case 'GET_BROKER_RUNTIME_INFO':
        return json({
          table: tableOf(Object.entries(this.figures()), ([key, value]) => [key, String(value)]),
        });
      case 'GET_ALL_TOPIC_CONFIG': {
        const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES };
        return json({
          topicConfigTable: tableOf(this.topics, ([topicName, perm]) => [
            topicName,
            { topicName, perm, ...queues },
          ]),
        });
      }
      case 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG':
        return json({
          subscriptionGroupTable: tableOf(this.groups, (groupName) => [
            groupName,
            { groupName, retryMaxTimes: 16 },
          ]),
        });
      case 'UPDATE_AND_CREATE_TOPIC':
        this.setTopic(topic, Number(fields['perm']));
        return { code: 0 };
      case 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP':
        this.groups.add((JSON.parse(body) as { groupName: string }).groupName);
        return { code: 0 };
      case 'GET_MIN_OFFSET':
      case 'GET_MAX_OFFSET':
        return {
          code: 0,
          fields: { offset: String(name === 'GET_MIN_OFFSET' ? 0 : queue.length) },
        };
      case 'QUERY_CONSUMER_OFFSET':
        return { code: responseCode.QUERY_NOT_FOUND };
      case 'GET_ALL_CONSUMER_OFFSET':
        return json({
          offsetTable: tableOf(this.offsets, ([key, offsets]) => [key, { ...offsets }]),
        });
      case 'QUERY_TOPIC_CONSUME_BY_WHO':
        return json({
          groupList: [...this.groups].filter((group) => this.offsets.has(`${topic}@${group}`)),
        });
      case 'GET_TOPIC_STATS_INFO': {
        const rows = Array.from({ length: QUEUES }, (_, queueId) => {
          const own = this.queue(topic, queueId);
          const stats = {
            minOffset: 0,
            maxOffset: own.length,
            lastUpdateTimestamp: own.at(-1)?.atMs ?? 0,
          };
          return `${JSON.stringify({ brokerName: this.name, queueId, topic })}:${JSON.stringify(stats)}`;
        });
        return text(`{"offsetTable":{${rows.join()}}}`);
      }
      case 'GET_CONSUMER_CONNECTION_LIST': {
        const own = members.filter(({ group }) => group === consumerGroup);
        if (own.length === 0) return { code: responseCode.CONSUMER_NOT_ONLINE };
        const connectionSet = own.map(({ id }) => ({
          clientId: id,
          language: 'JAVA',
          version: 407,
        }));
        return json({
          connectionSet,
          subscriptionTable: tableOf(own[0]!.subscriptions!, (one) => [one, {}]),
        });
      }
      case 'GET_CONSUMER_RUNNING_INFO':
        return json({
          properties: { PROP_CONSUMEORDERLY: String(consumerGroup.endsWith('orderly')) },
        });
      case 'GET_ALL_PRODUCER_INFO': {
        const producers = [...this.clients].filter((one) => !members.includes(one));
        return json({
          data: tableOf(producers, ({ id, group, address }) => [
            group,
            [{ clientId: id, remoteIP: `/${address}` }],
          ]),
        });
      }
      case 'PULL_MESSAGE': {
        if (Number(fields['queueId']) >= QUEUES)
          return { code: responseCode.SYSTEM_ERROR, remark: 'illegal queue' };
        const from = Number(fields['queueOffset']);
        const records = queue.slice(from, from + Number(fields['maxMsgNums'])).map(recordOf);
        return {
          code: 0,
          fields: { nextBeginOffset: String(from + records.length) },
          body: Buffer.concat(records),
        };
      }
      default:
        throw new Error(`a broker got ${name}`);
    }
  }
}

export class OldBroker extends Broker {
  /** The setting `brokerPermission`. */
  permission = READ_WRITE;
  readonly #release: Release;
  readonly #nameservers: readonly Nameserver[];
  #version = 0;

  constructor(
    name: string,
    address: string,
    wallMs: () => number,
    release: Release,
    nameservers: readonly Nameserver[],
  ) {
    super(name, address, wallMs);
    this.#release = release;
    this.#nameservers = nameservers;
    for (const topic of [LEVELS_TOPIC, 'SELF_TEST_TOPIC']) this.topics.set(topic, READ_WRITE);
  }

  /** @param only a changed topic, which is registered alone */
  register(only?: string): void {
    const shown = (bits: number): number =>
      this.permission !== READ_WRITE && this.#release === '4.9.7'
        ? this.permission
        : bits & this.permission;
    const topics = [...this.topics].flatMap(([topic, bits]) =>
      (only ?? topic) === topic ? [[topic, shown(bits)] as const] : [],
    );
    for (const one of this.isUp ? this.#nameservers : [])
      one.register(this.name, this.address, String(this.#version), new Map(topics));
  }

  override setTopic(topic: string, permission: number): void {
    if (this.#release === '5.5.1' && this.topics.get(topic) === permission) return;
    this.topics.set(topic, permission);
    this.#version++;
    this.register(topic);
  }

  override handle(
    name: string,
    fields: Readonly<Record<string, string>>,
    body: string,
  ): FrameContent {
    if (name !== 'UPDATE_BROKER_CONFIG') return super.handle(name, fields, body);
    this.permission = Number(/brokerPermission=(\d)/.exec(body)![1]);
    this.#version++;
    this.register();
    return { code: 0 };
  }

  protected settings(): object {
    return {
      brokerPermission: this.permission,
      namesrvAddr: this.#nameservers.map(({ address }) => address).join(';'),
      messageDelayLevel: LEVELS_MS.map((ms) => `${ms / 1_000}s`).join(' '),
    };
  }

  /** A level is listed once it has delivered a message. */
  protected figures(): object {
    const levels = this.delivered.flatMap((offset, id) =>
      offset === 0 ? [] : [[`scheduleMessageOffset_${id + 1}`, offset] as const],
    );
    const brokerVersionDesc = `V${this.#release.replaceAll('.', '_')}`;
    return {
      brokerVersionDesc,
      commitLogMaxOffset: this.logEnd,
      dispatchBehindBytes: 0,
      ...Object.fromEntries(levels),
    };
  }
}

/** A message without a body, in RocketMQ's stored format. */
function recordOf({ bornHost, atMs, realTopic }: Message): Buffer {
  const properties = realTopic === undefined ? '' : `REAL_TOPIC\x01${realTopic}\x02`;
  const record = Buffer.alloc(92 + properties.length);
  const [ip, port] = bornHost.split(':');
  record.writeUInt32BE(record.length, 0);
  record.writeUInt32BE(0xdaa320a7, 4);
  record.set(ip!.split('.').map(Number), 48);
  record.writeUInt32BE(Number(port), 52);
  record.writeBigInt64BE(BigInt(atMs), 56);
  record.write('\x01t', 88, 'latin1');
  record.writeUInt16BE(properties.length, 90);
  record.write(properties, 92, 'latin1');
  return record;
}
