/**
 * RocketMQ's own benchmark programs and classic client against RaftMQ, against Apache RocketMQ with small heaps and with those of its
 * release, and the pulls against a server that does no work. They take turns with each load, and stand still between: a shared machine
 * changes its speed within minutes. Takes seven minutes a round, and 16 GiB of memory.
 *
 *   npm run build && node .build/test/bench/peers/classic.js [--rounds 3] [--write]
 *
 * Needs what main.ts needs. `--write` puts the table into docs/performance.md.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { say } from '../../say.js';
import { install } from './install.js';
import { answerIsolated, startIsolated, workIsolated } from './isolated.js';
import { javaClient, started, useOf } from './loads.js';
import { serveOneAnswer } from './one-answer.js';
import { putInto, rounded } from './report.js';
import { java, RELEASED_HEAP, rocketMq, SYNC_GROUP, SYSTEMS } from './systems.js';

const NAMESRV = '127.0.0.1:9876';
const producer = (name: string, topic: string, flags: string): string[] =>
  `org.apache.rocketmq.example.benchmark.${name} -n ${NAMESRV} -t ${topic} -s 1024 ${flags}`.split(
    ' ',
  );

/** Each program tells its rate every ten seconds. */
const LOADS: Readonly<Record<string, (round: number) => readonly string[]>> = {
  'single sends, 128 threads': (round) => producer('Producer', `single${round}`, '-w 128'),
  'batches of 16, 64 threads': (round) =>
    producer('BatchProducer', `batches${round}`, '-w 64 -b 16'),
  'single pulls, 32 threads': (round) => ['Pulls', NAMESRV, `batches${round}`, '1', '4'],
  'pulls of 16, 32 threads': (round) => ['Pulls', NAMESRV, `batches${round}`, '16', '4'],
};
/** The rate that counts; those before it are for the compilers. */
const COUNTED_REPORT = 2;
/** For replicas that stood still to find each other. */
const WAKING_MS = 5_000;

const THEIRS = SYSTEMS['rocketmq']!;
const NO_WORK = 'a server without work';
/** In the order of their turns. */
const COMPARED = [
  {
    ...THEIRS,
    title: 'RocketMQ, heaps of 8 GiB',
    start: () => rocketMq(SYNC_GROUP, RELEASED_HEAP),
  },
  { ...SYSTEMS['raftmq-classic']!, title: 'RaftMQ' },
  { ...THEIRS, title: 'RocketMQ, heaps of 1 GiB' },
  { ...THEIRS, title: NO_WORK, start: serveOneAnswer },
];
const [RELEASED, OURS, SMALL, CEILING] = [0, 1, 2, 3];

interface Turn {
  readonly load: string;
  readonly round: number;
}

interface Rate {
  readonly messagesPerSecond: number;
  readonly failed: number;
  /** For each message. */
  readonly serversCpuUs: number;
  readonly clientCpuUs: number;
  /** Of the servers, at its end. */
  readonly memoryMb: number;
  readonly residentMb: number;
}

/** By load, by the place in {@link COMPARED}, by round. */
type Rates = ReadonlyMap<string, readonly Rate[][]>;

async function rateOf(program: readonly string[], servers: readonly string[]): Promise<Rate> {
  const child = spawn('java', java('Classic', ...program).slice(1), {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const look = (): number[] => [
    performance.now() / 1_000,
    ...[servers, [String(child.pid)]].map((pids) => useOf(pids).cpuUs),
  ];
  let [reports, before] = [0, look()];
  for await (const line of createInterface(child.stdout)) {
    const told = (/MPS: *(\d+)/.exec(line) ?? /Send TPS: *(\d+)/.exec(line))?.[1];
    if (told === undefined) continue;
    const [seconds, serversUs, clientUs] = look().map((now, i) => now - before[i]!);
    before = look();
    if (++reports < COUNTED_REPORT) continue;
    child.kill('SIGKILL');
    await once(child, 'exit');
    const messages = Number(told) * seconds!;
    const { memoryMb, residentMb } = useOf(servers);
    return {
      memoryMb,
      residentMb,
      messagesPerSecond: Number(told),
      failed: Number(/Send Failed: *(\d+)/.exec(line)?.[1] ?? 0),
      serversCpuUs: serversUs! / messages,
      clientCpuUs: clientUs! / messages,
    };
  }
  throw new Error(`${program[0]} ended before it had told its rate`);
}

async function serve(place: number, rounds: number): Promise<never> {
  const system = COMPARED[place]!;
  const servers = await started(system);
  if (place === CEILING) servers.push(String(process.pid));
  else {
    const client = javaClient('Classic', system.address, 0);
    for (let round = 0; round < rounds; round++)
      for (const topic of ['single', 'batches']) await client.create(`${topic}${round}`);
  }
  // Without load RocketMQ takes a quarter of a core.
  const signal = (name: 'SIGSTOP' | 'SIGCONT'): void => {
    for (const pid of place === CEILING ? [] : servers)
      if (existsSync(`/proc/${pid}`)) process.kill(Number(pid), name);
  };
  signal('SIGSTOP');
  return answerIsolated(async ({ load, round }: Turn) => {
    signal('SIGCONT');
    if (place !== CEILING) await pause(WAKING_MS);
    return rateOf(LOADS[load]!(round), servers).finally(() => signal('SIGSTOP'));
  });
}

async function measure(rounds: number): Promise<Rates> {
  const asks = [];
  for (const place of COMPARED.keys())
    asks.push(await startIsolated<Turn, Rate>('--isolated', String(place)));
  const rates = new Map(Object.keys(LOADS).map((load) => [load, COMPARED.map((): Rate[] => [])]));
  for (let round = 0; round < rounds; round++)
    for (const [load, byPlace] of rates)
      for (const [place, ask] of asks.entries()) {
        if (place === CEILING && LOADS[load]!(round)[0] !== 'Pulls') continue;
        const rate = await ask({ load, round });
        byPlace[place]!.push(rate);
        say(`round ${round + 1}, ${load}, ${COMPARED[place]!.title}: ${rate.messagesPerSecond}/s`);
      }
  return rates;
}

function table(rates: Rates): string {
  /** The middle one of the rounds; of two the better. */
  const cell = (rounds: readonly Rate[]): string => {
    const rate = [...rounds].sort((a, b) => a.messagesPerSecond - b.messagesPerSecond)[
      rounds.length >> 1
    ];
    if (rate === undefined) return '';
    const { messagesPerSecond, failed, serversCpuUs, clientCpuUs } = rate;
    return `${rounded(messagesPerSecond)}/s (${rounded(serversCpuUs)} + ${rounded(clientCpuUs)} µs)${failed > 0 ? `, ${failed} failed` : ''}`;
  };
  const ratios = (these: readonly Rate[], those: readonly Rate[]): string =>
    these
      .map((rate, i) => (rate.messagesPerSecond / those[i]!.messagesPerSecond).toFixed(2))
      .join(', ');
  const memory = (label: string, field: 'memoryMb' | 'residentMb'): string[] => {
    const mb = [OURS, SMALL, RELEASED].map((place) =>
      Math.max(
        ...[...rates.values()].flatMap((byPlace) => byPlace[place]!.map((rate) => rate[field])),
      ),
    );
    const shares = mb.slice(1).map((theirs) => (mb[0]! / theirs).toFixed(2));
    return [label, ...mb.map((one) => `${rounded(one)} MB`), '', ...shares, ''];
  };
  const places = [OURS, SMALL, RELEASED, CEILING];
  const head = ['', ...places.map((place) => COMPARED[place]!.title)];
  head.push('RaftMQ to 1 GiB', 'RaftMQ to 8 GiB', 'without work to 1 GiB');
  return [
    head,
    head.map((_, i) => (i === 0 ? '---' : '--:')),
    ...[...rates].map(([load, of]) => [
      load,
      ...places.map((place) => cell(of[place]!)),
      ratios(of[OURS]!, of[SMALL]!),
      ratios(of[OURS]!, of[RELEASED]!),
      ratios(of[CEILING]!, of[SMALL]!),
    ]),
    memory('most memory of all servers, without mapped files', 'memoryMb'),
    memory('with them', 'residentMb'),
  ]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    write: { type: 'boolean' },
    // Given by the program to itself.
    isolated: { type: 'string' },
  },
});
const rounds = Number(values.rounds);
if (values.isolated === undefined) {
  install('Classic');
  void measure(rounds).then((rates) => {
    const text = `${table(rates)}\n\n${rounds} rounds on ${new Date().toISOString().slice(0, 10)}, with ${THEIRS.title}: ${availableParallelism()} cores for servers and client together.`;
    say(text);
    if (values.write === true) putInto('docs/performance.md', 'classic', text);
    process.exit();
  });
} else workIsolated(() => serve(Number(values.isolated), rounds));
