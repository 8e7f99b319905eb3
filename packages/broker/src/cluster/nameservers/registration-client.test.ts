import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type BrokerRegistration, NAMESRV_SERVICE, type RegistrationAck } from '@raftmq/protocol';
import { RpcServer, type RpcStream } from '@raftmq/rpc';
import { RegistrationClient } from './registration-client.js';

type Stream = RpcStream<BrokerRegistration, RegistrationAck>;

/** A NameServer that records registrations and responds as the test specifies. */
class FakeNameserver {
  readonly received: BrokerRegistration[] = [];
  readonly streams: Stream[] = [];
  closed = 0;
  isSilent = false;
  refuse: (registration: BrokerRegistration) => string = () => '';
  #server: RpcServer;

  constructor(port = 0) {
    this.#server = new RpcServer({ host: '127.0.0.1', port, tls: null, logger: silentLogger });
    this.#server.registerProto(NAMESRV_SERVICE, {
      Register: {
        bidi: (untyped) => {
          const stream = untyped as Stream;
          this.streams.push(stream);
          stream.listen({
            message: (registration) => {
              this.received.push(registration);
              if (this.isSilent) return;
              stream.write({
                topicsVersion: registration.topicsVersion,
                refused: this.refuse(registration),
              });
            },
            ended: () => stream.end(),
            closed: () => void this.closed++,
          });
        },
      },
    });
  }

  get port(): number {
    return this.#server.port;
  }

  start(): Promise<void> {
    return this.#server.start();
  }

  stop(): Promise<void> {
    return this.#server.close(0);
  }
}

const topics = [{ name: 't', type: 'NORMAL', readQueues: 4, writeQueues: 4, permission: 6 }];
let now: BrokerRegistration;
let nameservers: FakeNameserver[] = [];
let client: RegistrationClient;

beforeEach(async () => {
  now = {
    cluster: 'c',
    brokerGroup: 'g',
    nodeId: 1,
    startedAtMs: 1,
    grpcAddress: 'h:1',
    remotingAddress: '',
    metricsAddress: '',
    raftAddress: '',
    internalAddress: '',
    internalRemotingAddress: '',
    floatingAddress: '',
    isDrained: false,
    brokerGroupCount: 1,
    term: 3,
    leaderId: -1,
    topicsVersion: 7,
    topics,
    topicsUnchanged: false,
    changedTopics: [],
    changedSinceVersion: 0,
    accessControl: '',
    pairRole: '',
    machineName: '',
    memberIds: [],
    zone: '',
    dataId: '',
    verdict: null,
  };
  nameservers = [new FakeNameserver(), new FakeNameserver()];
  for (const nameserver of nameservers) await nameserver.start();
});

afterEach(async () => {
  client.close();
  for (const nameserver of nameservers) await nameserver.stop();
});

function start(intervalMs?: number): void {
  client = new RegistrationClient({
    addresses: nameservers.map(({ port }) => `127.0.0.1:${port}`),
    registration: (knownVersion) =>
      knownVersion === now.topicsVersion ? { ...now, topics: [], topicsUnchanged: true } : now,
    logger: silentLogger,
    ...(intervalMs === undefined ? {} : { intervalMs }),
  });
  client.start();
}

test('registers with all NameServers, and again after the interval, without the topics they have', async () => {
  start(20);
  const unchanged = ({ received }: FakeNameserver): boolean =>
    received.at(-1)?.topicsUnchanged === true;
  await waitFor(() => nameservers.every(unchanged), 'registered again');
  for (const { received, streams } of nameservers) {
    expect(received[0]).toEqual(now);
    expect(received.at(-1)).toEqual({ ...now, topics: [], topicsUnchanged: true });
    expect(streams).toHaveLength(1);
  }
  expect(client.registeredCount).toBe(2);
});

test('a change waits for all NameServers, but only once for a silent one', async () => {
  start();
  await waitFor(() => client.registeredCount === 2, 'registered');
  const change = (): Promise<void> => {
    now = { ...now, topicsVersion: now.topicsVersion + 1 };
    return client.acknowledged(now.topicsVersion);
  };
  await change();
  expect(nameservers.map(({ received }) => received.at(-1)!.topicsVersion)).toEqual([8, 8]);

  await nameservers[0]!.stop();
  nameservers[1]!.isSilent = true;
  await change();
  expect(nameservers[1]!.received.at(-1)!.topicsVersion).toBe(9);
  await change();
  expect(nameservers[1]!.received.at(-1)!.topicsVersion).toBe(9);
});

test('reports changes at once in one registration, with the topics if they changed', async () => {
  start();
  await waitFor(() => client.registeredCount === 2, 'registered');
  now = { ...now, term: 4, leaderId: 1 };
  client.changed();
  client.changed();
  await waitFor(() => nameservers[0]!.received.length === 2, 'the change arrived');
  expect(nameservers[0]!.received[1]).toEqual({ ...now, topics: [], topicsUnchanged: true });
  now = { ...now, topicsVersion: 8, topics: [] };
  client.changed();
  await waitFor(() => nameservers[0]!.received.length === 3, 'the second change arrived');
  expect(nameservers[0]!.received[2]).toEqual(now);
});

test('sends the topics again when a NameServer does not have them', async () => {
  nameservers[0]!.refuse = ({ topicsUnchanged }) =>
    topicsUnchanged ? 'send the list of topics' : '';
  start();
  await waitFor(() => client.registeredCount === 2, 'registered');
  client.changed();
  await waitFor(() => nameservers[0]!.received.length === 3, 'sent again');
  expect(nameservers[0]!.received.map(({ topicsUnchanged }) => topicsUnchanged)).toEqual([
    false,
    true,
    false,
  ]);
  await waitFor(() => client.registeredCount === 2, 'registered again');
});

test('does not keep retrying after a permanent refusal', async () => {
  nameservers[0]!.refuse = () => 'a newer start is registered';
  start();
  await waitFor(
    () => nameservers[0]!.received.length === 1 && client.registeredCount === 1,
    'refused by one',
  );
  client.changed();
  await waitFor(() => nameservers[1]!.received.length === 2, 'the other one goes on');
  await waitFor(() => nameservers[0]!.received.length === 2, 'the change was told');
  expect(client.registeredCount).toBe(1);
});

test('registers in full when a NameServer comes back', async () => {
  start();
  await waitFor(() => client.registeredCount === 2, 'registered');
  const { port } = nameservers[0]!;
  await nameservers[0]!.stop();
  await waitFor(() => client.registeredCount === 1, 'one lost');
  nameservers[0] = new FakeNameserver(port);
  await nameservers[0].start();
  await waitFor(() => client.registeredCount === 2, 'registered again');
  expect(nameservers[0].received[0]).toEqual(now);
});

test('close ends the streams', async () => {
  start();
  await waitFor(() => client.registeredCount === 2, 'registered');
  client.close();
  await waitFor(() => nameservers.every(({ closed }) => closed === 1), 'both streams closed');
  expect(client.registeredCount).toBe(0);
});

test('writing a long list does not block the event loop, and a concurrent change follows it', async () => {
  const many = Array.from({ length: 5_000 }, (_, i) => ({ ...topics[0]!, name: `t${i}` }));
  let isRead = false;
  Object.defineProperty(many.at(-1), 'name', { get: () => ((isRead = true), 'last') });
  const first = (now = { ...now, topics: many });
  start();
  await new Promise((resolve) => setImmediate(resolve));
  expect(isRead).toBe(false);
  now = { ...now, topicsVersion: 8, topics };
  client.changed();
  await waitFor(() => nameservers[0]!.received.length === 2, 'both arrived');
  expect(nameservers[0]!.received).toEqual([first, now]);
});
