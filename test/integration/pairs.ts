/* Master-slave pairs as real processes. Each test of a file that imports this gets a NameServer. */

import { afterEach, beforeEach } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { messagesIn } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { raftmq } from '@raftmq/simulator';
import { Machines, type Machine } from './machines.js';
import { pullFields, sendFields, TestRemotingClient, type Fields } from '../harness/remoting-client.js';
import { credentialsOf } from './secured.js';

export const TOPIC = 'orders';
export const SYNC = '--broker-role=SYNC_MASTER';
export const ASYNC = '--broker-role=ASYNC_MASTER';
export const SLAVE = ['--broker-role=SLAVE', '--broker-id=1'];
export const QUEUE = { consumerGroup: TOPIC, topic: TOPIC, queueId: 0 };

export let machines: Machines;
export let nameserver: Machine;
const clients: TestRemotingClient[] = [];

beforeEach(async () => {
  machines = new Machines('--segment-size-bytes=16MiB');
  nameserver = await machines.startNameserver();
});
afterEach(async () => {
  for (const { socket } of clients.splice(0)) socket.destroy();
  await machines.close();
});

export function connect({ endpoint }: Machine, user?: string): TestRemotingClient {
  clients.push(new TestRemotingClient(endpoint, user === undefined ? user : credentialsOf(user)));
  return clients.at(-1)!;
}

/** The exit code and the output of a command. */
export async function run(command: string): Promise<string> {
  const args = [...command.split(' '), '--namesrv', nameserver.endpoint];
  const { code, stdout, stderr } = await raftmq(args);
  return `${code} ${stdout}${stderr}`;
}

export function until<T>(what: string, check: () => Promise<T> | T): Promise<unknown> {
  return waitFor(async () => Promise.resolve(check()).catch(() => false), what).catch(
    (cause: unknown) => {
      throw new Error(`${what}\n${machines.output}`, { cause });
    },
  );
}

export async function createTopic(at: Machine): Promise<void> {
  const admin = new AdminClient({ endpoints: at.endpoint });
  const topic = { name: TOPIC, type: 'MIXED', queues: 1, permission: 6 } as const;
  const create = (): Promise<boolean> => admin.topics.create(topic).then(() => true);
  await until('the topic is created', create).finally(() => admin.close());
}

export async function send(at: Machine, body: string, properties: Fields = {}): Promise<number> {
  const fields = sendFields(TOPIC, properties);
  return (await connect(at).call('SEND_MESSAGE_V2', fields, Buffer.from(body))).code;
}

export function pull(at: Machine, more: Fields = {}): Promise<Frame> {
  return connect(at).call('PULL_MESSAGE', { ...pullFields(TOPIC), ...more });
}

export const bodiesIn = (frame: Frame): string[] =>
  messagesIn(frame).map(({ body }) => body.toString());

export async function offsetAt(at: Machine): Promise<string | undefined> {
  return (await connect(at).ok('QUERY_CONSUMER_OFFSET', QUEUE)).fields['offset'];
}

export async function expectRoute(brokers: Readonly<Record<number, Machine>>): Promise<void> {
  const entries = Object.entries(brokers).map(([id, { endpoint }]) => [id, endpoint]);
  const expected = JSON.stringify(Object.fromEntries(entries));
  await until(`the route is ${expected}`, async () => {
    const route = await connect(nameserver).json('GET_ROUTEINFO_BY_TOPIC', { topic: TOPIC });
    const { brokerDatas } = route as { brokerDatas: { brokerAddrs: object }[] };
    return JSON.stringify(brokerDatas[0]!.brokerAddrs) === expected;
  });
}

export async function startPair(role: string, ...flags: string[]): Promise<[Machine, Machine]> {
  const [master, slave] = [await machines.broker(0), await machines.broker(1)];
  await Promise.all([slave.start(...SLAVE, ...flags), master.start(role, ...flags)]);
  await createTopic(master);
  await machines.agree(master, slave);
  return [master, slave];
}
