/* What the rows of the admin API share: calls, and the data that they work on. */
import { statusCode } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { ADMIN } from '../../../harness/grpc-caller.js';
import { type Fields } from '../../../harness/remoting-client.js';
import { grpcCall, type Row, type RowContext, type Rows } from '../row.js';

type Method = keyof adminProto.Admin;
type Response<M extends Method> = adminProto.Admin[M]['response'];

export const QUEUES_MAX = 1_024;
export const COPIES_MAX = 4_096;

export const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));

const callers = new WeakMap<RowContext['leader'], Parameters<typeof grpcCall>[0]>();

/** Encodes a call. The returned function makes it, and throws unless all of it succeeds. */
export function prepared<M extends Method>(
  { cluster, leader }: RowContext,
  method: M,
  request: object,
) {
  if (!callers.has(leader)) callers.set(leader, cluster.grpc(leader));
  const send = grpcCall(callers.get(leader)!, method, request, ADMIN);
  return async (): Promise<Response<M>> => {
    const response = await send();
    const results = [response['result'] ?? response, response['outcomes'] ?? []].flat();
    for (const { code = statusCode.OK, message } of results as Partial<adminProto.AdminResult>[])
      if (code !== statusCode.OK) throw new Error(`${method}: ${message}`);
    return response as unknown as Response<M>;
  };
}

export const call = <M extends Method>(context: RowContext, method: M, request: object = {}) =>
  prepared(context, method, request)();

/** Deletes the topic, the consumer group and the user that have the row's name. */
export async function cleanUp(context: RowContext): Promise<void> {
  for (const method of ['DeleteTopic', 'DeleteGroup', 'DeleteUser'] as const)
    await call(context, method, { name: context.name }).catch(() => undefined);
}

/** Creates the data of a row, and returns its request. */
type RequestOf = (context: RowContext, name: string) => object;

/**
 * Rows that make one call each.
 * @param before creates the data that each of the rows needs
 */
export function callRows(
  {
    before,
    ...common
  }: Omit<Row, 'prepare'> & { before?: (context: RowContext) => Promise<unknown> },
  requests: { readonly [Name in Method | `${Method}:${string}`]?: RequestOf },
): Rows {
  const rows = Object.entries(requests).map(([name, requestOf]): [string, Row] => {
    const prepare = async (context: RowContext) => {
      await before?.(context);
      const request = await Promise.resolve(requestOf!(context, context.name));
      return prepared(context, name.split(':')[0] as Method, request);
    };
    return [name, { cleanUp, ...common, prepare }];
  });
  return Object.fromEntries(rows);
}

/** Creates the row's topic and group, and returns a record with the ID NAME and the key `k`. */
export async function seed(
  context: RowContext,
  queues: number,
  bodyBytes = 1,
  properties: Fields = {},
) {
  const { cluster, leader, name } = context;
  await cluster.createTopic(name, 'NORMAL', queues);
  await call(context, 'PutGroup', { group: { name } });
  const client = cluster.remoting(leader);
  await client.send(name, Buffer.alloc(bodyBytes, 'x'), {
    UNIQ_KEY: name,
    KEYS: 'k',
    ...properties,
  });
  client.close();
  return (await call(context, 'ReadRecords', { topic: name })).records;
}

/** An AppendRecordsRequest that spreads copies of a record over all queues. */
export async function copiesOf(
  context: RowContext,
  record: Buffer,
  count: number,
  { topic = context.name, dueMs = 0 } = {},
) {
  const { generation, queues, cursors } = (await call(context, 'DescribeQueues', { topic }))
    .topics[0]!;
  const copies = times(count, (i) => ({
    record,
    queueId: i % queues.length,
    sourceOffset: i,
    dueMs,
  }));
  return { topic, generation, queues: queues.length, name: `copy-${cursors.length}`, copies };
}

export async function append(...given: Parameters<typeof copiesOf>): Promise<void> {
  await call(given[0], 'AppendRecords', await copiesOf(...given));
}
