/*
 * Measures what access control costs: the CPU time of the brokers per single send of 1 KiB, in an
 * open cluster and in one that enforces 1,000 ACL entries. Both clusters run at once and take
 * alternating turns, so that noise affects both. Exits with code 1 if a protocol exceeds its budget.
 *
 * The remoting protocol prescribes an HMAC-SHA1 of each request, whose cost depends on whether the
 * processor has SHA instructions. A third side of each round measures that HMAC, and it is subtracted.
 * Nothing is subtracted for gRPC, where all requests of a turn have the same signature.
 *
 * A broker's CPU time per message falls as the rate rises, so both clusters must get the same load:
 * a turn has a fixed number of messages, and its requests are encoded and signed before it starts.
 * Two processes of one build also differ by a few percent, so the clusters are started several times.
 *
 *   npm run bench -- access-control [--replicas 3] [--starts 3] [--rounds 21] [--waves 80]
 *     [--in-flight 64]
 */
import { parseArgs } from 'node:util';
import { AdminClient, type AclEntryInput, type ClientCredentials } from '@raftmq/client';
import { peekStatusCode } from '@raftmq/protocol';
import { loadService, RemotingClient, RpcChannel, signedRequest } from '@raftmq/rpc';
import { BUDGETS } from '../budgets.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { median } from '../percentile.js';
import { MESSAGING, signedHeaders } from '../harness/grpc-caller.js';
import { say } from '../say.js';
import { verdict } from '../soak/programs.js';
import { bareHmac, overheadPercent, type Round } from './access-cost.js';
import { remotingSend, sendRequestOf } from './remoting-send.js';
import { cpuUsOf, takeTurns } from './turns.js';

const { values } = parseArgs({
  options: {
    replicas: { type: 'string', default: '3' },
    starts: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '21' },
    waves: { type: 'string', default: '80' },
    'in-flight': { type: 'string', default: '64' },
  },
});

const TOPIC = 'tenant-7-orders';
const ENTRIES = 1_000;
const BODY = Buffer.alloc(1_024, 'x');
const APP: ClientCredentials = { accessKey: 'app', secretKey: 'dummy-password-of-app' };
const LIMITS_PERCENT = {
  gRPC: BUDGETS.grpcAccessControlCpuPercentMax,
  remoting: BUDGETS.remotingAccessControlCpuPercentMax,
};
const WARM_UP_ROUNDS = 8;

type Protocol = keyof typeof LIMITS_PERCENT;
const PROTOCOLS = Object.keys(LIMITS_PERCENT) as Protocol[];
/** Each function prepares one request, and returns the function that sends it. */
type Senders = Record<Protocol, () => () => Promise<void>>;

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

async function sendersOf(cluster: Cluster): Promise<Senders> {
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
  const remoting = new RemotingClient();
  closers.push(() => (channel.close(), remoting.close()));
  const method = loadService(MESSAGING).get('SendMessage')!;
  const headers = { ...signedHeaders(credentials), 'x-mq-client-id': 'bench' };
  return {
    gRPC() {
      const message = {
        topic: { name: TOPIC },
        systemProperties: { messageId: nextId() },
        body: BODY,
      };
      const request = method.request.encode({ messages: [message] });
      return async () => {
        const response = await channel.unary(method.path, request, { deadlineMs: null, headers });
        if (peekStatusCode(response) !== 20000)
          throw new Error(`a send failed: ${String(response)}`);
      };
    },
    remoting() {
      const unsigned = sendRequestOf({ topic: TOPIC, sequence: sent++, body: BODY });
      const request = credentials === null ? unsigned : signedRequest(unsigned, credentials);
      return () => remotingSend(remoting, address, request);
    },
  };
}

/**
 * Sends in waves of a fixed size, so that both clusters commit equally large batches.
 * @returns microseconds of CPU time per message
 */
async function turn(cluster: Cluster, prepare: Senders[Protocol]): Promise<number> {
  const waves = Array.from({ length: Number(values.waves) }, () =>
    Array.from({ length: Number(values['in-flight']) }, prepare),
  );
  const beforeUs = cpuUsOf(cluster.brokers());
  for (const wave of waves) await Promise.all(wave.map((send) => send()));
  return (cpuUsOf(cluster.brokers()) - beforeUs) / waves.flat().length;
}

/** @returns microseconds of CPU time per message, for as many HMACs as a turn has messages */
function hmacTurn(protocol: Protocol): number {
  if (protocol === 'gRPC') return 0;
  const request = signedRequest(sendRequestOf({ topic: TOPIC, sequence: sent, body: BODY }), APP);
  const sign = bareHmac(APP.secretKey, request);
  const count = Number(values.waves) * Number(values['in-flight']);
  const before = process.cpuUsage();
  for (let i = 0; i < count; i++) sign();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

/** Starts a cluster, and returns the function that runs one turn on it. */
async function startSide(secure: boolean): Promise<(protocol: Protocol) => Promise<number>> {
  const cluster = await startCluster({ dev: true, secure, replicas: Number(values.replicas) });
  closers.push(() => cluster.stop());
  const senders = await sendersOf(cluster);
  return (protocol) => turn(cluster, senders[protocol]);
}

/** Starts both clusters, and adds their rounds to `costs`. */
async function measure(costs: Record<Protocol, Round[]>): Promise<void> {
  const sides = [await startSide(false), hmacTurn, await startSide(true)];
  for (const protocol of PROTOCOLS) {
    const costsOf = (count: number): Promise<number[][]> =>
      takeTurns(sides, count, async (side) => side(protocol));
    await costsOf(WARM_UP_ROUNDS);
    const [open = [], hmac = [], secured = []] = await costsOf(Number(values.rounds));
    const rounds = open.map((openUs, i) => ({ openUs, hmacUs: hmac[i]!, securedUs: secured[i]! }));
    say(`  ${protocol}: ${overheadPercent(rounds).toFixed(1)}% more`);
    costs[protocol].push(...rounds);
  }
}

async function main(): Promise<void> {
  const costs: Record<Protocol, Round[]> = { gRPC: [], remoting: [] };
  for (let start = 1; start <= Number(values.starts); start++) {
    say(`start ${start} of ${values.starts}`);
    try {
      await measure(costs);
    } finally {
      for (const close of closers.splice(0).reverse()) await close();
    }
  }
  for (const protocol of PROTOCOLS) {
    const rounds = costs[protocol];
    const us = (side: keyof Round): string => median(rounds.map((one) => one[side])).toFixed(1);
    const percent = overheadPercent(rounds);
    verdict(
      percent <= LIMITS_PERCENT[protocol],
      `${protocol}: ${us('openUs')} µs open, ${us('securedUs')} µs secured, of which ${us('hmacUs')} µs ` +
        `for the HMAC; ${percent.toFixed(1)}% more without it, limit ${LIMITS_PERCENT[protocol]}%`,
    );
  }
}

void main();
