/*
 * The load generators of the comparison. Each is a process that reads one command per line, and
 * responds with one line of JSON. See `LoadClient` for their meaning:
 *
 *   create TOPIC TOPICS
 *   send MILLISECONDS COUNT SIZE BATCH CONCURRENCY RATE
 *   read MILLISECONDS COUNT MODE
 *   store FILE BATCH
 *
 * The Java clients read as the consumer groups `readers-0`, `readers-1` and so on.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { compiled } from '../../checkout.js';
import { type BenchResult } from '../../soak/programs.js';
import { type LoadClient } from '../load-client.js';
import { NATS_CLIENT } from './install.js';
import { java, RETRYING_GROUP } from './systems.js';

const NAMESRV = '127.0.0.1:9876';
const GRPC = '127.0.0.1:8081';

const COMMANDS = {
  bench: () => [process.execPath, compiled('bench/peers/raftmq-client.ts'), GRPC],
  Grpc: () => java('Grpc', 'Grpc', GRPC),
  Recovery: () => java('Grpc', 'Recovery', GRPC, RETRYING_GROUP),
  Remoting: () => java('Remoting', 'Remoting', NAMESRV, 'callbacks', '512'),
  // 32 messages are the default of RocketMQ's consumers.
  RemotingSmallPulls: () => java('Remoting', 'Remoting', NAMESRV, 'callbacks', '32'),
  RemotingThreads: () => java('Remoting', 'Remoting', NAMESRV, 'threads', '512'),
  Push: () => java('Remoting', 'Push', NAMESRV, 'normal', '1'),
  PushToFive: () => java('Remoting', 'Push', NAMESRV, 'normal', '5'),
  PushTransactional: () => java('Remoting', 'Push', NAMESRV, 'transactional', '1'),
  PushDelayed: () => java('Remoting', 'Push', NAMESRV, 'delayed', '1'),
  PushOrdered: () => java('Remoting', 'Push', NAMESRV, 'ordered', '1'),
  Kafka: () => java('Kafka', 'Kafka', '127.0.0.1:9090'),
  Nats: () => [NATS_CLIENT, '127.0.0.1:4222'],
  Rabbit: () => java('Rabbit', 'Rabbit', '127.0.0.1:5672'),
};

export type ClientName = keyof typeof COMMANDS;

export const usesV5Sdk = (name?: ClientName): boolean => name === 'Grpc' || name === 'Recovery';

interface Client extends LoadClient {
  /** Sends each line as a message, one batch at a time. The `bench` client lacks this command. */
  store(file: string, batch: number): Promise<unknown>;
  stop(): void;
}

/**
 * Starts a load generator.
 *
 * @param disk in a row that measures disk use, `plain` or `compressed`
 */
export function startClient(name: ClientName, disk = ''): Client {
  const env = { ...process.env, DISK_ROW: disk };
  const [command, ...args] = COMMANDS[name]();
  const child = spawn(command!, args, { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const run = async (...words: (string | number)[]): Promise<BenchResult> => {
    child.stdin.write(`${words.join(' ')}\n`);
    for (let line = await lines.next(); line.done !== true; line = await lines.next())
      if (line.value.startsWith('{')) return JSON.parse(line.value) as BenchResult;
    throw new Error(`the client ${name} ended at "${words.join(' ')}"`);
  };
  return {
    create: (topic, topics) => run('create', topic, topics),
    send: ({ durationMs, count, sizeBytes, batch, concurrency, rate }) =>
      run('send', durationMs, count, sizeBytes, batch, concurrency, rate),
    read: ({ durationMs, count, mode }) => run('read', durationMs, count, mode),
    store: (file, batch) => run('store', file, batch),
    stop: () => void child.kill('SIGKILL'),
  };
}
