import { RemotingClient } from '@raftmq/rpc';

const CALL_MS_MAX = 3_000;
const CODES = { putTopic: 17, brokerState: 28, clusterInfo: 106, putGroup: 200 };

/**
 * One call of an operator to Apache RocketMQ on this machine, as `mqadmin` makes it, without a JVM for each.
 * @returns the body of the answer
 */
export async function callRocketMq(
  port: number,
  call: keyof typeof CODES,
  fields: Record<string, string> = {},
  body = '',
): Promise<string> {
  const client = new RemotingClient();
  const request = { code: CODES[call], fields, body: Buffer.from(body) };
  const response = await client
    .invoke(`127.0.0.1:${port}`, request, CALL_MS_MAX)
    .finally(() => client.close());
  if (response.code !== 0)
    throw new Error(
      `${call} at port ${port} was answered with ${response.code}: ${response.remark}`,
    );
  return response.body.toString();
}
