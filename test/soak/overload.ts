/*
 * Checks backpressure: three replicas in containers with little memory get twice the load that they
 * can handle, from clients that do not slow down.
 *
 *   npm run soak -- overload [--seconds 600] [--memory-mib 512] [--size 65536] [--image NAME]
 *
 * Needs Linux and Docker with Compose. Exits with code 0 only if no broker exited, rejections were
 * counted, sends continued, and afterwards the group rejects nothing and has about its former
 * throughput.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text as textOf } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { Producer } from '@raftmq/client';
import { buildImage, composeUp, docker, containerOf, inspect } from './docker/containers.js';
import { bench, BODIES_ONLY, compareReplicas, secondsSince, verdict } from './programs.js';
import { say } from '../say.js';

const BROKERS = ['broker-a-0', 'broker-a-1', 'broker-a-2'];
/** Each client has one connection. With few connections, TCP flow control would limit the load. */
const CLIENTS = 200;
const TOPIC = 'bench';
const CALM = '20s';
/** The variation between two runs on one machine. */
const AFTERWARDS_SHARE_MIN = 0.8;
/** A higher ratio means that the baseline was slowed down, so the overload was too small. */
const AFTERWARDS_SHARE_MAX = 1.5;
/** A broker also has to read the requests that it rejects. */
const MEANWHILE_SHARE_MIN = 0.4;
const REPORT_INTERVAL_MS = 30_000;

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '600' },
    'memory-mib': { type: 'string', default: '512' },
    size: { type: 'string', default: '65536' },
    image: { type: 'string' },
  },
});

/** Sends at a fixed rate without retries, and returns the number of sends by outcome. */
async function flood(
  endpoints: string,
  messagesPerSecond: number,
): Promise<ReadonlyMap<string, number>> {
  const options = {
    endpoints,
    topics: [TOPIC],
    attemptsMax: 1,
    batchMessagesMax: 1,
    inFlightMax: 1_000,
  };
  const producers = Array.from({ length: CLIENTS }, () => new Producer(options));
  for (const producer of producers) await producer.start();
  const message = { topic: TOPIC, body: Buffer.alloc(Number(values.size), 'x') };
  const outcomes = new Map<string, number>();
  const count = (outcome: string): void =>
    void outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  const all = Number(values.seconds) * messagesPerSecond;
  for (let sent = 0, startMs = performance.now(); sent < all; await pause(5))
    for (const due = Math.min(all, secondsSince(startMs) * messagesPerSecond); sent < due; sent++)
      producers[sent % CLIENTS]!.send(message).then(
        () => count('taken'),
        (error: unknown) => count(errorText(error).replace(/\d+/g, 'N').slice(0, 100)),
      );
  await Promise.all(producers.map((producer) => producer.close()));
  return outcomes;
}

/** Calls that the brokers at these addresses have refused, by their metrics. */
async function refusals(addresses: readonly string[]): Promise<number> {
  let count = 0;
  for (const address of addresses) {
    const [response] = (await once(
      get(`http://${address}:5557/metrics`, { agent: false }),
      'response',
    )) as [IncomingMessage];
    const text = await textOf(response);
    for (const [, value] of text.matchAll(
      /^raftmq_rpc_(?:calls_refused_total.*|requests_total\S*code="TOO_MANY_REQUESTS"\S*) (\d+)/gm,
    ))
      count += Number(value);
  }
  return count;
}

/**
 * The peak memory of each process.
 *
 * @throws if a process has exited
 */
async function peaksMib(): Promise<string> {
  const all = await Promise.all(
    BROKERS.map((one) => docker('exec', containerOf(one), 'grep', 'VmHWM', '/proc/1/status')),
  );
  return all.map((line) => Math.round(Number(line.replace(/\D/g, '')) / 1_024)).join(', ');
}

async function allRun(): Promise<boolean> {
  const states = await Promise.all(
    BROKERS.map((one) => inspect(one, '{{.State.Status}} OOMKilled={{.State.OOMKilled}}')),
  );
  const well = states.every((state) => state === 'running OOMKilled=false');
  if (!well) verdict(false, `a broker has ended: ${states.join(', ')}`);
  return well;
}

async function main(): Promise<void> {
  process.env['MEMORY_MIB'] = values['memory-mib'];
  await composeUp(
    values.image ?? (await buildImage()),
    BROKERS,
    'test/soak/docker/small-memory.yaml',
  );
  const addresses = await Promise.all(
    BROKERS.map((one) => inspect(one, '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}')),
  );
  const load = {
    endpoints: addresses.map((one, id) => `${one}:${8081 + id}`).join(';'),
    topic: TOPIC,
    size: values.size,
    ...BODIES_ONLY,
  };
  await bench('produce', { ...load, duration: '10s' });
  const before = (await bench('produce', { ...load, duration: CALM })).messagesPerSecond;
  const rate = Math.ceil(2 * before);
  say(
    `it carries ${before} messages/s of ${values.size} bytes; now ${rate}/s for ${values.seconds} s`,
  );

  const startMs = performance.now();
  const overload = flood(load.endpoints, rate);
  for (let over = false; !over;) {
    over = await Promise.race([
      overload.then(() => true),
      pause(REPORT_INTERVAL_MS, false, { ref: false }),
    ]);
    if (!(await allRun())) process.exit();
    say(
      `${secondsSince(startMs).toFixed(0)} s: ${await refusals(addresses)} refusals, at most ${await peaksMib()} MiB`,
    );
  }
  for (const [outcome, count] of await overload) say(`${String(count).padStart(9)} ${outcome}`);
  const taken = ((await overload).get('taken') ?? 0) / Number(values.seconds);
  verdict(
    taken >= MEANWHILE_SHARE_MIN * before,
    `meanwhile ${taken.toFixed(0)} messages/s, ${Math.round((100 * taken) / before)} % of before`,
  );
  const refused = await refusals(addresses);
  verdict(refused > 0, `the brokers counted ${refused} refusals`);

  await compareReplicas(load.endpoints);
  const { failed, messagesPerSecond } = await bench('produce', { ...load, duration: CALM });
  verdict(
    failed === 0 &&
      messagesPerSecond >= AFTERWARDS_SHARE_MIN * before &&
      messagesPerSecond <= AFTERWARDS_SHARE_MAX * before,
    `afterwards ${messagesPerSecond} messages/s, ${Math.round((100 * messagesPerSecond) / before)} % of before; ${failed} failed`,
  );
  if (await allRun())
    verdict(
      true,
      `no broker ended; they had at most ${await peaksMib()} MiB of ${values['memory-mib']}`,
    );
}

// Node.js exits with code 0 when it waits for a promise that can never settle.
process.once('beforeExit', () => verdict(false, 'the program did not come to its end'));
void main().then(() => process.exit());
