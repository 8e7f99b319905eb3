/*
 * load.js CLUSTER_DIRECTORY: sends to the topic `orders` until standard input closes. It then
 * consumes the topic, and prints how many acknowledged messages are missing.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Producer, SimpleConsumer } from '@raftmq/client';
import { say } from '../../say.js';

const SEND_INTERVAL_MS = 50;
const EMPTY_POLLS_MAX = 5;

async function main(): Promise<void> {
  const read = (name: string): string => readFileSync(join(process.argv[2]!, name), 'utf8');
  const options = {
    endpoints: '10.0.0.1:8081;10.0.0.2:8081;10.0.0.3:8081',
    credentials: { accessKey: 'admin', secretKey: read('admin-password').trim() },
    tls: { rootCertificates: Buffer.from(read('ca.crt')) },
  };
  const producer = new Producer(options);
  await producer.start();
  say('sending');
  const missing = new Set<string>();
  for (process.stdin.resume(); !process.stdin.readableEnded; await pause(SEND_INTERVAL_MS)) {
    // A send may fail while there is no leader.
    const receipt = await producer.send({ topic: 'orders', body: 'paid' }).catch(() => null);
    if (receipt !== null) missing.add(receipt.messageId);
  }
  const acknowledged = missing.size;
  const consumer = new SimpleConsumer({
    ...options,
    group: 'audit',
    subscriptions: { orders: '*' },
    awaitMs: 2_000,
  });
  await consumer.start();
  for (let empty = 0; missing.size > 0 && empty < EMPTY_POLLS_MAX;) {
    const messages = await consumer.receive(32, 60_000);
    empty = messages.length === 0 ? empty + 1 : 0;
    for (const { messageId } of messages) missing.delete(messageId);
    await Promise.all(messages.map((message) => consumer.ack(message)));
  }
  say(JSON.stringify({ acknowledged, missing: missing.size }));
  process.exit();
}

void main();
