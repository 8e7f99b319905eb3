/* The rows of the comparison with other brokers. */
import { sendsOf, type ReadMode, type Sends } from '../load-client.js';
import { type ClientName } from './clients.js';
import { type SystemName } from './systems.js';

export interface Row {
  readonly title: string;
  readonly titleZh: string;
  /** The systems that have this load, and the client of each. */
  readonly clients: Readonly<Partial<Record<SystemName, ClientName>>>;
  /** With `reads`, they go to another topic from another process. */
  readonly sends?: Sends;
  readonly reads?: { readonly mode: ReadMode; readonly backlog: number; readonly writtenBy: Sends };
  /** The row measures disk use instead of speed. */
  readonly disk?: 'plain' | 'compressed';
  /** The row measures the pause of the clients after the leader's host is lost, instead of speed. */
  readonly losesHost?: true;
  /** The sends go round them. A reader takes one at a time. Default: 1. */
  readonly topics?: number;
  /** The ratio to RocketMQ has no known cause, so the chart leaves the row out. */
  readonly isUnexplained?: true;
  /** The length of a turn as a multiple of the usual length. Default: 1. */
  readonly turnScale?: number;
}

const OWN_CLIENTS = {
  raftmq: 'bench',
  rocketmq: 'Remoting',
  kafka: 'Kafka',
  nats: 'Nats',
  rabbitmq: 'Rabbit',
} as const;

const ownClients = (...systems: SystemName[]): Row['clients'] =>
  Object.fromEntries(systems.map((system) => [system, OWN_CLIENTS[system]]));
const sameClient = (client: ClientName): Row['clients'] => ({ raftmq: client, rocketmq: client });

const SINGLES = sendsOf(1024, 1, 256);
const BATCHES = sendsOf(1024, 100, 16);
const backlog = (mode: ReadMode): NonNullable<Row['reads']> => ({
  mode,
  backlog: 200_000,
  writtenBy: BATCHES,
});

/** A send counts until its delivery. The messages in flight include those that wait for their delay. */
const pushed = (client: ClientName, what: string, whatZh: string): Row => ({
  title: `Java push consumers: delivery of 500 ${what}`,
  titleZh: `Java 推模式消费者：每秒投递 500 条${whatZh}`,
  clients: sameClient(client),
  sends: sendsOf(1024, 1, 2_048, 500),
  turnScale: 2,
});

export const ROWS = {
  'batch-128': {
    title: '16 batches of 500 × 128 B in flight',
    titleZh: '批量发送 500 × 128 B，16 个并发请求',
    clients: OWN_CLIENTS,
    sends: sendsOf(128, 500, 16),
  },
  'batch-1k': {
    title: '16 batches of 100 × 1 KiB in flight',
    titleZh: '批量发送 100 × 1 KiB，16 个并发请求',
    clients: OWN_CLIENTS,
    sends: BATCHES,
  },
  send: {
    title: '256 single sends in flight',
    titleZh: '单条发送，256 个并发请求',
    clients: OWN_CLIENTS,
    sends: SINGLES,
  },
  'send-500': {
    title: '500 single sends per second',
    titleZh: '单条发送，每秒 500 条',
    clients: OWN_CLIENTS,
    sends: sendsOf(1024, 1, 64, 500),
    turnScale: 2,
  },
  'queues-1000': {
    title: '256 single sends in flight, to 1,000 queues',
    titleZh: '单条发送到 1,000 个队列，256 个并发请求',
    clients: OWN_CLIENTS,
    sends: SINGLES,
    topics: 1_000,
    // RaftMQ writes its queues in a checkpoint every 5 s, and each turn has to include that cost.
    turnScale: 5,
  },
  consume: {
    title: 'consume and acknowledge',
    titleZh: '消费并确认',
    clients: ownClients('raftmq', 'nats', 'rabbitmq'),
    reads: backlog('ack'),
  },
  'consume-confirmed': {
    title: 'consume, with one confirmed acknowledgment per message',
    titleZh: '消费，逐条确认并等待响应',
    clients: ownClients('raftmq', 'nats'),
    reads: backlog('confirm'),
  },
  pull: {
    title: 'read without acknowledgments',
    titleZh: '拉取消息，不确认',
    clients: ownClients('raftmq', 'rocketmq', 'kafka', 'nats'),
    reads: backlog('pull'),
  },
  backlog: {
    title: 'read a backlog beside 1,000 single sends per second',
    titleZh: '读取堆积消息，同时每秒发送 1,000 条',
    clients: ownClients('raftmq', 'rocketmq', 'kafka', 'nats'),
    reads: backlog('pull'),
    sends: sendsOf(1024, 1, 256, 1_000),
    turnScale: 2,
  },
  'sdk-send': {
    title: 'v5 Java SDK: 256 single sends in flight',
    titleZh: '5.x Java SDK：单条发送，256 个并发请求',
    clients: sameClient('Grpc'),
    sends: SINGLES,
  },
  'sdk-consume': {
    title: 'v5 Java SDK: receive, and acknowledge each message',
    titleZh: '5.x Java SDK：接收并逐条确认',
    clients: sameClient('Grpc'),
    reads: { mode: 'confirm', backlog: 50_000, writtenBy: SINGLES },
    isUnexplained: true,
    // Up to 512 messages in flight at the end of a turn are not counted, which penalizes a slow system.
    turnScale: 5,
  },
  'sdk-recovery': {
    title: 'v5 Java SDK: finish a backlog in which each message fails three times',
    titleZh: '5.x Java SDK：处理每条消息先失败三次的堆积',
    clients: sameClient('Recovery'),
    sends: sendsOf(1024, 1, 128),
    // A backlog of 5,000 messages. The turn lasts until all of them have succeeded.
    turnScale: 10,
  },
  'remoting-send': {
    title: 'Java remoting client: single sends from 128 threads',
    titleZh: 'Java Remoting 客户端：128 个线程单条发送',
    clients: sameClient('RemotingThreads'),
    sends: sendsOf(1024, 1, 128),
  },
  'remoting-pull': {
    title: 'Java remoting client: read without acknowledgments',
    titleZh: 'Java Remoting 客户端：拉取消息，不确认',
    clients: sameClient('Remoting'),
    reads: backlog('pull'),
  },
  'remoting-backlog': {
    title: 'Java remoting client: read a backlog beside 1,000 sends per second',
    titleZh: 'Java Remoting 客户端：读取堆积消息，同时每秒发送 1,000 条',
    clients: sameClient('Remoting'),
    reads: backlog('pull'),
    sends: sendsOf(1024, 1, 256, 1_000),
    turnScale: 2,
  },
  'remoting-scattered': {
    title: 'Java remoting client: read a backlog of single sends to 64 queues',
    titleZh: 'Java Remoting 客户端：读取单条发送到 64 个队列的堆积消息',
    clients: sameClient('RemotingSmallPulls'),
    reads: { mode: 'pull', backlog: 200_000, writtenBy: SINGLES },
    topics: 8,
  },
  'push-1': pushed('Push', 'messages per second to 1 group', '消息，1 个消费者组'),
  'push-5': pushed('PushToFive', 'messages per second to 5 groups', '消息，5 个消费者组'),
  'push-transactional': pushed(
    'PushTransactional',
    'transactional messages per second',
    '事务消息',
  ),
  'push-delayed': pushed(
    'PushDelayed',
    'messages per second with a delay of 1 s',
    '延时 1 秒的消息',
  ),
  'push-ordered': pushed('PushOrdered', 'ordered messages per second', '顺序消息'),
  'lost-host': {
    title: 'Java push consumers: pause after a lost host, without a floating address',
    titleZh: 'Java 推模式消费者：主机失联后的暂停时间，无浮动地址',
    clients: sameClient('Remoting'),
    losesHost: true,
  },
  disk: {
    title: 'disk bytes per JSON message, uncompressed',
    titleZh: '每条 JSON 消息的磁盘占用，未压缩',
    clients: { ...OWN_CLIENTS, raftmq: 'Remoting' },
    disk: 'plain',
  },
  'disk-compressed': {
    title: 'disk bytes per JSON message, archived or compressed',
    titleZh: '每条 JSON 消息的磁盘占用，归档或压缩后',
    clients: { ...ownClients('kafka', 'nats'), raftmq: 'Remoting' },
    disk: 'compressed',
  },
} satisfies Record<string, Row>;

export type RowName = keyof typeof ROWS;
export const ROW_NAMES = Object.keys(ROWS) as RowName[];
