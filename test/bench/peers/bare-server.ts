/*
 * A minimal NameServer and broker in one process, which shows the limits of the remoting client and
 * the machine. It counts sends, and serves a pull by reading bytes from a file straight into the
 * response. It has no index, no checksums and no replicas.
 */
import { once } from 'node:events';
import { openSync, readSync, writeSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import {
  remotingMessage,
  decodeSendHeader,
  fieldsResponse,
  jsonResponse,
  prepareStoredMessage,
  requestCode,
  SUCCESS,
  writeStoredMessage,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type Frame, type FrameContent } from '@raftmq/rpc';

const PORT = 9876;
export const QUEUES = 8;
/** Pulls read the same number of messages everywhere, over and over. */
export const BACKLOG = { topic: 'backlog', messages: 400_000 };
/** Large enough for the responses to all pulls that the client can have in flight. */
const RESPONSES_BYTES = 1024 * 1024;
/** In a compact frame. */
const OPAQUE_END = 17;

/** The smallest stored message with a 1 KiB body: its only property is its id. */
function record(): Buffer {
  const part = { flag: 0, body: Buffer.alloc(1024), properties: new Map<string, string>() };
  const header = { sysFlag: 0, bornTimestampMs: 1, retries: 0 };
  const message = remotingMessage(part, header, '127.0.0.1:1', '');
  const prepared = prepareStoredMessage(message, BACKLOG.topic);
  const bytes = Buffer.alloc(prepared.sizeBytes);
  const place = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 1 };
  writeStoredMessage(bytes, 0, prepared, place);
  return bytes;
}

/** A file of identical messages, and a buffer for pull responses that are not sent yet. */
class Backlog {
  readonly #file = openSync('backlog', 'w+');
  readonly #record = record();
  /** By the number of messages. */
  readonly #heads = new Map<number, Buffer>();
  #responses = Buffer.allocUnsafe(RESPONSES_BYTES);
  #responsesBytes = 0;
  #next = 0;

  constructor() {
    const thousand = Buffer.concat(Array.from({ length: 1_000 }, () => this.#record));
    for (let i = 0; i < BACKLOG.messages; i += 1_000) writeSync(this.#file, thousand);
  }

  respond({ fields, opaque }: Frame): void {
    const count = Number(fields['maxMsgNums']);
    const at = this.#responsesBytes;
    const bodyAt = at + (this.#heads.get(count) ?? this.#head(count)).copy(this.#responses, at);
    this.#responses.writeInt32BE(opaque, at + OPAQUE_END - 4);
    if (this.#next + count > BACKLOG.messages) this.#next = 0;
    const { length } = this.#record;
    this.#responsesBytes =
      bodyAt + readSync(this.#file, this.#responses, bodyAt, count * length, this.#next * length);
    this.#next += count;
  }

  send(socket: Socket): void {
    if (this.#responsesBytes === 0) return;
    socket.write(this.#responses.subarray(0, this.#responsesBytes));
    this.#responsesBytes = 0;
    if (socket.writableLength > 0) this.#responses = Buffer.allocUnsafe(RESPONSES_BYTES);
  }

  #head(count: number): Buffer {
    const offsets = { suggestWhichBrokerId: 0, nextBeginOffset: 0, minOffset: 0, maxOffset: count };
    const body = Buffer.alloc(count * this.#record.length);
    const content = { ...fieldsResponse(offsets), body };
    const head = encodeFrame(content, { opaque: 0, flag: 1, compact: true }).subarray(
      0,
      -body.length,
    );
    this.#heads.set(count, head);
    return head;
  }
}

const BROKER = { brokerName: 'a', brokerAddrs: { 0: `127.0.0.1:${PORT}` } };
const SENT = fieldsResponse({ msgId: '0'.repeat(32), queueId: 0, queueOffset: 0 });
/** The message count by topic. All messages are attributed to the first queue. */
const sent = new Map<string, number>();

function sendResponse(request: Frame): FrameContent {
  const { topic, isBatch } = decodeSendHeader(request);
  const { body } = request;
  let count = sent.get(topic) ?? 0;
  for (let at = 0; at < body.length; at += isBatch ? body.readUInt32BE(at) : body.length) count++;
  sent.set(topic, count);
  return SENT;
}

function otherResponse(request: Frame): FrameContent {
  const { code, fields } = request;
  switch (code) {
    case requestCode.SEND_MESSAGE_V2:
    case requestCode.SEND_BATCH_MESSAGE:
      return sendResponse(request);
    case requestCode.GET_MAX_OFFSET:
      return fieldsResponse({
        offset: fields['queueId'] === '0' ? (sent.get(fields['topic']!) ?? 0) : 0,
      });
    case requestCode.GET_BROKER_CLUSTER_INFO:
      return jsonResponse({ brokerAddrTable: { a: BROKER } });
    case requestCode.GET_ROUTEINFO_BY_TOPIC:
      return jsonResponse({
        brokerDatas: [BROKER],
        queueDatas: [{ brokerName: 'a', perm: 6, readQueueNums: QUEUES, writeQueueNums: QUEUES }],
      });
    default:
      return SUCCESS;
  }
}

function respond(socket: Socket, request: Frame, backlog: Backlog): void {
  const { code, opaque, compact } = request;
  if (code === requestCode.PULL_MESSAGE && compact) backlog.respond(request);
  else socket.write(encodeFrame(otherResponse(request), { opaque, flag: 1, compact }));
}

/** Serves in this process, until it ends. */
export async function serveBare(): Promise<void> {
  const backlog = new Backlog();
  const server = createServer({ noDelay: true }, (socket) => {
    let bytes: Buffer = Buffer.alloc(0);
    socket.on('error', () => socket.destroy());
    socket.on('data', (more) => {
      bytes = bytes.length === 0 ? more : Buffer.concat([bytes, more]);
      socket.cork();
      for (let end; bytes.length >= 4 && (end = 4 + bytes.readUInt32BE(0)) <= bytes.length;) {
        respond(socket, decodeFrame(bytes.subarray(0, end))!, backlog);
        bytes = bytes.subarray(end);
      }
      socket.uncork();
      backlog.send(socket);
    });
  });
  await once(server.listen(PORT, '127.0.0.1'), 'listening');
}
