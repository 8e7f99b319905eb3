import { TypedRemotingClient, type RequestFields, type RequestName } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';

const TIMEOUT_MS = 3_000;

/**
 * Sends one admin request to Apache RocketMQ on this machine, without starting `mqadmin`.
 *
 * @param body is sent as JSON
 * @returns the body of the response
 */
export async function callRocketMq(
  port: number,
  name: RequestName,
  fields: RequestFields = {},
  body: object = Buffer.alloc(0),
): Promise<string> {
  const transport = new RemotingClient();
  const address = `127.0.0.1:${port}`;
  const client = new TypedRemotingClient({ transport, address, timeoutMs: TIMEOUT_MS });
  const response = await client.call(name, fields, { body }).finally(() => transport.close());
  return response.body.toString();
}
