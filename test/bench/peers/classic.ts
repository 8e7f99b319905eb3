/**
 * RocketMQ's own benchmark programs and classic client against RaftMQ, and then against Apache RocketMQ. Takes six minutes.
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
import { putInto, rounded } from './report.js';
import { java, type System, SYSTEMS } from './systems.js';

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

function table(ours: Found, theirs: Found): string {
  const cell = ({ messagesPerSecond, failed, serversCpuUs, clientCpuUs }: Rate): string =>
    `${rounded(messagesPerSecond)}/s (${rounded(serversCpuUs)} + ${rounded(clientCpuUs)} µs)${failed > 0 ? `, ${failed} failed` : ''}`;
  const ratio = (a: number, b: number): string => (a / b).toFixed(2);
  const memory = (label: string, field: 'memoryMb' | 'residentMb'): string[] => [
    label,
    ...[ours, theirs].map((found) => `${rounded(found[field])} MB`),
    ratio(ours[field], theirs[field]),
    '',
  ];
  return [
    ['', 'RaftMQ', SYSTEMS['rocketmq']!.title, 'ratio', 'with servers that cost nothing'],
    ['---', '--:', '--:', '--:', '--:'],
    ...Object.keys(LOADS).map((name, i) => {
      const [our, their] = [ours.rates[i]!, theirs.rates[i]!];
      const clientAlone = (availableParallelism() * 1e6) / our.clientCpuUs;
      const ratios = [our.messagesPerSecond, clientAlone].map((rate) =>
        ratio(rate, their.messagesPerSecond),
      );
      return [name, cell(our), cell(their), ...ratios];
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
  const [ours, theirs] = ['raftmq-classic', 'rocketmq'].map((name) =>
    runIsolated<Found>('--isolated', name),
  );
  const text = `${table(ours!, theirs!)}\n\nOne run on ${new Date().toISOString().slice(0, 10)}: ${availableParallelism()} cores for servers and client together.`;
  say(text);
  if (values.write === true) putInto('docs/performance.md', 'classic', text);
} else workIsolated(() => measure(SYSTEMS[values.isolated!]!));
