/* Many long polls that are woken, expire or lose their connection together. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { requestCode, responseCode } from '@raftmq/protocol';
import { encodeFrame, frameFlag, signedRequest } from '@raftmq/rpc';
import { pullFields, type Fields } from '../../harness/remoting-client.js';
import { inParallel } from '../../large-cluster.js';
import {
  consumerRow,
  fill,
  RECEIVE,
  streamed,
  times,
  type ConsumerContext,
} from './consumer-fixture.js';
import { changeLeader } from './leader-load.js';
import { grpcCall, type Row, type Rows } from './row.js';
import { GrpcCaller } from '../../harness/grpc-caller.js';

/** Almost the most calls of one connection, in groups with almost the most polls of one queue. */
const GROUPS = 16;
const POLLS_PER_GROUP = 1_000;

const pollFields = (name: string, group: number): Fields => ({
  ...pullFields(name),
  consumerGroup: `g-${group}`,
  sysFlag: 6,
});
const received = ({ remoting, name }: ConsumerContext, client = remoting) =>
  client.ok('GET_MAX_OFFSET', { topic: name, queueId: 0 });

/** Creates the groups of the table `wide` if necessary, and gives them an offset. */
const openGroups = ({ grpc, names }: ConsumerContext, count: number) =>
  inParallel(count, 128, (i) =>
    grpcCall(grpc, 'UpdateOffset', { ...names(), group: { name: `g-${i}` } })(),
  );

/** Pulls that a send wakes, or that expire at the same time. */
const pulls = (ending: 'woken' | 'expired'): Row =>
  consumerRow(async (context) => {
    await openGroups(context, GROUPS);
    const endMs = Date.now() + 4_000;
    const waiting: Promise<{ readonly code: number }>[] = [];
    for (let group = 0; group < GROUPS; group++) {
      const client = context.connect();
      const suspendTimeoutMillis = ending === 'woken' ? 20_000 : Math.max(500, endMs - Date.now());
      const fields = { ...pollFields(context.name, group), suspendTimeoutMillis };
      waiting.push(...times(POLLS_PER_GROUP, () => client.call('PULL_MESSAGE', fields)));
      await received(context, client);
    }
    return async () => {
      if (ending === 'woken') await fill(context, 1, 1_000);
      for (const { code } of await Promise.all(waiting))
        if (code !== responseCode.SUCCESS && code !== responseCode.PULL_NOT_FOUND)
          throw new Error(`a pull failed with code ${code}`);
    };
  });

/** The pulls of 250 push consumers, each with four topics of eight queues and a retry topic. */
const MOVED = { groups: 250, pollsPerGroup: 33 };

/** A change of the leader sends all waiting pulls to the new one. */
const movedPulls = (via: 'leader' | 'follower'): Row =>
  consumerRow(
    async (context) => {
      const { cluster, leader, name } = context;
      const node = via === 'leader' ? leader : await cluster.follower();
      const allWaitAt = (at: typeof leader) =>
        cluster.eventually(
          'the polls wait at the leader',
          async () =>
            (await at.metric('raftmq_poll_waiting')) === MOVED.groups * MOVED.pollsPerGroup,
        );
      await openGroups(context, MOVED.groups);
      const clients = times(GROUPS, () => context.connect(node));
      const waiting: Promise<{ readonly code: number }>[] = [];
      for (let group = 0; group < MOVED.groups; group++) {
        const client = clients[group % clients.length]!;
        const fields = { ...pollFields(name, group), suspendTimeoutMillis: 20_000 };
        const pull = () => client.call('PULL_MESSAGE', fields).catch(() => ({ code: NaN }));
        waiting.push(...times(MOVED.pollsPerGroup, pull));
        await received(context, client);
      }
      await allWaitAt(leader);
      return async () => {
        await allWaitAt(await changeLeader(cluster));
        await fill(context, 1, 1);
        for (const { code } of await Promise.all(waiting))
          if (code !== responseCode.SUCCESS) throw new Error(`a pull ended with code ${code}`);
      };
    },
    { cluster: {}, elections: 1 },
  );

/** One message for the waiting receive calls of many groups. */
const wokenReceives = (groups: number, bodyBytes: number): Row =>
  consumerRow(async (context) => {
    const { cluster, leader, credentials, names } = context;
    const callers = times(32, () => cluster.grpc(leader, credentials));
    await openGroups(context, groups);
    const waiting: Promise<unknown>[] = [];
    await inParallel(groups, 128, (i) => {
      const grpc = callers[i % callers.length]!;
      const own = { ...names(), group: { name: `g-${i}` } };
      const longPollingTimeout = { seconds: 20 };
      waiting.push(streamed(grpc, 'ReceiveMessage', { ...own, ...RECEIVE, longPollingTimeout }));
      return grpcCall(grpc, 'UpdateOffset', own)();
    });
    return async () => {
      await Promise.all([fill(context, 1, bodyBytes), ...waiting]);
      for (const caller of callers) caller.close();
    };
  });

const pollsEnded = ({ cluster, leader }: ConsumerContext) =>
  cluster.eventually(
    'the polls end',
    async () => (await leader.metric('raftmq_poll_waiting')) === 0,
  );

async function closedRemoting(context: ConsumerContext) {
  const { remoting, credentials, name } = context;
  await openGroups(context, GROUPS);
  await received(context);
  for (let group = 0; group < GROUPS; group++) {
    const pairs = Object.entries(pollFields(name, group));
    const fields = Object.fromEntries(pairs.map(([key, value]) => [key, String(value)]));
    const request = signedRequest({ code: requestCode.PULL_MESSAGE, fields }, credentials);
    // The test client cannot wait for this many responses.
    const frame = encodeFrame(request, { opaque: 0, flag: frameFlag.ONE_WAY, compact: true });
    remoting.socket.write(Buffer.concat(times(POLLS_PER_GROUP, () => frame)));
    await received(context);
  }
  return () => {
    remoting.close();
    return pollsEnded(context);
  };
}

async function closedGrpc(context: ConsumerContext) {
  const { leader, credentials, names } = context;
  // A channel waits for its calls when it is closed, so a proxy ends the connection.
  const sockets: Socket[] = [];
  const proxy = createServer((client) => {
    const broker = connect(Number(leader.grpc.split(':').at(-1)), leader.host);
    for (const socket of [client, broker]) sockets.push(socket.on('error', () => undefined));
    client.pipe(broker).pipe(client);
    proxy.close();
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const grpc = new GrpcCaller(`127.0.0.1:${(proxy.address() as AddressInfo).port}`, credentials);
  await openGroups(context, GROUPS);
  for (let i = 0; i < GROUPS; i++) {
    const own = { ...names(), group: { name: `g-${i}` } };
    const request = { ...own, ...RECEIVE, longPollingTimeout: { seconds: 20 } };
    times(POLLS_PER_GROUP, () => grpc.open('ReceiveMessage', request));
    await grpcCall(grpc, 'GetOffset', own)();
  }
  return () => {
    grpc.close();
    for (const socket of sockets) socket.destroy();
    return pollsEnded(context);
  };
}

export const POLL_ROWS: Rows = {
  'remoting/PULL_MESSAGE:polls-woken': pulls('woken'),
  'remoting/PULL_MESSAGE:polls-expired': pulls('expired'),
  'remoting/PULL_MESSAGE:polls-moved': movedPulls('leader'),
  'remoting/PULL_MESSAGE:polls-moved-forwarded': movedPulls('follower'),
  'remoting/PULL_MESSAGE:polls-closed': consumerRow(closedRemoting),
  'grpc/ReceiveMessage:polls-woken': wokenReceives(2_000, 1_000),
  'grpc/ReceiveMessage:polls-woken-large': wokenReceives(32, 4_000_000),
  'grpc/ReceiveMessage:polls-closed': consumerRow(closedGrpc),
};
