/* The process of the busy producers. The first request starts them; each returns the stored messages. */
import { randomBytes } from 'node:crypto';
import { responseCode } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { sendRequestOf } from '../../bench/remoting-send.js';
import { serveParent } from '../../client-process.js';
import { credentialsOf } from '../../harness/index.js';
import { TIMEOUT_MS } from '../../large-cluster.js';
import { SENT_TOPIC, type Plan } from './plan.js';

const SENDS_PER_CONNECTION = 512;
const BODY = randomBytes(1_024);

let sequence = 0;
let stored = 0;

async function sendForever(client: RemotingClient, address: string): Promise<never> {
  for (;;) {
    const request = sendRequestOf({ topic: SENT_TOPIC, sequence: sequence++, body: BODY });
    const { code } = await client.invoke(address, request, TIMEOUT_MS);
    if (code === responseCode.SUCCESS) stored++;
  }
}

function start({ address, sendsInFlight }: Plan): void {
  const options = { credentials: credentialsOf(SENT_TOPIC), tls: { verify: false } };
  const length = Math.ceil(sendsInFlight / SENDS_PER_CONNECTION);
  const clients = Array.from({ length }, () => new RemotingClient(options));
  for (let i = 0; i < sendsInFlight; i++) void sendForever(clients[i % length]!, address);
}

serveParent((plan: Plan) => {
  if (sequence === 0) start(plan);
  return Promise.resolve(stored);
});
