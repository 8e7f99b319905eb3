/*
 * Opens many idle clients to one address, usually a load balancer. Like an SDK, each client has its
 * own connection with a silent Telemetry stream and periodic heartbeats.
 *
 *   npm run soak -- silent-clients [--endpoint 127.0.0.1:8081] [--clients 10000] [--minutes 5]
 *
 * Without `--endpoint`, it starts a cluster. Exits with code 0 only if all streams stayed open. Each
 * client needs one file descriptor here, and two at a load balancer.
 */
import { parseArgs } from 'node:util';
import { RpcChannel } from '@raftmq/rpc';
import { startCluster } from '../harness/index.js';

const HEARTBEAT_MS = 10_000;
const SERVICE = 'apache.rocketmq.v2.MessagingService';
const CONNECTING_AT_ONCE = 200;
const TIMEOUT_MS = 30_000;

const { values } = parseArgs({
  options: {
    endpoint: { type: 'string' },
    clients: { type: 'string', default: '10000' },
    minutes: { type: 'string', default: '5' },
  },
});
const clients = Number(values.clients);

const failures = new Map<string, number>();
let connected = 0;
let heartbeats = 0;

function failed(what: string, error: Error | null): void {
  // Removes ports and times, so that equal reasons are counted together.
  const reason = `${what}: ${error?.message ?? 'ended by the other side'}`.replace(/\d{4,}/g, '…');
  failures.set(reason, (failures.get(reason) ?? 0) + 1);
}

/** Connects, and resolves when the broker has responded on the stream. */
async function client(address: string, id: number): Promise<void> {
  const channel = new RpcChannel({ address, tls: null });
  const service = channel.service(SERVICE);
  const headers = { 'x-mq-client-id': `silent-${id}`, 'x-mq-language': 'RAFTMQ_NODE' };
  const telemetry = service.bidi<object, object>('Telemetry', { deadlineMs: null, headers });
  await new Promise<void>((resolve) => {
    let stands = false;
    telemetry.listen({
      message: () => {
        if (!stands) connected++;
        stands = true;
        resolve();
      },
      closed: (error) => {
        if (stands) connected--;
        failed('stream', error);
        resolve();
      },
    });
    telemetry.write({ settings: { clientType: 'PRODUCER', publishing: { topics: [] } } });
  });
  const beat = (): void => {
    const deadlineMs = Date.now() + TIMEOUT_MS;
    service.unary('Heartbeat', { clientType: 'PRODUCER' }, { deadlineMs, headers }).then(
      () => heartbeats++,
      (error: Error) => failed('heartbeat', error),
    );
  };
  setInterval(beat, HEARTBEAT_MS);
}

function print(): void {
  process.stdout.write(`${connected} of ${clients} streams stand, ${heartbeats} heartbeats\n`);
  for (const [reason, count] of failures) process.stdout.write(`  ${count} times ${reason}\n`);
}

async function main(): Promise<void> {
  const cluster = values.endpoint === undefined ? await startCluster({ dev: true }) : null;
  const address = values.endpoint ?? cluster!.node(0).grpc;
  const endsAt = Date.now() + Number(values.minutes) * 60_000;
  let next = 0;
  const connect = async (): Promise<void> => {
    while (next < clients) await client(address, next++);
  };
  await Promise.all(Array.from({ length: CONNECTING_AT_ONCE }, connect));
  print();
  while (Date.now() < endsAt) await new Promise((resolve) => setTimeout(resolve, 1_000));
  print();
  const code = connected === clients && failures.size === 0 ? 0 : 1;
  await cluster?.stop();
  process.exit(code);
}

void main();
