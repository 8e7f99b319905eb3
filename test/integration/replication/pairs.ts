/* The requests that the tests of master-slave pairs share. */

import { messagesIn } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { autoClose, raftmqInProcess, type Cluster, type ClusterNode } from '../../harness/index.js';
import {
  pullFields,
  sendFields,
  TestRemotingClient,
  type Fields,
} from '../../harness/remoting-client.js';

export const TOPIC = 'orders';
export const SYNC = { brokerRole: 'SYNC_MASTER', brokerId: 0 };
export const ASYNC = { brokerRole: 'ASYNC_MASTER', brokerId: 0 };
export const SLAVE = { brokerRole: 'SLAVE', brokerId: 1 };
export const QUEUE = { consumerGroup: TOPIC, topic: TOPIC, queueId: 0 };

const connect = ({ grpc }: ClusterNode) => autoClose(new TestRemotingClient(grpc));

/** The exit code and the output of a command that finds the brokers through the NameServer. */
export async function run({ nameserver }: Cluster, command: string): Promise<string> {
  const args = [...command.split(' '), '--namesrv', nameserver.grpc];
  const { code, stdout, stderr } = await raftmqInProcess(args);
  return `${code} ${stdout}${stderr}`;
}

export async function send(
  at: ClusterNode,
  body: string,
  properties: Fields = {},
): Promise<number> {
  const fields = sendFields(TOPIC, properties);
  return (await connect(at).call('SEND_MESSAGE_V2', fields, Buffer.from(body))).code;
}

export function pull(at: ClusterNode, more: Fields = {}): Promise<Frame> {
  return connect(at).call('PULL_MESSAGE', { ...pullFields(TOPIC), ...more });
}

export const bodiesIn = (frame: Frame): string[] =>
  messagesIn(frame).map(({ body }) => body.toString());

export async function offsetAt(at: ClusterNode): Promise<string | undefined> {
  return (await connect(at).ok('QUERY_CONSUMER_OFFSET', QUEUE)).fields['offset'];
}

export async function expectRoute(
  cluster: Cluster,
  brokers: Readonly<Record<number, ClusterNode>>,
): Promise<void> {
  const entries = Object.entries(brokers).map(([id, { grpc }]) => [id, grpc]);
  const expected = JSON.stringify(Object.fromEntries(entries));
  await cluster.eventually(`the route is ${expected}`, async () => {
    const route = await connect(cluster.nameserver).json('GET_ROUTEINFO_BY_TOPIC', {
      topic: TOPIC,
    });
    const { brokerDatas } = route as { brokerDatas: { brokerAddrs: object }[] };
    return JSON.stringify(brokerDatas[0]!.brokerAddrs) === expected;
  });
}
