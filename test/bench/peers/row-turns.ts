/* One system under the load of one row. It runs in the namespaces of that system. */
import { setTimeout as pause } from 'node:timers/promises';
import { type BenchResult } from '../../soak/programs.js';
import { type LoadClient } from '../load-client.js';
import { startClient, usesV5Sdk, type ClientName } from './clients.js';
import { signalAll, started, useOf } from './processes.js';
import { type Row } from './rows.js';
import { SYSTEMS, type System, type SystemName } from './systems.js';

/** Servers get this much time after a turn, so that no work spills into the next system's turn. */
const SETTLING_MS = 100;
/** A reader stops at this share of the backlog, because some queues are empty near its end. */
const READ_FRACTION = 0.9;
/** The backlog is not read again in this last share of a turn. */
const MIN_READ_FRACTION = 0.2;
const MAX_BACKLOG_WRITE_MS = 600_000;

/** The result of one turn. In a row with reads and sends, only the latency is that of the sends. */
export interface Turn extends BenchResult {
  /** Of all servers, per message. */
  readonly cpuUs: number;
  readonly memoryMb: number;
}

async function open(
  system: System,
  name: ClientName,
  topic: string,
  topics: number,
): Promise<LoadClient> {
  if (usesV5Sdk(name)) {
    // The v5 SDK cannot create a topic.
    const creator = startClient('Remoting');
    await creator.create(topic, topics).finally(() => creator.stop());
  }
  if (name === 'Recovery') await system.createRetryingGroup!();
  const client = startClient(name);
  await client.create(topic, topics);
  if (name !== 'Grpc') return client;
  let groups = 0;
  const read: LoadClient['read'] = async (load) => {
    await system.createGroup?.(`readers-${groups++}`);
    return client.read(load);
  };
  return { ...client, read };
}

/** Reads the backlog again and again, so that a fast system also works for the whole turn. */
async function readFor(
  reader: LoadClient,
  { mode, backlog }: NonNullable<Row['reads']>,
  topics: number,
  durationMs: number,
): Promise<BenchResult> {
  const endMs = performance.now() + durationMs;
  const count = Math.floor((READ_FRACTION * backlog) / topics);
  let ok = 0;
  let failed = 0;
  let seconds = 0;
  for (let leftMs = durationMs; leftMs > MIN_READ_FRACTION * durationMs;) {
    const pass = await reader.read({ mode, count, durationMs: Math.ceil(leftMs) });
    ok += pass.ok;
    failed += pass.failed;
    if (pass.ok > 0) seconds += pass.ok / pass.messagesPerSecond;
    leftMs = endMs - performance.now();
  }
  const messagesPerSecond = ok === 0 ? 0 : ok / seconds;
  return { ok, failed, messagesPerSecond, latencyMs: { p50: 0, p99: 0 } };
}

/**
 * Starts the servers and clients, and writes the backlog.
 *
 * @returns a function that runs one turn
 */
export async function prepareTurns(
  systemName: SystemName,
  { clients, sends, reads, topics = 1 }: Row,
): Promise<(durationMs: number) => Promise<Turn>> {
  const system: System = SYSTEMS[systemName];
  const clientName = clients[systemName]!;
  const servers = await started(() => system.start(usesV5Sdk(clientName)));
  const paused = system.isPaused === true ? servers : [];
  const sender = sends && (await open(system, clientName, 'sends', topics));
  const reader = reads && (await open(system, clientName, 'backlog', topics));

  const writeBacklog = async (count: number): Promise<void> => {
    const load = { ...reads!.writtenBy, count, durationMs: MAX_BACKLOG_WRITE_MS };
    const { ok } = await reader!.send(load);
    if (ok < count) throw new Error(`${system.title} stored ${ok} of ${count} backlog messages`);
  };
  const load = async (durationMs: number): Promise<BenchResult> => {
    const [sent, read] = await Promise.all([
      sender?.send({ ...sends!, count: 0, durationMs }),
      reader && readFor(reader, reads, topics, durationMs),
    ]);
    if (sent === undefined || read === undefined) return (sent ?? read)!;
    return { ...read, failed: read.failed + sent.failed, latencyMs: sent.latencyMs };
  };
  if (reads !== undefined) await writeBacklog(reads.backlog);

  return async (durationMs) => {
    signalAll(paused, 'SIGCONT');
    const before = useOf(servers);
    const result = await load(durationMs);
    await pause(SETTLING_MS);
    const { cpuUs, memoryMb } = useOf(servers);
    if (reads !== undefined && system.deletesWhenRead === true && result.ok > 0)
      await writeBacklog(result.ok);
    signalAll(paused, 'SIGSTOP');
    return { ...result, cpuUs: (cpuUs - before.cpuUs) / Math.max(1, result.ok), memoryMb };
  };
}
