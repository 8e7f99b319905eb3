/*
 * The process of the consumers. The first request connects them; each returns a report.
 * Every consumer has its own TLS connection, and signs its requests as the same user.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { connect, createSecureContext } from 'node:tls';
import { errorText, parseHostPort } from '@raftmq/base';
import { isOk, messagingPath, statusToError } from '@raftmq/client/internal';
import {
  clientType,
  decodeReceiveMessageResponse,
  encodeReceiveMessageRequest,
  filterType,
  requestCode,
  responseCode,
  statusCode,
  type Status,
} from '@raftmq/protocol';
import {
  loadService,
  RemotingLink,
  RpcChannel,
  signedRequest,
  type FrameContent,
  type TlsDialer,
} from '@raftmq/rpc';
import { serveParent } from '../../client-process.js';
import { MESSAGING, signedHeaders } from '../../harness/grpc-caller.js';
import { credentialsOf } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';
import { call, named, TIMEOUT_MS } from '../../large-cluster.js';
import {
  CONSUMED_QUEUES,
  CONSUMED_TOPIC,
  CONSUMER_USER,
  groupOf,
  POLLS_PER_CONSUMER,
  type Plan,
} from './plan.js';

const POLL_MS = 30_000;
/** The intervals of the Java clients. */
const HEARTBEAT_MS = { grpc: 10_000, remoting: 30_000 };
const SOURCE_ADDRESSES = 250;

export interface Report {
  /** For each consumer that has joined, the time since it began to connect. */
  readonly joinsMs: number[];
  /** From the first connect to the last. */
  rampMs: number;
  /** The CPU time of this process until all consumers had joined. */
  cpuMs: number;
  /** The number of consumers by their first error. */
  readonly failures: Map<string, number>;
}

interface Identity {
  readonly address: string;
  readonly tls: TlsDialer;
  readonly clientId: string;
  readonly group: string;
}

/** Each method rejects if the broker refuses the request. */
interface Consumer {
  /** The requests that an SDK needs before its first poll. `onLost` is called if the session ends. */
  join(onLost: (error: Error) => void): Promise<void>;
  heartbeat(): Promise<void>;
  /** One long poll, which finds no message. */
  poll(queueId: number): Promise<void>;
}

const methods = loadService(MESSAGING);

function grpcConsumer({ address, tls, clientId, group }: Identity): Consumer {
  const channel = new RpcChannel({ address, tls });
  const signature = { ...signedHeaders(credentialsOf(CONSUMER_USER)), 'x-mq-language': 'JAVA' };
  const headers = { ...signature, 'x-mq-client-id': clientId };
  const topic = named(CONSUMED_TOPIC);
  const member = { group: named(group), clientType: clientType.SIMPLE_CONSUMER };
  const unary = (name: string, request: object): Promise<void> => {
    const method = methods.get(name)!;
    return call(channel, method.path, method.request.encode(request), clientId, signature);
  };
  const sendSettings = (onLost: (error: Error) => void): Promise<void> =>
    new Promise((resolve, reject) => {
      const stream = channel
        .service(MESSAGING)
        .bidi<{ status: Status }, object>('Telemetry', { deadlineMs: null, headers });
      stream.listen({
        message: ({ status }) => (isOk(status) ? resolve() : reject(statusToError(status))),
        closed: (error) => onLost(error ?? new Error('the Telemetry stream ended')),
      });
      const subscriptions = [{ topic, expression: { type: filterType.TAG, expression: '*' } }];
      const subscription = { group: member.group, subscriptions };
      stream.write({ settings: { clientType: member.clientType, subscription } });
    });
  return {
    async join(onLost) {
      const { host, port } = parseHostPort(address);
      await unary('QueryRoute', {
        topic,
        endpoints: { scheme: 'IPv4', addresses: [{ host, port }] },
      });
      await sendSettings(onLost);
    },
    heartbeat: () => unary('Heartbeat', member),
    async poll(queueId) {
      const request = encodeReceiveMessageRequest({
        group: member.group,
        topic,
        brokerName: 'broker-a',
        queueId,
        filterType: filterType.TAG,
        filterExpression: '*',
        batchSize: 32,
        invisibleMs: 30_000,
        autoRenew: false,
        longPollingMs: POLL_MS,
        attemptId: null,
      });
      const settings = { deadlineMs: Date.now() + TIMEOUT_MS, headers };
      for (const part of await channel.allResponses(
        messagingPath.receiveMessage,
        request,
        settings,
      )) {
        const { status } = decodeReceiveMessageResponse(part);
        if (status !== null && !isOk(status) && status.code !== statusCode.MESSAGE_NOT_FOUND)
          throw statusToError(status);
      }
    },
  };
}

/** It ignores the broker's notices that its group has changed. */
function remotingConsumer({ address, tls, clientId, group }: Identity): Consumer {
  const link = new RemotingLink(address, { tls });
  const invoke = async (request: FrameContent, expectedCode: number): Promise<void> => {
    const signed = signedRequest(request, credentialsOf(CONSUMER_USER));
    const { code, remark } = await link.invoke(signed, TIMEOUT_MS);
    if (code !== expectedCode) throw new Error(`request ${request.code} got ${code}: ${remark}`);
  };
  const heartbeat = (): Promise<void> => {
    const subscriptionDataSet = [{ topic: CONSUMED_TOPIC, subString: '*', subVersion: 1 }];
    const consumerDataSet = [{ groupName: group, messageModel: 'CLUSTERING', subscriptionDataSet }];
    const body = Buffer.from(JSON.stringify({ clientID: clientId, consumerDataSet }));
    return invoke({ code: requestCode.HEART_BEAT, body }, responseCode.SUCCESS);
  };
  return {
    join: heartbeat,
    heartbeat,
    poll(queueId) {
      const longPoll = { consumerGroup: group, queueId, sysFlag: 6, suspendTimeoutMillis: POLL_MS };
      const entries = Object.entries({ ...pullFields(CONSUMED_TOPIC), ...longPoll });
      const fields = Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
      return invoke({ code: requestCode.PULL_MESSAGE, fields }, responseCode.PULL_NOT_FOUND);
    },
  };
}

/**
 * Shared by all connections, none of which resumes a session. The Java and Go SDKs prefer X25519.
 * A host's OpenSSL configuration can prefer P-384, which takes four times the CPU time at both ends.
 */
const secureContext = createSecureContext({ ecdhCurve: 'X25519' });

/** Like the SDKs, it accepts any certificate. */
const dialerFrom = (localAddress: string): TlsDialer => ({
  dial(target) {
    const options = { ...target, localAddress, secureContext, rejectUnauthorized: false };
    return connect(options).setNoDelay();
  },
});

const report: Report = { joinsMs: [], rampMs: 0, cpuMs: 0, failures: new Map() };

/** Runs a consumer until the process ends. Resolves when it has joined or failed. */
function start({ address, protocol, groups }: Plan, index: number): Promise<void> {
  const startMs = performance.now();
  const consumer = (protocol === 'grpc' ? grpcConsumer : remotingConsumer)({
    address,
    tls: dialerFrom(`127.0.0.${2 + (index % SOURCE_ADDRESSES)}`),
    clientId: `consumer-${index}`,
    group: groupOf(index % groups),
  });
  const pollForever = async (queueId: number): Promise<never> => {
    for (;;) await consumer.poll(queueId);
  };
  const firstQueueId = POLLS_PER_CONSUMER * Math.floor(index / groups);
  return new Promise((resolve) => {
    let hasFailed = false;
    const fail = (error: unknown): void => {
      const text = errorText(error).replace(/\d{4,}/g, 'N');
      if (!hasFailed) report.failures.set(text, (report.failures.get(text) ?? 0) + 1);
      hasFailed = true;
      resolve();
    };
    const timer = setTimeout(() => fail(new Error('timed out while joining')), TIMEOUT_MS);
    consumer.join(fail).then(() => {
      report.joinsMs.push(performance.now() - startMs);
      clearTimeout(timer);
      setInterval(() => void consumer.heartbeat().catch(fail), HEARTBEAT_MS[protocol]);
      for (let i = 0; i < POLLS_PER_CONSUMER; i++)
        pollForever((firstQueueId + i) % CONSUMED_QUEUES).catch(fail);
      resolve();
    }, fail);
  });
}

async function startAll(plan: Plan): Promise<void> {
  const cpuBefore = process.cpuUsage();
  const startMs = performance.now();
  const starts: Promise<void>[] = [];
  for (let index = 0; index < plan.consumers; index++) {
    const earlyMs = startMs + (plan.rampMs * index) / plan.consumers - performance.now();
    if (earlyMs > 0) await pause(earlyMs);
    starts.push(start(plan, index));
  }
  report.rampMs = performance.now() - startMs;
  await Promise.all(starts);
  const { user, system } = process.cpuUsage(cpuBefore);
  report.cpuMs = (user + system) / 1_000;
}

let started: Promise<void> | undefined;
serveParent(async (plan: Plan) => {
  await (started ??= startAll(plan));
  return report;
});
