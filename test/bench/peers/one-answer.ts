/**
 * A NameServer and broker in one that has no messages: it gives every pull the same answer, made once. No broker can do less, so what
 * the classic client gets from it is the most that it can get on this machine.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import {
  fieldsAnswer,
  jsonAnswer,
  prepareStoredMessage,
  requestCode,
  SUCCESS,
  writeStoredMessage,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame, type Frame, type FrameContent } from '@raftmq/rpc';

const PORT = 9876;
const QUEUES = 8;
/** In a compact frame. */
const OPAQUE_END = 17;

/** As small as one of 1 KiB can be: without properties but its id. */
function record(): Buffer {
  const message = {
    ...{
      messageId: 'A'.repeat(32),
      body: Buffer.alloc(1024),
      tag: null,
      keys: [],
      userProperties: [],
    },
    ...{
      messageGroup: null,
      traceContext: null,
      bornTimestampMs: 1,
      bornHost: '127.0.0.1:1',
      gzip: false,
    },
  };
  const prepared = prepareStoredMessage(message, 'batches');
  const bytes = Buffer.alloc(prepared.sizeBytes);
  const place = { queueId: 0, queueOffset: 0, physicalOffset: 0, storeTimestampMs: 1 };
  writeStoredMessage(bytes, 0, prepared, place);
  return bytes;
}

const pulled = new Map<string, Buffer>();

function pullAnswer(count: string): Buffer {
  if (!pulled.has(count)) {
    const offsets = { suggestWhichBrokerId: 0, nextBeginOffset: 0, minOffset: 0, maxOffset: count };
    const content = {
      ...fieldsAnswer(offsets),
      body: Array.from({ length: Number(count) }, record),
    };
    pulled.set(count, encodeFrame(content, { opaque: 0, flag: 1, compact: true }));
  }
  return pulled.get(count)!;
}

function otherAnswer({ code }: Frame): FrameContent {
  if (code === requestCode.GET_MAX_OFFSET) return fieldsAnswer({ offset: 0 });
  if (code !== requestCode.GET_ROUTEINFO_BY_TOPIC) return SUCCESS;
  return jsonAnswer({
    brokerDatas: [{ brokerName: 'a', brokerAddrs: { 0: `127.0.0.1:${PORT}` } }],
    queueDatas: [{ brokerName: 'a', perm: 6, readQueueNums: QUEUES, writeQueueNums: QUEUES }],
  });
}

function answer(socket: Socket, request: Frame): void {
  const { code, opaque, compact, fields } = request;
  if (code !== requestCode.PULL_MESSAGE || !compact)
    return void socket.write(encodeFrame(otherAnswer(request), { opaque, flag: 1, compact }));
  const frame = pullAnswer(fields['maxMsgNums']!);
  const head = Buffer.from(frame.subarray(0, OPAQUE_END));
  head.writeInt32BE(opaque, OPAQUE_END - 4);
  socket.write(head);
  socket.write(frame.subarray(OPAQUE_END));
}

/** Serves in this process, until it ends. */
export async function serveOneAnswer(): Promise<void> {
  const server = createServer({ noDelay: true }, (socket) => {
    let bytes: Buffer = Buffer.alloc(0);
    socket.on('error', () => socket.destroy());
    socket.on('data', (more) => {
      bytes = bytes.length === 0 ? more : Buffer.concat([bytes, more]);
      socket.cork();
      for (let end; bytes.length >= 4 && (end = 4 + bytes.readUInt32BE(0)) <= bytes.length;) {
        answer(socket, decodeFrame(bytes.subarray(0, end))!);
        bytes = bytes.subarray(end);
      }
      socket.uncork();
    });
  });
  await once(server.listen(PORT, '127.0.0.1'), 'listening');
}
