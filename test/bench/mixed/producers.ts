/*
 * The process of the saturating remoting producers. To leave the CPU to the brokers, it copies
 * prebuilt frames, and creates no promise per message.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { parseHostPort } from '@raftmq/base';
import { responseCode } from '@raftmq/protocol';
import { decodeFrame, encodeFrame } from '@raftmq/rpc';
import { serveParent } from '../../client-process.js';
import { sendRequestOf } from '../remoting-send.js';
import { isOver, QUEUES, tally, type Turn } from './turn.js';

const BODY_BYTES = 1_024;
const CONNECTIONS = 4;
const SENDS_PER_CONNECTION = 512;
const ID_PROPERTY = 'UNIQ_KEY\\u0001';
const LENGTH_BYTES = 4;
const RESPONSE_TIMEOUT_MS = 30_000;

let sequence = 0;

/** @returns a function that encodes the next sends. Their random bodies cannot be compressed. */
function encoderOf(topic: string): (sends: number) => Buffer {
  const templates = Array.from({ length: SENDS_PER_CONNECTION }, (_, i) => {
    const body = randomBytes(BODY_BYTES);
    const frame = encodeFrame(sendRequestOf({ topic, sequence: 0, queueId: i % QUEUES, body }));
    return { frame, idAt: frame.indexOf(ID_PROPERTY) + ID_PROPERTY.length };
  });
  let next = 0;
  return (sends) => {
    const frames: Buffer[] = [];
    while (frames.length < sends) {
      const { frame, idAt } = templates[next++ % templates.length]!;
      // The broker deduplicates sends by this ID.
      frame.write((sequence++).toString(16).padStart(8, '0'), idAt, 'latin1');
      frames.push(frame);
    }
    return Buffer.concat(frames);
  };
}

/** Replaces each send that has a response, until the turn is over. A refused send is not counted. */
async function produce(turn: Turn, count: (messages: number) => void): Promise<void> {
  const encode = encoderOf(turn.topic);
  const socket = connect({ ...parseHostPort(turn.leader), noDelay: true });
  let inFlight = 0;
  let unread = Buffer.alloc(0);
  const fill = (): void => {
    if (inFlight < SENDS_PER_CONNECTION) socket.write(encode(SENDS_PER_CONNECTION - inFlight));
    inFlight = SENDS_PER_CONNECTION;
  };
  socket.on('data', (bytes: Buffer) => {
    unread = Buffer.concat([unread, bytes]);
    let stored = 0;
    while (unread.length >= LENGTH_BYTES) {
      const sizeBytes = LENGTH_BYTES + unread.readUInt32BE(0);
      if (unread.length < sizeBytes) break;
      if (decodeFrame(unread.subarray(0, sizeBytes))!.code === responseCode.SUCCESS) stored++;
      unread = unread.subarray(sizeBytes);
      inFlight--;
    }
    count(stored);
    if (!isOver(turn)) fill();
    else if (inFlight === 0) socket.destroy();
  });
  socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy());
  fill();
  await once(socket, 'close');
  if (inFlight > 0) throw new Error(`${inFlight} sends to ${turn.leader} got no response`);
}

serveParent((turn: Turn) =>
  tally(turn, (count) =>
    Promise.all(Array.from({ length: CONNECTIONS }, () => produce(turn, count))),
  ),
);
