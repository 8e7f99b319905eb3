import { type Prng } from '@raftmq/base';
import {
  propertyName,
  requestCode,
  remotingRequest,
  TTL_PROPERTY,
  type RequestName,
} from '@raftmq/protocol';
import { decodeFrame, encodeFrame } from '@raftmq/rpc';
import {
  batchOf,
  TestRemotingClient,
  heartbeatOf,
  pullFields,
  sendFields,
  type Fields,
} from '../../harness/remoting-client.js';

const NAME = 'Mutated';
const FRAMES_PER_CONNECTION = 25;
const ODD_VALUES = [
  '',
  '0',
  '1',
  '-1',
  '4',
  '8',
  '1.5',
  '1e99',
  'NaN',
  '2147483648',
  '9223372036854775807',
  '-9223372036854775808',
  'true',
  'SQL92',
  '__proto__',
  '\x01\x02',
  'ü\ud800',
  '%RETRY%',
  `%RETRY%${NAME}`,
  `%DLQ%${NAME}`,
  'x'.repeat(300),
];
const PROPERTIES = [
  ...Object.values(propertyName),
  'REPLY_TO_CLIENT',
  'CHECK_IMMUNITY_TIME_IN_SECONDS',
  TTL_PROPERTY,
];
/** Those that delete would leave the others nothing to work on. */
const NAMES = Object.keys(requestCode).filter(
  (name) => !name.startsWith('DELETE'),
) as RequestName[];
/** One header and one body that every request can live with. */
const FIELDS: Fields = {
  ...pullFields(NAME),
  group: NAME,
  producerGroup: 'senders',
  clientId: 'one',
  offset: 0,
  timestamp: 0,
  delayLevel: 1,
  commitOrRollback: 8,
  tranStateTableOffset: 1,
  msgId: 'id',
  invisibleTime: 1_000,
  pollTime: 0,
  extraInfo: '0',
  recallHandle: 'A',
  key: 'k',
  maxNum: 2,
  beginTimestamp: 0,
  endTimestamp: 2e12,
  readQueueNums: 4,
  writeQueueNums: 4,
  perm: 6,
  bornTimestamp: 1,
  flag: 0,
  cluster: 'c',
  statsName: 'TOPIC_PUT_NUMS',
  statsKey: NAME,
};
const BODY = {
  ...heartbeatOf('one', NAME),
  topic: NAME,
  consumerGroup: NAME,
  groupName: NAME,
  retryMaxTimes: 3,
  clientId: 'one',
  mqSet: [{ topic: NAME, brokerName: 'broker-a', queueId: 0 }],
  subscriptionData: { expressionType: 'SQL92', subString: 'a > 1' },
};

function withOddBytes(prng: Prng, bytes: Buffer, endAt = bytes.length): Buffer {
  for (let left = prng.integer(1, 3); left > 0; left--)
    bytes[prng.integer(0, endAt - 1)]! ^= 1 << prng.integer(0, 7);
  return bytes;
}

/** Whole, with odd values. */
function oddFrame(prng: Prng): Buffer {
  const name = prng.pick(NAMES);
  const fields = {
    ...FIELDS,
    ...sendFields(NAME, { [prng.pick(PROPERTIES)]: prng.pick(ODD_VALUES) }),
  };
  const names = Object.keys(fields);
  for (let left = prng.integer(1, 8); left > 0; left--)
    fields[prng.pick(names)] = prng.pick(ODD_VALUES);
  const json = JSON.stringify(BODY, (_, value: unknown) =>
    prng.withProbability(0.05) ? prng.pick([null, [], {}, -1, 1e30, ...ODD_VALUES]) : value,
  );
  const body =
    name === 'SEND_BATCH_MESSAGE' ? withOddBytes(prng, batchOf(['a', 'bb'])) : Buffer.from(json);
  return encodeFrame(remotingRequest(name, fields, body), {
    opaque: -prng.integer(1, 1e9),
    flag: prng.pick([0, 0, 0, 0, 1, 2]),
    compact: prng.withProbability(0.5),
  });
}

/**
 * Sends at least `count` mutated frames. The last frame of each connection is broken or truncated.
 * @returns the number of connections opened
 */
export async function sendMutatedFrames(
  addresses: readonly string[],
  count: number,
  prng: Prng,
): Promise<number> {
  const connections = Math.ceil(count / FRAMES_PER_CONNECTION);
  for (let i = 0; i < connections; i++) {
    const client = new TestRemotingClient(prng.pick(addresses));
    const closed = new Promise((resolve) => client.socket.on('close', resolve));
    for (let left = FRAMES_PER_CONNECTION - 1; left > 0; left--) {
      const frame = oddFrame(prng);
      const flipped = prng.withProbability(0.3) ? withOddBytes(prng, Buffer.from(frame)) : null;
      client.socket.write(
        flipped !== null && (decodeFrame(flipped)?.opaque ?? 0) < 0 ? flipped : frame,
      );
    }
    // The connection has outlived them.
    await client.call('GET_MAX_OFFSET', FIELDS);
    const last = withOddBytes(prng, oddFrame(prng), 32);
    client.socket.end(
      prng.withProbability(0.2) ? last.subarray(0, prng.integer(1, last.length)) : last,
    );
    await closed;
  }
  return connections;
}
