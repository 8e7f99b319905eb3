/* RaftMQ's load generator; see `clients.ts`. Its messages have only a body, as the others' do. */
import { createInterface } from 'node:readline';
import { say } from '../../say.js';
import { BenchClient, sendsOf, type ReadMode } from '../load-client.js';

const client = new BenchClient({
  endpoints: process.argv[2]!,
  fields: [],
  headers: 'raftmq',
  pullBatch: 512,
  // With 32 messages each, 1,024 are unacknowledged at most, as with the other brokers.
  polls: 32,
});

function run(command: string | undefined, words: readonly string[]): Promise<unknown> {
  const at = (index: number): number => Number(words[index]);
  if (command === 'create') return client.create(words[0]!, at(1));
  const end = { durationMs: at(0), count: at(1) };
  return command === 'send'
    ? client.send({ ...end, ...sendsOf(at(2), at(3), at(4), at(5)) })
    : client.read({ ...end, mode: words[2] as ReadMode });
}

async function main(): Promise<void> {
  for await (const line of createInterface(process.stdin)) {
    const [command, ...words] = line.split(' ');
    say(JSON.stringify((await run(command, words)) ?? {}));
  }
}

void main();
