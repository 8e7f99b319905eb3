/**
 * RocketMQ's own benchmark programs and classic client against RaftMQ, and then against Apache RocketMQ with small heaps and with
 * those of its release, and the pulls against a server that does no work. Takes nine minutes, and 16 GiB of memory.
 *
 *   npm run build && node .build/test/bench/peers/classic.js [--write]
 *
 * Needs what main.ts needs. `--write` puts the table into docs/performance.md.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { say } from '../../say.js';
import { install } from './install.js';
import { runIsolated, workIsolated } from './isolated.js';
import { javaClient, started, useOf } from './loads.js';
import { serveOneAnswer } from './one-answer.js';
import { putInto, rounded } from './report.js';
import { java, RELEASED_HEAP, rocketMq, SYNC_GROUP, type System, SYSTEMS } from './systems.js';

const NAMESRV = '127.0.0.1:9876';
const producer = (name: string, topic: string, flags: string): string[] =>
  `org.apache.rocketmq.example.benchmark.${name} -n ${NAMESRV} -t ${topic} -s 1024 ${flags}`.split(
    ' ',
  );

/** Each program tells its rate every ten seconds. */
const LOADS: Readonly<Record<string, readonly string[]>> = {
  'single sends, 128 threads': producer('Producer', 'single', '-w 128'),
  'batches of 16, 64 threads': producer('BatchProducer', 'batches', '-w 64 -b 16'),
  'single pulls, 32 threads': ['Pulls', NAMESRV, 'batches', '1', '4'],
  'pulls of 16, 32 threads': ['Pulls', NAMESRV, 'batches', '16', '4'],
};
/** The rate that counts; those before it are for the compilers. */
const COUNTED_REPORT = 3;

const THEIRS = SYSTEMS['rocketmq']!;
const COMPARED: readonly System[] = [
  { ...SYSTEMS['raftmq-classic']!, title: 'RaftMQ' },
  { ...THEIRS, title: `${THEIRS.title}, heaps of 1 GiB` },
  {
    ...THEIRS,
    title: 'heaps of 8 GiB, as released',
    start: () => rocketMq(SYNC_GROUP, RELEASED_HEAP),
  },
];

interface Rate {
  readonly messagesPerSecond: number;
  readonly failed: number;
  /** For each message. */
  readonly serversCpuUs: number;
  readonly clientCpuUs: number;
}

interface Found {
  readonly rates: readonly Rate[];
  readonly memoryMb: number;
  readonly residentMb: number;
}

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
    return {
      messagesPerSecond: Number(told),
      failed: Number(/Send Failed: *(\d+)/.exec(line)?.[1] ?? 0),
      serversCpuUs: serversUs! / messages,
      clientCpuUs: clientUs! / messages,
    };
  }
  throw new Error(`${program[0]} ended before it had told its rate`);
}

async function measure(system: System): Promise<Found> {
  const servers = await started(system);
  const client = javaClient('Classic', system.address, 0);
  for (const topic of ['single', 'batches']) await client.create(topic);
  const found = { rates: [] as Rate[], memoryMb: 0, residentMb: 0 };
  for (const [name, program] of Object.entries(LOADS)) {
    found.rates.push(await rateOf(program, servers));
    say(`${system.title}, ${name}: ${found.rates.at(-1)!.messagesPerSecond}/s`);
    const { memoryMb, residentMb } = useOf(servers);
    found.memoryMb = Math.max(found.memoryMb, memoryMb);
    found.residentMb = Math.max(found.residentMb, residentMb);
  }
  return found;
}

/** By the place of their loads; null for sends. */
async function measureCeilings(): Promise<(Rate | null)[]> {
  await serveOneAnswer();
  const rates: (Rate | null)[] = [];
  for (const program of Object.values(LOADS))
    rates.push(program[0] === 'Pulls' ? await rateOf(program, [String(process.pid)]) : null);
  return rates;
}

function table([ours, ...theirs]: readonly Found[], ceilings: readonly (Rate | null)[]): string {
  const cell = ({ messagesPerSecond, failed, serversCpuUs, clientCpuUs }: Rate): string =>
    `${rounded(messagesPerSecond)}/s (${rounded(serversCpuUs)} + ${rounded(clientCpuUs)} µs)${failed > 0 ? `, ${failed} failed` : ''}`;
  const ratios = (our: number, of: (found: Found) => number): string =>
    theirs.map((found) => (our / of(found)).toFixed(2)).join(', ');
  const memory = (label: string, field: 'memoryMb' | 'residentMb'): string[] => [
    label,
    ...[ours!, ...theirs].map((found) => `${rounded(found[field])} MB`),
    ratios(ours![field], (found) => found[field]),
    '',
    '',
  ];
  return [
    ['', ...COMPARED.map(({ title }) => title), 'ratios', 'a server without work', 'its ratios'],
    ['---', '--:', '--:', '--:', '--:', '--:', '--:'],
    ...Object.keys(LOADS).map((name, i) => {
      const against = ({ messagesPerSecond }: Rate): string =>
        ratios(messagesPerSecond, ({ rates }) => rates[i]!.messagesPerSecond);
      const ceiling = ceilings[i] ?? null;
      return [
        name,
        ...[ours!, ...theirs].map(({ rates }) => cell(rates[i]!)),
        against(ours!.rates[i]!),
        ...(ceiling === null ? ['', ''] : [cell(ceiling), against(ceiling)]),
      ];
    }),
    memory('memory of all servers, without mapped files', 'memoryMb'),
    memory('with them', 'residentMb'),
  ]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

const { values } = parseArgs({
  // `isolated` is given by the program to itself.
  options: { write: { type: 'boolean' }, isolated: { type: 'string' } },
});
if (values.isolated === undefined) {
  install('Classic');
  const found = COMPARED.map((_, i) => runIsolated<Found>('--isolated', String(i)));
  const text = `${table(found, runIsolated('--isolated', 'ceilings'))}\n\nOne run on ${new Date().toISOString().slice(0, 10)}: ${availableParallelism()} cores for servers and client together.`;
  say(text);
  if (values.write === true) putInto('docs/performance.md', 'classic', text);
} else if (values.isolated === 'ceilings') workIsolated(measureCeilings);
else workIsolated(() => measure(COMPARED[Number(values.isolated)]!));
