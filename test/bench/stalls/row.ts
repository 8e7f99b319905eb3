import { statusCode } from '@raftmq/protocol';
import { loadService } from '@raftmq/rpc';
import { MESSAGING, type AnyResponse, type GrpcCaller } from '../../harness/grpc-caller.js';
import { type Cluster, type ClusterNode, type ClusterOptions } from '../../harness/index.js';
import { TIMEOUT_MS } from '../../large-cluster.js';
import { type TableName } from './tables.js';

export interface RowContext {
  /** By default, a secured cluster with a NameServer and three replicas. */
  readonly cluster: Cluster;
  readonly leader: ClusterNode;
  /** A name for topics, groups and users that no other row has. */
  readonly name: string;
}

/** The work to measure. It throws if it fails. */
export type Work = () => Promise<unknown>;

/** One request or background task that could stall a node. Rows share a cluster. */
export interface Row {
  /** Gives the row a cluster of its own, with these changes and only its {@link tables}. */
  readonly cluster?: ClusterOptions;
  /** The tables that the row reads. They are filled even with `--tables none`. */
  readonly tables?: readonly TableName[];
  /** The elections that the request asks for, such as a transfer of leadership. */
  readonly elections?: number;
  /** Creates the row's data and builds the request, which is not measured. */
  prepare(context: RowContext): Promise<Work> | Work;
  /** Reverts the changes that would affect later rows, which is not measured. */
  cleanUp?(context: RowContext): Promise<unknown>;
}

/** Rows by their name: `API/REQUEST`, or `API/REQUEST:VARIANT`. */
export type Rows = Readonly<Record<string, Row>>;

/** Encodes a unary call. The returned function makes it, and throws unless its status is OK. */
export function grpcCall(
  { channel, headers }: Pick<GrpcCaller, 'channel' | 'headers'>,
  name: string,
  request: object,
  service = MESSAGING,
): () => Promise<AnyResponse> {
  const method = loadService(service).get(name)!;
  const bytes = method.request.encode(request);
  return async () => {
    const options = { deadlineMs: Date.now() + TIMEOUT_MS, headers };
    const encoded = await channel.unary(method.path, bytes, options);
    const response = method.response.decode(encoded) as AnyResponse;
    if (service === MESSAGING && response.status?.code !== statusCode.OK)
      throw new Error(response.status?.message);
    return response;
  };
}
