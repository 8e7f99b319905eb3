/* What the rows of consumers share: a Normal user, the largest filters, and builders of requests. */
import { encodeSendPart, filterType, statusCode } from '@raftmq/protocol';
import { type ClientCredentials } from '@raftmq/client';
import { type AnyResponse, type GrpcCaller } from '../../harness/grpc-caller.js';
import { sendFields, type TestRemotingClient } from '../../harness/remoting-client.js';
import { type Row, type RowContext, type Work } from './row.js';

export interface ConsumerContext extends RowContext {
  readonly credentials: ClientCredentials;
  readonly grpc: GrpcCaller;
  readonly remoting: TestRemotingClient;
  /** Opens another remoting connection, by default to the leader. */
  readonly connect: (node?: RowContext['leader']) => TestRemotingClient;
  /** The gRPC fields that name the row's group, a topic (by default its own), and queue 0. */
  readonly names: (topic?: string) => object;
}

interface RowOptions extends Pick<Row, 'cluster' | 'tables' | 'elections'> {
  readonly queues?: number;
  readonly type?: 'NORMAL' | 'LITE';
}

export const QUEUES_MAX = 1_024;
export const times = <T>(length: number, one: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => one(i));

/** Filters of almost 16 KiB that select no message. Each `id` gives another one. */
export const LARGEST_FILTER = {
  TAG: (id: number) => [`tag-${id}`, ...times(3_200, (i) => (i * 7 + 36).toString(36))].join('||'),
  SQL: (id: number) =>
    times(330, (i) => `p CONTAINS '${`aaaa${id}-${i}`.padEnd(30, 'a')}'`).join(' OR '),
};
export const sqlExpression = { type: filterType.SQL, expression: LARGEST_FILTER.SQL(0) };

/**
 * A row of a Normal user, whose permissions are checked. Its topic and its group have the row's
 * name. The topic has `queues` queues, by default one.
 */
export function consumerRow(
  prepare: (context: ConsumerContext) => Promise<Work> | Work,
  { queues = 1, type = 'NORMAL', ...options }: RowOptions = {},
): Row {
  let leave: Work;
  return {
    ...options,
    async prepare(context) {
      const { cluster, leader, name } = context;
      const credentials = await cluster.addUser({
        name,
        acl: ['Topic:*', 'Group:*'].map((resource) => ({ resource, actions: ['Pub', 'Sub'] })),
      });
      await cluster.createTopic(name, type, queues);
      const grpc = cluster.grpc(leader, credentials);
      const clients: TestRemotingClient[] = [];
      const connect = (node = leader) =>
        clients[clients.push(cluster.remoting(node, credentials)) - 1]!;
      const names = (topic = name) => ({
        group: { name },
        topic: { name: topic },
        messageQueue: { topic: { name: topic }, broker: { name: 'broker-a' } },
      });
      leave = async () => {
        await grpc.outcome('NotifyClientTermination', names());
        for (const client of [grpc, ...clients]) client.close();
      };
      return prepare({ ...context, credentials, grpc, remoting: connect(), connect, names });
    },
    async cleanUp({ cluster, name }) {
      await leave();
      await cluster.admin.topics.delete(name);
      await cluster.admin.access.deleteUser(name);
    },
  };
}

/** Sends one batch to the row's topic. Each message has a property `p` of `valueBytes`. */
export function fill(
  { remoting, name }: ConsumerContext,
  count: number,
  bodyBytes: number,
  valueBytes = 1,
) {
  const properties = new Map([['p', 'a'.repeat(valueBytes)]]);
  const part = encodeSendPart({ flag: 0, body: Buffer.alloc(bodyBytes, 'x'), properties });
  const body = Buffer.concat(times(count, () => part));
  return remoting.ok('SEND_BATCH_MESSAGE', sendFields(name), body);
}

/** Makes a streaming call. Throws unless it delivers messages or finds none. */
export async function streamed(
  grpc: GrpcCaller,
  method: string,
  request: object,
): Promise<AnyResponse[]> {
  const call = grpc.open(method, request);
  await call.closed;
  const status = call.responses.find((one) => one.status)?.status;
  if (status?.code === statusCode.OK || status?.code === statusCode.MESSAGE_NOT_FOUND)
    return call.responses;
  throw new Error(status?.message ?? call.failure?.message);
}

export const RECEIVE = {
  batchSize: 32,
  invisibleDuration: { seconds: 3_600 },
  longPollingTimeout: { seconds: 1 },
};

/** Receives at least `count` messages. @returns their entries for AckMessage */
export async function lease(
  { grpc, names }: ConsumerContext,
  count: number,
  topic?: string,
): Promise<object[]> {
  const entries: object[] = [];
  const receive = async () => {
    const parts = await streamed(grpc, 'ReceiveMessage', { ...names(topic), ...RECEIVE });
    for (const { message } of parts)
      if (message) entries.push((message as { systemProperties: object }).systemProperties);
  };
  while (entries.length < count) {
    const calls = Math.ceil((count - entries.length) / RECEIVE.batchSize);
    await Promise.all(times(Math.min(calls, 16), receive));
  }
  return entries;
}
