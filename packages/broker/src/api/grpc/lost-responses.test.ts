import { connect as connectHttp2, type ClientHttp2Session } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { encodeReceiveMessageRequest } from '@raftmq/protocol';
import { RpcChannel, RpcServer } from '@raftmq/rpc';
import { OutcomeUnknown } from '../../leader/common/proposals.js';
import { ApiFixture } from '../../testing/api-fixture.js';
import { type ServiceFixture } from '../../testing/service-fixture.js';
import { receiveMessage } from './receive-message.js';
import { changeInvisibleDuration } from './change-invisible-duration.js';
import { type ApiServices } from '../common/services.js';
import { telemetry } from './telemetry.js';

/*
 * A leader and a follower with real ports, and connections that die in between. The leader's
 * messages live under a clock of their own, the sockets under that of the machine.
 */

const PATH = '/apache.rocketmq.v2.MessagingService/ReceiveMessage';
const TELEMETRY = '/apache.rocketmq.v2.MessagingService/Telemetry';
/** Of an SDK that never makes a call again under the same name. */
const headers = { 'x-mq-client-id': 'client', 'x-mq-language': 'GO' };
const HOUR_MS = 3_600_000;
const limits = { keepaliveMs: 100, keepaliveTimeoutMs: 100 };

const noopListener = { message: () => undefined, closed: () => undefined };

/** Forwards bytes until it is set to drop them. It never closes a connection by itself. */
class Relay {
  readonly #server: Server;
  readonly #sockets: Socket[] = [];
  readonly #far: Socket[] = [];
  /** Pieces that came from the one that connected. */
  heard = 0;
  /** Towards the one that connected. */
  swallowsResponses = false;
  swallowsRequests = false;

  private constructor(toPort: number) {
    this.#server = createServer((near) => {
      const far = connect(toPort, '127.0.0.1');
      this.#sockets.push(near, far);
      this.#far.push(far);
      near.on('data', (bytes) => {
        this.heard++;
        if (!this.swallowsRequests) far.write(bytes);
      });
      far.on('data', (bytes) => void (this.swallowsResponses || near.write(bytes)));
      for (const socket of [near, far]) socket.on('error', () => undefined);
    });
  }

  static async open(toPort: number): Promise<Relay> {
    const relay = new Relay(toPort);
    await new Promise<void>((resolve) => relay.#server.listen(0, '127.0.0.1', resolve));
    opened.push(() => relay.#close());
    return relay;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Closes what it has connected, as a system does for a process that was killed. */
  hangUp(): void {
    for (const socket of this.#far) socket.end();
  }

  /** Breaks the connections of the one that connected, without telling the other side. */
  reset(): void {
    for (const socket of this.#sockets) if (!this.#far.includes(socket)) socket.destroy();
  }

  #close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}

const opened: (() => unknown)[] = [];
let store: ServiceFixture;
let leader: ApiFixture;
let follower: ApiFixture;
/** Between follower and leader. */
let link: Relay;
let ports: { readonly leader: number; readonly follower: number };

async function serve(services: ApiServices): Promise<number> {
  const server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    logger: silentLogger,
    limits,
  });
  server.register(receiveMessage(services));
  server.register(changeInvisibleDuration(services));
  server.register(telemetry(services));
  await server.start();
  opened.push(() => server.close(0));
  return server.port;
}

function channelTo(port: number): RpcChannel {
  const channel = new RpcChannel({ address: `127.0.0.1:${port}`, tls: null });
  opened.push(() => channel.close());
  return channel;
}

beforeEach(async () => {
  leader = await ApiFixture.start();
  store = leader.store;
  opened.push(() => store.service.stop());
  leader.addTopic({ name: 'T', queues: 1 });
  const leaderPort = await serve(leader.services);
  link = await Relay.open(leaderPort);
  const toLeader = channelTo(link.port);
  follower = await ApiFixture.start({
    replicas: [0, 1].map((nodeId) => ({ nodeId, host: '127.0.0.1', port: link.port })),
    channel: () => toLeader,
  });
  // Real channels need real deadlines.
  follower.clock.nowMs = Date.now();
  follower.addTopic({ name: 'T' });
  follower.follow(1);
  ports = { leader: leaderPort, follower: await serve(follower.services) };
});

afterEach(async () => {
  for (const api of [leader, follower]) {
    api.services.forwarder.close();
  }
  for (const close of opened.splice(0).reverse()) await close();
});

function request(autoRenew: boolean, attemptId: string | null): Buffer {
  return encodeReceiveMessageRequest({
    group: { namespace: '', name: 'g' },
    topic: { namespace: '', name: 'T' },
    queueId: 0,
    brokerName: 'broker-a',
    filterType: 1,
    filterExpression: '*',
    batchSize: 16,
    invisibleMs: autoRenew ? null : HOUR_MS,
    autoRenew,
    longPollingMs: 20_000,
    attemptId,
  });
}

/**
 * Makes a call that waits.
 * @returns when it is over
 */
async function poll(port: number, body: Buffer, signal?: AbortSignal): Promise<void> {
  const settings = { deadlineMs: null, headers, ...(signal === undefined ? {} : { signal }) };
  try {
    for await (const part of channelTo(port).serverStream(PATH, body, settings)) void part;
  } catch {
    // As it is meant to.
  }
}

const WAIT_MS = 10_000;

/** How long others wait for a message, while the client lives on over another connection. */
async function hiddenMs(): Promise<number> {
  for (let ms = 0; ms < 4 * HOUR_MS; ms += 1_000) {
    store.service.subscriptions.seen('client', 'g');
    if ((await store.receive({ clientId: 'other' })).length > 0) return ms;
    await store.clock.advance(1_000);
  }
  return Infinity;
}

const lost = (): number =>
  leader.services.probe.counts.receiveLost + follower.services.probe.counts.receiveLost;
const places = ['leader', 'follower'] as const;

describe.each(places)('a client that is connected to the %s', (place) => {
  test('and whose connection is half-open does not keep its messages', async () => {
    const relay = await Relay.open(ports[place]);
    void poll(relay.port, request(true, 'new each time'));
    await waitFor(() => store.service.polls.size === 1, 'the poll', WAIT_MS);
    relay.swallowsResponses = true;
    relay.swallowsRequests = true;
    await store.send('a');
    await waitFor(() => lost() > 0, 'the response is counted as lost', WAIT_MS);
    expect(await hiddenMs()).toBeLessThanOrEqual(60_000);
  });

  test('and disconnects during the response releases its messages at once', async () => {
    await store.send('a', 'b');
    const session = connectHttp2(`http://127.0.0.1:${ports[place]}`, {
      settings: { initialWindowSize: 0 },
    });
    post(session, request(false, null));
    await waitFor(() => store.service.probe.messagesDelivered === 2, 'the lease', WAIT_MS);
    // The response is at the client's replica, waiting for the flow control window.
    session.destroy();
    await waitFor(() => lost() > 0, 'the response is counted as lost', WAIT_MS);
    expect(await hiddenMs()).toBeLessThanOrEqual(1_000);
  });
});

test('the messages of a client whose machine vanished are released', async () => {
  const relay = await Relay.open(ports.leader);
  const channel = channelTo(relay.port);
  await store.send('a');
  const response = channel.serverStream(PATH, request(true, null), { deadlineMs: null, headers });
  for await (const part of response) void part;
  void poll(relay.port, request(true, null));
  channel.bidi(TELEMETRY, { deadlineMs: null, headers }).listen(noopListener);
  await waitFor(
    () => {
      return store.service.polls.size === 1 && leader.services.registry.grpc.streams === 1;
    },
    'poll and stream',
    WAIT_MS,
  );
  // A ping ack confirms that the message arrived. Only ping acks are in flight now.
  const { heard } = relay;
  await waitFor(() => relay.heard >= heard + 2, 'two ping acks', WAIT_MS);
  leader.services.registry.grpc.seen('client', { group: 'g' });
  relay.swallowsResponses = true;
  relay.swallowsRequests = true;
  await waitFor(
    () => {
      return store.service.polls.size === 0 && leader.services.registry.grpc.streams === 0;
    },
    'the end of both',
    WAIT_MS,
  );
  // The time to reconnect, and a sweep.
  await store.clock.advance(20_000);
  await store.clock.advance(1_000);
  // Its time is that of the log: no jump may come before the entry.
  await waitFor(() => store.service.probe.leasesReleased === 1, 'the release', WAIT_MS);
  await store.clock.advance(3_000);
  expect(await store.receive({ clientId: 'other' })).toHaveLength(1);
});

test('a client that leaves while the response is being forwarded releases its messages', async () => {
  const caller = new AbortController();
  const end = poll(ports.follower, request(false, null), caller.signal);
  await waitFor(() => store.service.polls.size === 1, 'the poll', WAIT_MS);
  link.swallowsResponses = true;
  await store.send('a');
  await waitFor(() => store.service.probe.messagesDelivered === 1, 'the lease', WAIT_MS);
  caller.abort();
  await end;
  await waitFor(() => lost() > 0, 'the response is counted as lost', WAIT_MS);
  expect(await hiddenMs()).toBeLessThanOrEqual(1_000);
});

test('messages for a push consumer are released when the forwarding replica is killed', async () => {
  void poll(ports.follower, request(true, 'new each time'));
  await waitFor(() => store.service.polls.size === 1, 'the poll', WAIT_MS);
  link.swallowsResponses = true;
  await store.send('a');
  await waitFor(() => store.service.probe.messagesDelivered === 1, 'the lease', WAIT_MS);
  link.hangUp();
  await waitFor(() => lost() > 0, 'the response is counted as lost', WAIT_MS);
  expect(await hiddenMs()).toBeLessThanOrEqual(60_000);
});

describe('a push consumer whose leader fails after the lease', () => {
  function failover(): void {
    store.state.roleChanged({ role: 'follower', term: 5, leaderId: 1, writable: false });
    store.state.roleChanged({ role: 'leader', term: 6, leaderId: 0, writable: true });
  }

  /** The next receive gets its lease, and then ends in another way than with its response. */
  function afterLease(end: () => Promise<never>): void {
    const { consumers } = store.service;
    const receive = consumers.receive.bind(consumers);
    jest.spyOn(consumers, 'receive').mockImplementationOnce((call) => receive(call).then(end));
  }

  async function pass(durationMs: number): Promise<void> {
    for (const { clock } of [store, follower]) await clock.advance(durationMs);
  }

  const passUntil = (condition: () => boolean, what: string): Promise<unknown> =>
    waitFor(async () => (await pass(1_000), condition()), what, WAIT_MS);

  test('gets the messages at once if the election outlasts its call at a follower', async () => {
    let hasEnded = false;
    afterLease(() => new Promise(() => undefined));
    void poll(ports.follower, request(true, 'once')).then(() => (hasEnded = true));
    await waitFor(() => store.service.polls.size === 1, 'the poll', WAIT_MS);
    await store.send('a');
    await waitFor(() => store.service.probe.messagesDelivered === 1, 'the lease', WAIT_MS);
    follower.follow(null, 3);
    link.reset();
    await passUntil(() => hasEnded, 'the call fails');
    // The first return finds no leader either.
    await pass(8_000);
    failover();
    follower.follow(1, 6);
    await passUntil(() => store.service.probe.deliveriesAborted > 0, 'the return');
    expect(await store.receive({ clientId: 'other' })).toMatchObject([{ body: 'a', attempt: 1 }]);
  });

  test.each(places)('gets them at once if the %s reports an unknown outcome', async (place) => {
    await store.send('first');
    await poll(ports[place], request(true, 'once'));
    await store.send('a');
    afterLease(() => {
      failover();
      throw new OutcomeUnknown(1);
    });
    await poll(ports[place], request(true, 'twice'));
    await waitFor(() => store.service.probe.deliveriesAborted > 0, 'the return', WAIT_MS);
    // The listener of the first message may still run.
    expect(await store.receive({ clientId: 'other' })).toMatchObject([{ body: 'a', attempt: 1 }]);
  });
});

/** Makes a call and reads nothing of its response. */
function post(session: ClientHttp2Session, body: Buffer): void {
  session.on('error', () => undefined);
  const stream = session.request({
    ':method': 'POST',
    ':path': PATH,
    'content-type': 'application/grpc',
    te: 'trailers',
    ...headers,
  });
  stream.on('error', () => undefined);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(body.length, 1);
  stream.end(Buffer.concat([prefix, body]));
}
