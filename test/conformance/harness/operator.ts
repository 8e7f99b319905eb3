import { errorText } from '@raftmq/base';
import { AdminClient } from '@raftmq/client';
import { Program } from './program.js';
import { scenarios } from './scenarios.js';
import { type OperatorResponses, type Sdk } from './sdk.js';
import { type Target } from './target.js';

const PROGRAM_TIMEOUT_MS = 300_000;

/** Asks a push consumer of the SDK to verify a message and to report its stack. */
export async function responsesToOperator(sdk: Sdk, target: Target): Promise<OperatorResponses> {
  const scenario = scenarios.find(({ id }) => id === 'push')!;
  const topic = `${sdk.id}-operator`;
  const group = `group-${topic}`;
  await target.prepare(scenario, topic, group);
  const endpoints = target.endpoints(false, 0);
  const { command, args, env = {} } = sdk.program(scenario.id);
  const one = target.endpoints(sdk.singleAddress, 0);
  const options = ['--endpoints', one, '--topic', topic, '--group', group, '--halt'];
  const timeoutMs = PROGRAM_TIMEOUT_MS;
  const program = new Program({
    command,
    args: [...args, ...options],
    timeoutMs,
    env: { ...env, ...target.env },
  });
  const admin = new AdminClient({ endpoints, credentials: target.cluster!.credentials });
  try {
    await program.middle;
    const { messages } = await admin.messages.list({ topic, start: { kind: 'newest' } });
    const [{ messageId }] = messages.filter(({ tag }) => tag === 'never') as [(typeof messages)[0]];
    const verify = await admin.clients
      .verifyMessage({ consumerGroup: group, messageId })
      .then(({ consumed }) => (consumed ? 'consumed' : 'failed'), errorText);
    const { stack } = await admin.clients.getStack({ consumerGroup: group });
    return { verify, stack };
  } finally {
    admin.close();
    program.stop();
    await program.ended;
  }
}
