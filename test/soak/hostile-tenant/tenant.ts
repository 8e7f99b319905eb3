/* A user with a quota and with all rights on its own names. Each attacker uses one feature heavily. */
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeFrame, frameFlag, signedRequest } from '@raftmq/rpc';
import { credentialsOf } from '../../harness/cluster.js';
import { ADMIN, GrpcCaller, MESSAGING } from '../../harness/grpc-caller.js';
import { sendFields, TestRemotingClient } from '../../harness/remoting-client.js';
import { HOSTILE, LOGS_PER_SECOND, LOGS_TOPIC, times, type Attacker } from './plan.js';

const CREDENTIALS = credentialsOf(HOSTILE);
const GROUP = `${HOSTILE}-g`;
const SEND_MESSAGE_V2 = 310;
const CALL_TIMEOUT_MS = 20_000;

type Call = (name: string, request: object, service?: string) => Promise<unknown>;

/** Makes calls on one connection, and counts them by their outcome. */
function callsOf(caller: GrpcCaller, count: (what: string) => void): Call {
  return async (name, request, service = ADMIN) => {
    const timeout = pause(CALL_TIMEOUT_MS, 'no response');
    const outcome = await Promise.race([caller.outcome(name, request, service), timeout]);
    count(`${name} ${outcome.split(':', 1)[0]!}`);
    // Without a broker, every call fails at once.
    if (outcome.startsWith('UNAVAILABLE')) await pause(200);
  };
}

/** Stores messages under a costly lane condition, sets a cheap one, receives, and closes the lane. */
export const laneConditions: Attacker = async ({ leader }, count) => {
  const call = callsOf(new GrpcCaller(leader, CREDENTIALS, 'conditions'), count);
  const term = (index: number): string =>
    `p CONTAINS 'aaaaa${String.fromCharCode(98 + (index % 20))}'`;
  const topic = { name: HOSTILE };
  const userProperties = { p: 'a'.repeat(16_000) };
  // A broker may refuse the first condition, so later rounds look for one that it accepts.
  for (let round = 0; ; round++) {
    const group = `${HOSTILE}-conditions-${round}`;
    const name = `${group}-canary`;
    const lane = async (where: string): Promise<void> => {
      await call('PutLane', { name, group, where, unordered: true });
      await pause(1_500);
    };
    const receive = (seconds: number): Promise<unknown> =>
      call(
        'ReceiveMessage',
        {
          group: { name: group },
          messageQueue: { topic, id: -1, broker: { name: 'broker-a' } },
          filterExpression: { type: 1, expression: '*' },
          batchSize: 32,
          invisibleDuration: { seconds: 60 },
          longPollingTimeout: { seconds },
        },
        MESSAGING,
      );
    await call('PutGroup', { group: { name: group } });
    await receive(1);
    await lane(times([300, 100, 30, 10][round % 4]!, term).join(' OR '));
    await receive(1);
    for (let sent = 0; sent < 100; sent++) {
      const systemProperties = { messageId: randomUUID() };
      const messages = [{ topic, userProperties, systemProperties, body: Buffer.from('x') }];
      await call('SendMessage', { messages }, MESSAGING);
    }
    await lane("p = 'x'");
    await receive(5);
    await call('CloseLane', { name });
    await pause(5_000);
  }
};

/** Keeps up to 4,000 Telemetry streams open, each with Settings that name one topic 4,000 times. */
export const telemetry: Attacker = async ({ leader }, count) => {
  const caller = new GrpcCaller(leader, CREDENTIALS);
  const topics = times(4_000, () => ({ name: HOSTILE }));
  for (let opened = 0, open = 0; ; opened++) {
    while (open >= 4_000) await pause(1_000);
    caller.headers['x-mq-client-id'] = `telemetry-${opened % 20}`;
    const call = caller.open('Telemetry', { settings: { clientType: 1, publishing: { topics } } });
    open++;
    void call.closed.then(() => open--);
    await call.first;
    // Only the broker needs to keep anything.
    call.responses.length = 0;
    count(call.failure === undefined ? 'streams opened' : 'streams refused');
    if (call.failure !== undefined) await pause(50);
  }
};

/** Tries to open 1,010 lanes, and repeats a retry-now that changes nothing. */
export const sharedTables: Attacker = ({ leader }, count) => {
  const call = callsOf(new GrpcCaller(leader, CREDENTIALS, 'tables'), count);
  let next = 0;
  const openLanes = async (): Promise<void> => {
    while (next < 1_010) {
      const group = `${HOSTILE}-table-${next++}`;
      await call('PutGroup', { group: { name: group } });
      await call('PutLane', { name: `${group}-canary`, group, percent: 1, unordered: true });
    }
  };
  const retryNow = async (): Promise<void> => {
    for (; ; await pause(100)) await call('RetryNow', { group: GROUP });
  };
  return Promise.all([...times(4, openLanes), ...times(20, retryNow)]);
};

/** Sends one-way at 20 times the quota of its topic. */
export const oneWay: Attacker = async ({ leader }, count) => {
  const framing = { opaque: 0, flag: frameFlag.ONE_WAY, compact: false };
  const body = Buffer.alloc(4_096, 'x');
  for (; ; await pause(1_000)) {
    const { socket } = new TestRemotingClient(leader, CREDENTIALS);
    for (; !socket.destroyed; await pause(100))
      for (let sent = 0; sent < 2 * LOGS_PER_SECOND && !socket.writableNeedDrain; sent++) {
        const header = Object.entries(sendFields(LOGS_TOPIC, { UNIQ_KEY: randomUUID() }));
        const fields = Object.fromEntries(header.map(([name, value]) => [name, String(value)]));
        const request = signedRequest({ code: SEND_MESSAGE_V2, fields, body }, CREDENTIALS);
        socket.write(encodeFrame(request, framing));
        count('one-way sends');
      }
  }
};
