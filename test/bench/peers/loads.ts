import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { say } from '../../say.js';
import { bench, type BenchResult } from '../../soak/programs.js';
import { type JavaClient } from './install.js';
import { java, type System } from './systems.js';

/** Flags of `raftmq bench produce`. The backlog that `batches` leaves is consumed afterwards. */
const SENDS = {
  light: { size: 1024, batch: 1, concurrency: 64, rate: 500 },
  single: { size: 1024, batch: 1, concurrency: 256, rate: 0 },
  small: { size: 128, batch: 500, concurrency: 16, rate: 0 },
  batches: { size: 1024, batch: 100, concurrency: 16, rate: 0 },
};
/** Of the backlog: towards its end some queues are empty. */
const READ_SHARE = 0.9;
const TICK_US = 10_000;

type Read = System['reads'][number];
export type LoadName = keyof typeof SENDS | Read;

export interface Measured extends BenchResult {
  /** Of all servers together: for each message, and at the end. */
  readonly cpuUs: number;
  readonly memoryMb: number;
}

export type Measurements = Partial<Record<LoadName, Measured>>;

interface Client {
  create(topic: string): Promise<unknown>;
  send(topic: string, load: typeof SENDS.light): Promise<BenchResult>;
  read(topic: string, how: Read, count: number): Promise<BenchResult>;
}

function ownClient(endpoints: string, seconds: number): Client {
  const flags = { endpoints, duration: `${seconds}s` };
  return {
    create: (topic) => bench('produce', { endpoints, topic, duration: '100ms', rate: 10 }),
    send: (topic, load) => bench('produce', { ...flags, topic, ...load }),
    read: (topic, how, count) =>
      bench(how, { ...flags, topic, count, ...(how === 'consume' ? { concurrency: 32 } : {}) }),
  };
}

export function javaClient(client: JavaClient, address: string, seconds: number): Client {
  const child = spawn('java', java(client, client, address).slice(1), {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const order = async (...words: (string | number)[]): Promise<BenchResult> => {
    child.stdin.write(`${words.join(' ')}\n`);
    for (let line = await lines.next(); line.done !== true; line = await lines.next())
      if (line.value.startsWith('{')) return JSON.parse(line.value) as BenchResult;
    throw new Error(`${client}.java ended at "${words.join(' ')}"`);
  };
  return {
    create: (topic) => order('create', topic),
    send: (topic, { size, batch, concurrency, rate }) =>
      order('send', topic, seconds, size, batch, concurrency, rate),
    read: (topic, _how, count) => order('read', topic, seconds, count),
  };
}

interface Use {
  cpuUs: number;
  /** Without mapped files, which the system takes back at will; and with them. */
  memoryMb: number;
  residentMb: number;
}

/** What these processes have used so far. */
export function useOf(pids: readonly string[]): Use {
  const use = { cpuUs: 0, memoryMb: 0, residentMb: 0 };
  for (const pid of readdirSync('/proc').filter((name) => pids.includes(name))) {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    use.cpuUs += (Number(stat[11]) + Number(stat[12])) * TICK_US;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const mb = (line: RegExp): number => (Number(line.exec(status)?.[1] ?? 0) * 1024) / 1e6;
    use.memoryMb += mb(/RssAnon:\s*(\d+)/);
    use.residentMb += mb(/VmRSS:\s*(\d+)/);
  }
  return use;
}

/** Returns the server processes. The caller must be the first process of a PID namespace. */
export async function started(system: System): Promise<string[]> {
  await system.start();
  return readdirSync('/proc').filter((name) => Number(name) > process.pid);
}

/** Starts a system and runs all loads twice. The first run warms up the JIT compilers. */
export async function measure(system: System, seconds: number): Promise<Measurements> {
  const servers = await started(system);
  const { address } = system;
  const client =
    system.client === null
      ? ownClient(address, seconds)
      : javaClient(system.client, address, seconds);
  const found: Measurements = {};
  for (const round of ['warm-up', 'measured']) {
    const time = async (name: LoadName, load: () => Promise<BenchResult>): Promise<void> => {
      const before = useOf(servers);
      const result = await load();
      const { cpuUs, memoryMb } = useOf(servers);
      found[name] = { ...result, cpuUs: (cpuUs - before.cpuUs) / result.ok, memoryMb };
      say(
        `${system.title}, ${round}, ${name}: ${result.messagesPerSecond.toFixed(0)}/s, ${result.failed} failed`,
      );
    };
    for (const [name, load] of Object.entries(SENDS)) {
      await client.create(`${round}-${name}`);
      await time(name as LoadName, () => client.send(`${round}-${name}`, load));
    }
    const count = Math.floor(READ_SHARE * found.batches!.ok);
    for (const how of system.reads)
      await time(how, () => client.read(`${round}-batches`, how, count));
  }
  return found;
}
