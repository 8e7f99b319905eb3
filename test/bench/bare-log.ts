/*
 * A minimal replicated log, as a baseline: a write is acknowledged when two of three files are
 * synced.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { useOf } from './peers/processes.js';

const HOST = '127.0.0.1';

/** A response is a line with the number of durable bytes. */
function link(port: number, responded: (safeBytes: number) => void): Socket {
  const socket = connect({ host: HOST, port, noDelay: true });
  createInterface(socket)
    .on('line', (line) => responded(Number(line)))
    .on('error', () => undefined);
  return socket;
}

async function replica(path: string, followerPorts: readonly number[]): Promise<void> {
  const file = await open(path, 'w');
  const server = createServer({ noDelay: true }).listen(0, HOST, () =>
    process.send!((server.address() as AddressInfo).port),
  );
  const [socket] = (await once(server, 'connection')) as [Socket];
  const safe = [0, ...followerPorts.map(() => 0)];
  const note = (who: number, safeBytes: number): void => {
    safe[who] = safeBytes;
    socket.write(`${[...safe].sort((a, b) => a - b)[safe.length >> 1]}\n`);
  };
  const followers = followerPorts.map((port, i) => link(port, (bytes) => note(i + 1, bytes)));
  const waiting: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => {
    waiting.push(chunk);
    for (const follower of followers) follower.write(chunk);
  });
  for (;;) {
    if (waiting.length === 0) await once(socket, 'data');
    const { bytesWritten } = await file.writev(waiting.splice(0));
    await file.datasync();
    note(0, safe[0]! + bytesWritten);
  }
}

/** The result of a load on the minimal log. */
interface BareResult {
  readonly batchesPerSecond: number;
  /** The total of its three processes. */
  readonly cpuUsPerBatch: number;
}

/** The load is either a number of batches in flight, or a fixed interval between batches. */
type BareLoad = { readonly concurrency: number } | { readonly intervalMs: number };

export async function bareLog(
  directory: string,
  batchBytes: number,
  load: BareLoad,
  seconds: number,
): Promise<BareResult> {
  const children: ChildProcess[] = [];
  const start = async (...followerPorts: number[]): Promise<number> => {
    const path = join(directory, `bare-${children.length}`);
    children.push(fork(__filename, [path, ...followerPorts.map(String)], { stdio: 'ignore' }));
    return (await once(children.at(-1)!, 'message'))[0] as number;
  };
  const batch = Buffer.alloc(batchBytes, 'x');
  const concurrency = 'concurrency' in load ? load.concurrency : 0;
  let [sent, done] = [0, 0];
  const refill = (safeBytes: number): void => {
    for (done = Math.floor(safeBytes / batchBytes); sent < done + concurrency; sent++)
      socket.write(batch);
  };
  const socket = link(await start(await start(), await start()), refill);
  const pids = children.map(({ pid }) => String(pid));
  const before = useOf(pids);
  const pace =
    'intervalMs' in load
      ? setInterval(() => (sent++, socket.write(batch)), load.intervalMs)
      : undefined;
  refill(0);
  await pause(seconds * 1_000);
  clearInterval(pace);
  socket.destroy();
  const cpuUs = useOf(pids).cpuUs - before.cpuUs;
  await Promise.all(children.map((child) => (child.kill(), once(child, 'exit'))));
  return { batchesPerSecond: done / seconds, cpuUsPerBatch: cpuUs / done };
}

if (process.argv[1] === __filename)
  void replica(process.argv[2]!, process.argv.slice(3).map(Number));
