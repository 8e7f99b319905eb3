import { Page } from '@raftmq/base';
import {
  encodeFramedMessages,
  encodePullMessagePart,
  encodeReceiveMessagePart,
  encodeTopicResource,
  recordOfMessage,
  splitFullName,
  STAGED_RECORD_BYTES_MAX,
  type BodyDigestName,
} from '@raftmq/protocol';
import { type StreamWriter } from '@raftmq/rpc';
import { type DeliveredMessage } from '../../messaging.js';

/**
 * The records of one write, whose parts then usually fit a page of 64 KiB. Far below a stream's
 * high-water mark, which thus still applies.
 */
const WRITE_BYTES_MAX = 56 * 1024;

/**
 * Writes the messages of a ReceiveMessage or PullMessage response. Each is a response part of its
 * own: clients of several languages refuse parts above 4 MiB, which a body alone may reach.
 * The parts are copies, so the records are no longer needed once this function has finished.
 *
 * @param messages deliveries, or the records of a pull
 * @param topic from `encodeTopicResource`
 * @returns how many messages were handed to a connection that was still open
 */
export async function writeMessages(
  messages: readonly (DeliveredMessage | Buffer)[],
  topic: Buffer,
  digest: BodyDigestName,
  writer: StreamWriter<Buffer>,
): Promise<number> {
  for (let from = 0; from < messages.length;) {
    if (writer.closed) return from;
    const end = writer.writeFramed === undefined ? from : endOfWrite(messages, from);
    const hasCapacity =
      end > from
        ? writeFramed(messages.slice(from, end), topic, digest, writer)
        : writer.write(encodePart(messages[from]!, topic, digest));
    from = Math.max(end, from + 1);
    if (!hasCapacity) await writer.drained();
  }
  return messages.length;
}

function writeFramed(
  messages: readonly (DeliveredMessage | Buffer)[],
  topic: Buffer,
  digest: BodyDigestName,
  writer: StreamWriter<Buffer>,
): boolean {
  const page = new Page();
  return writer.writeFramed!(encodeFramedMessages(messages, topic, digest, page), page);
}

/** The end of the messages that can share a Buffer; `from` if the first one needs its own. */
function endOfWrite(messages: readonly (DeliveredMessage | Buffer)[], from: number): number {
  let end = from;
  for (let sizeBytes = 0; end < messages.length; end++) {
    const message = messages[end]!;
    const recordBytes = recordOfMessage(message).length;
    sizeBytes += recordBytes;
    const hasOwnTopic = !ArrayBuffer.isView(message) && message.topic !== undefined;
    if (sizeBytes > WRITE_BYTES_MAX || recordBytes > STAGED_RECORD_BYTES_MAX || hasOwnTopic) break;
  }
  return end;
}

function encodePart(
  message: DeliveredMessage | Buffer,
  topic: Buffer,
  digest: BodyDigestName,
): Buffer {
  if (ArrayBuffer.isView(message)) return encodePullMessagePart(message, topic, digest);
  const own =
    message.topic === undefined ? topic : encodeTopicResource(splitFullName(message.topic));
  return encodeReceiveMessagePart(message, own, digest);
}

/** The base of a writer that inspects the parts of a response on their way to another writer. */
export class WrappingWriter {
  protected readonly writer: StreamWriter<Buffer>;

  constructor(writer: StreamWriter<Buffer>) {
    this.writer = writer;
  }

  drained(): Promise<void> {
    return this.writer.drained();
  }

  get pending(): number {
    return this.writer.pending;
  }

  get pendingBytes(): number {
    return this.writer.pendingBytes;
  }
}
