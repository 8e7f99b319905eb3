/*
 * Measures what access control costs: the CPU time of the brokers per single send of 1 KiB, in an
 * open cluster and in one that enforces 1,000 ACL entries. Both clusters run at once and take
 * alternating turns, so that noise affects both. The limits are 10% for gRPC and 20% for remoting.
 *
 *   npm run bench -- access-control [--replicas 3] [--rounds 41] [--seconds 0.5] [--in-flight 64]
 */
import { parseArgs } from 'node:util';
import { AdminClient, type AclEntryInput, type ClientCredentials } from '@raftmq/client';
import { peekStatusCode } from '@raftmq/protocol';
import { loadService, RemotingClient, RpcChannel } from '@raftmq/rpc';
import { DevCluster } from '@raftmq/simulator';
import { MESSAGING, signedHeaders } from '../integration/grpc-caller.js';
import { say } from '../say.js';
import { remotingSend } from './remoting-send.js';
import { median, takeTurns } from './turns.js';

const { values } = parseArgs({
  options: {
    replicas: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '41' },
    seconds: { type: 'string', default: '0.5' },
    'in-flight': { type: 'string', default: '64' },
  },
});

const TOPIC = 'tenant-7-orders';
const ENTRIES = 1_000;
const BODY = Buffer.alloc(1_024, 'x');
const APP: ClientCredentials = { accessKey: 'app', secretKey: 'dummy-password-of-app' };
const LIMITS_PERCENT = { gRPC: 10, remoting: 20 };
const WARM_UP_ROUNDS = 8;

type Protocol = keyof typeof LIMITS_PERCENT;
type Senders = Record<Protocol, () => Promise<void>>;

const closers: (() => unknown)[] = [];
let sent = 0;
const nextId = (): string => (sent++).toString(16).padStart(32, '0');

/** Names and prefixes. The entry that decides is a prefix with an address range. */
function entries(): AclEntryInput[] {
  const others = Array.from({ length: ENTRIES - 1 }, (_, i): AclEntryInput => {
    const resource = i % 2 === 0 ? `Topic:other-${i}` : `Topic:tenant-${i + 10}-*`;
    return { resource, actions: ['Pub'], decision: i % 5 === 0 ? 'Deny' : 'Allow' };
  });
  return [
    ...others,
    { resource: 'Topic:tenant-7-*', actions: ['Pub'], sourceIps: ['127.0.0.0/8'] },
  ];
}

async function sendersOf(cluster: DevCluster): Promise<Senders> {
  const { endpoints, credentials: adminCredentials } = cluster;
  const credentials = adminCredentials === null ? null : APP;
  const admin = new AdminClient({
    endpoints,
    ...(adminCredentials && { credentials: adminCredentials }),
  });
  closers.push(() => admin.close());
  await admin.topics.create({ name: TOPIC, type: 'NORMAL', queues: 8, permission: 6 });
  if (credentials !== null)
    await admin.access.createUser({ name: APP.accessKey, password: APP.secretKey, acl: entries() });
  const { grpc: address } = await cluster.leader();
  const channel = new RpcChannel({ address, tls: null });
  const remoting = new RemotingClient({ credentials });
  closers.push(() => (channel.close(), remoting.close()));
  const method = loadService(MESSAGING).get('SendMessage')!;
  const headers = { ...signedHeaders(credentials), 'x-mq-client-id': 'bench' };
  return {
    async gRPC() {
      const message = {
        topic: { name: TOPIC },
        systemProperties: { messageId: nextId() },
        body: BODY,
      };
      const request = method.request.encode({ messages: [message] });
      const response = await channel.unary(method.path, request, { deadlineMs: null, headers });
      if (peekStatusCode(response) !== 20000) throw new Error(`a send failed: ${String(response)}`);
    },
    remoting: () => remotingSend(remoting, address, { topic: TOPIC, sequence: sent++, body: BODY }),
  };
}

async function cpuSeconds(cluster: DevCluster): Promise<number> {
  let total = 0;
  for (const { metrics } of cluster.brokers()) {
    const page = await (await fetch(`http://${metrics}/metrics`)).text();
    total += Number(/^process_cpu_seconds_total (\S+)$/m.exec(page)![1]);
  }
  return total;
}

/**
 * Sends in waves of a fixed size, so that both clusters commit equally large batches.
 * @returns microseconds of CPU time per message
 */
async function turn(cluster: DevCluster, send: () => Promise<void>): Promise<number> {
  const [before, first] = [await cpuSeconds(cluster), sent];
  const endMs = performance.now() + 1_000 * Number(values.seconds);
  while (performance.now() < endMs)
    await Promise.all(Array.from({ length: Number(values['in-flight']) }, send));
  return (1e6 * ((await cpuSeconds(cluster)) - before)) / (sent - first);
}

async function main(): Promise<void> {
  const sides: { cluster: DevCluster; senders: Senders }[] = [];
  for (const secure of [false, true]) {
    const cluster = await DevCluster.start({ secure, replicas: Number(values.replicas) });
    closers.push(() => cluster.stop());
    sides.push({ cluster, senders: await sendersOf(cluster) });
  }
  for (const protocol of Object.keys(LIMITS_PERCENT) as Protocol[]) {
    const costsOf = (rounds: number): Promise<number[][]> =>
      takeTurns(sides, rounds, ({ cluster, senders }) => turn(cluster, senders[protocol]));
    await costsOf(WARM_UP_ROUNDS);
    const [open = [], secured = []] = await costsOf(Number(values.rounds));
    const percents = secured.map((cost, i) => 100 * (cost / open[i]! - 1));
    say(
      `${protocol}: ${median(open).toFixed(1)} µs open, ${median(secured).toFixed(1)} µs secured; ` +
        `${median(percents).toFixed(1)}% more, limit ${LIMITS_PERCENT[protocol]}% ` +
        `(rounds: ${percents.map((percent) => percent.toFixed(0)).join(' ')})`,
    );
    if (median(percents) > LIMITS_PERCENT[protocol]) process.exitCode = 1;
  }
}

void main().finally(async () => {
  for (const close of closers.reverse()) await close();
});
