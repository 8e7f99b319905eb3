/*
 * Measures how much a tenant that floods at ten times its quota raises the send latency of another
 * tenant, on both protocols. Exits with code 1 if a send of that other tenant is refused.
 *
 *   npm run bench -- noisy-tenant [--quota 500] [--rate 400] [--rounds 4] [--seconds 5] [--replicas 3] [--json]
 *
 * Both tenants are users of a cluster that enforces access control, and send single messages of
 * 1 KiB to the leader at a fixed rate, whatever the responses are. The noisy tenant runs in its own
 * process. Turns alternate: it is idle, sends at its quota, and sends at ten times its quota. The
 * result compares the medians of the turns; the default takes about two and a half minutes.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { constants, setPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { isMqError } from '@raftmq/base';
import { AdminClient, Producer } from '@raftmq/client';
import { responseCode } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../harness/index.js';
import { median, percentile } from '../percentile.js';
import { sendFields, TestRemotingClient } from '../harness/remoting-client.js';

const PROTOCOLS = ['grpc', 'remoting'] as const;
const TENANTS = ['quiet', 'noisy'] as const;
/** The noisy tenant's rate, in multiples of its quota. */
const FACTORS = { idle: 0, within: 1, flood: 10 };
/** The start of a turn is not measured: a quota admits a burst of one second. */
const LEAD_IN_MS = 1_000;
const BODY = Buffer.alloc(1_024, 'x');
/** Beyond this, the load skips sends: the broker has slowed the tenant down. */
const IN_FLIGHT_MAX = 2_000;

interface Turn {
  readonly protocol: (typeof PROTOCOLS)[number];
  readonly tenant: (typeof TENANTS)[number];
  readonly address: string;
  readonly perSecond: number;
  readonly seconds: number;
}

interface TurnResult {
  readonly stored: number;
  readonly refused: number;
  readonly skipped: number;
  readonly p99Ms: number;
}

/** Resolves to false if a quota refused the message. */
type Send = () => Promise<boolean>;

const credentialsOf = (name: string): { accessKey: string; secretKey: string } => ({
  accessKey: name,
  secretKey: `dummy-password-of-${name}`,
});
const senders = new Map<string, Send>();
const closers: (() => unknown)[] = [];

async function connect({ protocol, tenant, address }: Turn): Promise<Send> {
  const credentials = credentialsOf(tenant);
  if (protocol === 'remoting') {
    const client = new TestRemotingClient(address, credentials);
    closers.push(() => client.socket.destroy());
    return async () => {
      const { code, remark } = await client.call('SEND_MESSAGE_V2', sendFields(tenant), BODY);
      if (code !== responseCode.SUCCESS && code !== responseCode.SYSTEM_BUSY)
        throw new Error(`a send failed with code ${code}: ${remark}`);
      return code === responseCode.SUCCESS;
    };
  }
  const producer = new Producer({
    endpoints: address,
    credentials,
    topics: [tenant],
    requestTimeoutMs: 30_000,
    attemptsMax: 1,
    batchMessagesMax: 1,
    inFlightMax: IN_FLIGHT_MAX,
  });
  closers.push(() => producer.close());
  await producer.start();
  return () =>
    producer.send({ topic: tenant, body: BODY }).then(
      () => true,
      (error: unknown) => {
        if (isMqError(error) && error.code === 'TOO_MANY_REQUESTS') return false;
        throw error;
      },
    );
}

async function runTurn(turn: Turn): Promise<TurnResult> {
  const send = senders.get(turn.protocol) ?? (await connect(turn));
  senders.set(turn.protocol, send);
  const latenciesMs: number[] = [];
  let issued = 0;
  let inFlight = 0;
  let refused = 0;
  let skipped = 0;
  const startMs = performance.now();
  const endMs = startMs + LEAD_IN_MS + turn.seconds * 1_000;
  const issue = async (): Promise<void> => {
    const sentMs = performance.now();
    inFlight++;
    const isStored = await send();
    const doneMs = performance.now();
    if (doneMs >= startMs + LEAD_IN_MS && doneMs < endMs) {
      if (isStored) latenciesMs.push(doneMs - sentMs);
      else refused++;
    }
    inFlight--;
  };
  for (let elapsedMs = 0; startMs + elapsedMs < endMs;) {
    for (; issued < (elapsedMs * turn.perSecond) / 1_000; issued++) {
      if (inFlight < IN_FLIGHT_MAX) void issue();
      else skipped++;
    }
    await sleep(turn.perSecond === 0 ? 100 : 1);
    elapsedMs = performance.now() - startMs;
  }
  while (inFlight > 0) await sleep(10);
  const p99Ms = percentile(latenciesMs, 0.99);
  return { stored: latenciesMs.length, refused, skipped, p99Ms };
}

async function addTenants({ endpoints, credentials }: Cluster, quota: number): Promise<void> {
  const admin = new AdminClient({ endpoints, credentials });
  closers.push(() => admin.close());
  for (const name of TENANTS) {
    await admin.topics.create({ name, type: 'NORMAL', queues: 4, permission: 6 });
    const acl = [{ resource: `Topic:${name}`, actions: ['Pub' as const] }];
    await admin.access.createUser({ name, password: credentialsOf(name).secretKey, acl });
  }
  await admin.quotas.set('user', 'noisy', { sendMessagesPerSecond: quota });
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      quota: { type: 'string', default: '500' },
      rate: { type: 'string', default: '400' },
      rounds: { type: 'string', default: '4' },
      seconds: { type: 'string', default: '5' },
      replicas: { type: 'string', default: '3' },
      json: { type: 'boolean', default: false },
    },
  });
  const quota = Number(values.quota);
  const seconds = Number(values.seconds);
  const cluster = await startCluster({
    dev: true,
    secure: true,
    replicas: Number(values.replicas),
  });
  const child = fork(__filename, ['noisy'], { execArgv: ['--single-threaded-gc'] });
  // A real tenant has a machine of its own, and does not take CPU time from the brokers.
  setPriority(child.pid!, constants.priority.PRIORITY_LOW);
  child.once('exit', (code) => code === 0 || child.emit('error', new Error('the load failed')));
  try {
    await addTenants(cluster, quota);
    const address = (await cluster.leader()).grpc;
    for (const protocol of PROTOCOLS) {
      const both = async (factor: number): Promise<[quiet: TurnResult, noisy: TurnResult]> => {
        const turn = { protocol, address, seconds };
        child.send({ ...turn, tenant: 'noisy', perSecond: quota * factor } satisfies Turn);
        const [quiet, [noisy]] = await Promise.all([
          runTurn({ ...turn, tenant: 'quiet', perSecond: Number(values.rate) }),
          once(child, 'message') as Promise<[TurnResult]>,
        ]);
        if (quiet.refused > 0) throw new Error(`${quiet.refused} quiet sends were refused`);
        return [quiet, noisy];
      };
      // Warms up both processes and the brokers.
      await both(FACTORS.flood);
      const turns: Record<keyof typeof FACTORS, [TurnResult, TurnResult][]> = {
        idle: [],
        within: [],
        flood: [],
      };
      for (let round = 0; round < Number(values.rounds); round++)
        for (const name of ['idle', 'within', 'flood'] as const)
          turns[name].push(await both(FACTORS[name]));
      const p99Of = (name: keyof typeof FACTORS): number =>
        Number(median(turns[name].map(([quiet]) => quiet.p99Ms)).toFixed(2));
      const rateOf = (count: 'stored' | 'refused' | 'skipped'): number =>
        Math.round(median(turns.flood.map(([, noisy]) => noisy[count] / seconds)));
      const p99Ms = { idle: p99Of('idle'), within: p99Of('within'), flood: p99Of('flood') };
      const ratio = Number((p99Ms.flood / p99Ms.idle).toFixed(2));
      const perSecond = {
        stored: rateOf('stored'),
        refused: rateOf('refused'),
        skipped: rateOf('skipped'),
      };
      process.stdout.write(
        values.json
          ? `${JSON.stringify({ protocol, p99Ms, ratio, perSecond })}\n`
          : `${protocol.padEnd(8)} p99 of the quiet tenant: ${p99Ms.idle} ms alone, ${p99Ms.within} ms beside ${quota}/s, ${p99Ms.flood} ms beside the flood: ${ratio} times\n` +
              `         the flood per second: ${perSecond.stored} stored, ${perSecond.refused} refused, ${perSecond.skipped} held back\n`,
      );
    }
  } finally {
    if (child.connected) child.disconnect();
    await Promise.all(closers.map((close) => close()));
    await cluster.stop();
  }
}

if (process.argv[2] === 'noisy') {
  process.on('message', (turn: Turn) => void runTurn(turn).then((done) => process.send!(done)));
  process.on('disconnect', () => process.exit(0));
} else
  main().catch((error: unknown) => {
    process.stderr.write(`${String((error as Error).stack ?? error)}\n`);
    process.exitCode = 1;
  });
