import { requestCode } from '@raftmq/protocol';
import { type FrameContent, type RemotingClient } from '@raftmq/rpc';

const QUEUES = 8;
const TIMEOUT_MS = 30_000;

interface RemotingMessage {
  readonly topic: string;
  /** Unique; it selects the message ID and the default queue. */
  readonly sequence: number;
  readonly queueId?: number;
  readonly body: Buffer;
  /** In wire format, in addition to those that the client sets. */
  readonly properties?: string;
}

/** The request that sends one message, with the fields of the Java remoting client. */
export function sendRequestOf({
  topic,
  sequence,
  queueId = sequence % QUEUES,
  body,
  properties = '',
}: RemotingMessage): FrameContent {
  const id = sequence.toString(16).padStart(32, '0');
  const fields = {
    a: 'bench',
    b: topic,
    c: 'TBW102',
    d: '4',
    e: String(queueId),
    f: '0',
    g: String(Date.now()),
    h: '0',
    i: `${properties}UNIQ_KEY\x01${id}\x02WAIT\x01true\x02`,
    j: '0',
    k: 'false',
    m: 'false',
    n: 'broker-a',
  };
  return { code: requestCode.SEND_MESSAGE_V2, fields, body };
}

/** @throws if the broker does not accept the message */
export async function remotingSend(
  client: RemotingClient,
  address: string,
  request: FrameContent,
): Promise<void> {
  const { code, remark } = await client.invoke(address, request, TIMEOUT_MS);
  if (code !== 0) throw new Error(`a send failed: ${remark}`);
}
