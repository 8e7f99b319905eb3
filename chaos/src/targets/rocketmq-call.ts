import { addAbortSignal } from 'node:stream';
import { connect } from 'node:net';

const CALL_MS_MAX = 3_000;
const CODES = { putTopic: 17, brokerState: 28, clusterInfo: 106, putGroup: 200 };

/**
 * One call of an operator to Apache RocketMQ on this machine, as `mqadmin` makes it, without a JVM for each.
 * @returns the body of the answer
 */
export async function callRocketMq(
  port: number,
  call: keyof typeof CODES,
  extFields: Record<string, string> = {},
  body = '',
): Promise<string> {
  const header = JSON.stringify({
    code: CODES[call],
    language: 'OTHER',
    version: 0,
    opaque: 1,
    flag: 0,
    extFields,
  });
  const request = Buffer.concat([Buffer.alloc(8), Buffer.from(header + body)]);
  request.writeUInt32BE(request.length - 4, 0);
  request.writeUInt32BE(Buffer.byteLength(header), 4);
  const socket = addAbortSignal(AbortSignal.timeout(CALL_MS_MAX), connect(port, '127.0.0.1'));
  socket.write(request);
  let answer = Buffer.alloc(0);
  for await (const chunk of socket) {
    answer = Buffer.concat([answer, chunk as Buffer]);
    if (answer.length < 8 || answer.length < 4 + answer.readUInt32BE(0)) continue;
    const bodyAt = 8 + answer.readUIntBE(5, 3);
    const { code, remark } = JSON.parse(answer.toString('utf8', 8, bodyAt)) as {
      code: number;
      remark?: string;
    };
    if (code !== 0) throw new Error(`${call} at port ${port} was answered with ${code}: ${remark}`);
    return answer.toString('utf8', bodyAt);
  }
  throw new Error(`${call} at port ${port} was not answered`);
}
