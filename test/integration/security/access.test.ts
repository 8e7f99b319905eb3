import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { ClusterSecret, type AuthRequest } from '@raftmq/auth';
import {
  decodeStatusResponse,
  NAMESRV_SERVICE,
  requestCode,
  statusCode,
  type RequestName,
} from '@raftmq/protocol';
import {
  HEALTH_SERVICE,
  loadService,
  RpcChannel,
  type peerProto,
  type RpcError,
} from '@raftmq/rpc';
import {
  autoClose,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { heartbeatOf, pullFields, sendFields } from '../../harness/remoting-client.js';

const MESSAGING = 'apache.rocketmq.v2.MessagingService';
const ADMIN = 'raftmq.admin.v1.Admin';
const PEER = 'raftmq.peer.v1.Peer';
const CLIENT = { 'x-mq-client-id': 'c' };
const FORWARDED = { ...CLIENT, 'x-raftmq-forwarded': '1', 'x-raftmq-peer': '10.9.9.9:9' };
const NO_BROKER = /UNAUTHENTICATED: .*only brokers of this cluster/;

const directory = temporaryDirectory();

/** @param letters each stands for one secret */
function secretFile(letters: string): string {
  const file = join(directory, letters);
  writeFileSync(file, [...letters].map((letter) => `${letter.repeat(32)}\n`).join(''));
  return file;
}

const secretOf = (letters: string): ClusterSecret => new ClusterSecret(secretFile(letters));

function channelTo(address: string, sign?: ClusterSecret['signCall']): RpcChannel {
  return autoClose(new RpcChannel({ address, tls: null, sign }));
}

/**
 * Makes a call of any kind, with one request.
 * @returns the gRPC status, or the Status in a version 5 response
 */
function outcomeOf(
  channel: RpcChannel,
  [service, name]: readonly [string, string],
  request: object = {},
  headers: Readonly<Record<string, string>> = CLIENT,
): Promise<string> {
  const method = loadService(service).get(name)!;
  const bytes = method.request.encode(request);
  const settings = { deadlineMs: null, headers };
  const read = (response: Buffer): string => {
    if (service !== MESSAGING) return 'responded';
    const { code, message } = decodeStatusResponse(response);
    return `${code}: ${message}`;
  };
  const first = async (): Promise<string> => {
    if (name !== 'Telemetry' && name !== 'Register') {
      for await (const response of channel.serverStream(method.path, bytes, settings))
        return read(response);
    }
    return new Promise((resolve, reject) => {
      const stream = channel.bidi(method.path, settings);
      stream.listen({
        message: (response) => (resolve(read(response)), stream.end()),
        closed: reject,
      });
      stream.write(bytes);
    });
  };
  return first().catch((error: RpcError) => `${error.status}: ${error.message}`);
}

describe('a policy', () => {
  let policy: (attempt: AuthRequest) => MqError | null = () => null;
  let cluster: Cluster;
  let broker: ClusterNode;
  let namesrv: ClusterNode;
  const nodeOf = (kind: string): ClusterNode => (kind === 'broker' ? broker : namesrv);
  const refused = (node: string, api: string): Promise<number> =>
    cluster.metricSum(new RegExp(`access_refused_total.*"${api}"`), [nodeOf(node)]);

  beforeAll(async () => {
    const settings = { clusterSecretFile: secretFile('a') };
    const inject = { policy: (attempt: AuthRequest) => policy(attempt) };
    cluster = await startCluster({ settings, inject });
    broker = cluster.node();
    // The broker does not know this NameServer, so only the test's requests are counted.
    namesrv = await (await cluster.createNameserver(settings, { inject })).start();
  });
  beforeEach(() => {
    policy = ({ method }) => new MqError('UNAUTHORIZED', `not ${method}`);
  });

  test.each([
    ['broker', 'grpc', MESSAGING, '40100'],
    ['broker', 'admin', ADMIN, 'UNAUTHENTICATED'],
    ['broker', 'peer', PEER, 'UNAUTHENTICATED'],
    ['broker', 'health', HEALTH_SERVICE, 'UNAUTHENTICATED'],
    ['namesrv', 'namesrv', NAMESRV_SERVICE, 'UNAUTHENTICATED'],
    ['namesrv', 'health', HEALTH_SERVICE, 'UNAUTHENTICATED'],
  ])('refuses every method at the %s, API %s', async (node, api, service, status) => {
    const signed = channelTo(nodeOf(node).grpc, secretOf('a').signCall);
    const names = [...loadService(service).keys()];
    for (const name of names)
      expect(await outcomeOf(signed, [service, name])).toMatch(
        new RegExp(`^${status}: .*not ${name}$`),
      );
    expect(await refused(node, api)).toBe(names.length);
  });

  test.each(['broker', 'namesrv'])('refuses every remoting request at the %s', async (node) => {
    const client = cluster.remoting(nodeOf(node));
    const names = Object.keys(requestCode) as RequestName[];
    // Twice: once with each kind of header.
    for (const name of names.flatMap((one) => [one, one]))
      expect(await client.call(name)).toMatchObject({ code: 16, remark: `not ${name}` });
    expect(await refused(node, 'remoting')).toBe(2 * names.length);
  });

  test('receives the caller and the required permissions', async () => {
    const seen: string[] = [];
    policy = (attempt) => {
      const needs = attempt.permissions().map((p) => `${p.kind}:${p.name} ${p.actions.join('/')}`);
      // A stream opens without any.
      if (needs.length === 0) return null;
      const who = [attempt.address.split(':')[0], ...Object.values(attempt.credentials())];
      seen.push(`${who.join(' ')}${attempt.isBroker ? ' by broker' : ''}: ${needs.join(', ')}`);
      return new MqError('UNAUTHORIZED', 'no');
    };
    const channel = channelTo(broker.grpc);
    const client = cluster.remoting(broker);
    const topic = { name: 't' };
    const group = { name: 'g' };
    const ann = { ...CLIENT, authorization: 'ann', 'x-mq-namespace': 'ns' };
    await outcomeOf(channel, [MESSAGING, 'SendMessage'], { messages: [{ topic }] }, ann);
    await outcomeOf(channel, [MESSAGING, 'ReceiveMessage'], { group, messageQueue: { topic } });
    const settings = { subscription: { group, subscriptions: [{ topic }] } };
    expect(await outcomeOf(channel, [MESSAGING, 'Telemetry'], { settings })).toBe('40100: no');
    const signed = channelTo(broker.grpc, secretOf('a').signCall);
    await outcomeOf(signed, [MESSAGING, 'AckMessage'], { group, topic }, FORWARDED);
    await outcomeOf(channel, [ADMIN, 'PutTopic'], { topic });
    await outcomeOf(channel, [ADMIN, 'ListGroups']);
    await outcomeOf(channelTo(namesrv.grpc), [NAMESRV_SERVICE, 'GetTopicRoute'], { topic: 't' });
    await client.call('SEND_MESSAGE_V2', { ...sendFields('t'), topic: 'u', AccessKey: 'bob' });
    await client.call('SEND_MESSAGE_V2', sendFields('%RETRY%g'));
    await client.call('POP_MESSAGE', pullFields('t'));
    await client.call('HEART_BEAT', {}, heartbeatOf('c', 't'));
    expect(seen).toEqual([
      '127.0.0.1 ann: Topic:ns%t Pub',
      '127.0.0.1: Group:g Sub, Topic:t Sub',
      '127.0.0.1: Group:g Sub, Topic:t Sub',
      '10.9.9.9 by broker: Group:g Sub, Topic:t Sub',
      '127.0.0.1: Topic:t Create',
      '127.0.0.1: Group:* List',
      '127.0.0.1: Topic:t Pub/Sub/Get',
      '127.0.0.1 bob: Topic:t Pub',
      '127.0.0.1: Group:g Sub',
      '127.0.0.1: Group:t Sub, Topic:t Sub',
      '127.0.0.1: Group:t Sub, Topic:t Sub',
    ]);
    // What cannot be read, or decided, is refused.
    expect(await client.call('HEART_BEAT')).toMatchObject({ code: 29 });
    policy = () => JSON.parse('') as null;
    expect(await client.call('GET_BROKER_CONFIG')).toMatchObject({
      code: 1,
      remark: expect.stringMatching(/authorization failed/),
    });
  });

  test('decides each call of a bundle, as the client that made it', async () => {
    const seen: string[] = [];
    policy = (attempt) => {
      const topics = attempt.permissions().map(({ name }) => name);
      seen.push([attempt.method, attempt.claimedUser, attempt.address, ...topics].join(' '));
      return attempt.claimedUser === 'bob' ? new MqError('UNAUTHORIZED', 'not bob') : null;
    };
    const send = loadService(MESSAGING).get('SendMessage')!;
    const request = send.request.encode({ messages: [{ topic: { name: 't' } }] });
    const calls = ['ann', 'bob', null].map((user) => ({
      request,
      headers: user === null ? {} : { ...FORWARDED, 'x-raftmq-user': user },
    }));
    const forward = loadService(PEER).get('ForwardCalls')!;
    const signed = channelTo(broker.grpc, secretOf('a').signCall);
    const bundle = forward.request.encode({ path: send.path, calls });
    const codes: number[] = [];
    for await (const part of signed.serverStream(forward.path, bundle, { deadlineMs: null })) {
      const { results } = forward.response.decode(part) as peerProto.ForwardCallsResponse;
      for (const { index, content } of results) codes[index] = decodeStatusResponse(content).code;
    }
    const { MESSAGE_BODY_EMPTY, UNAUTHORIZED } = statusCode;
    expect(codes).toEqual([MESSAGE_BODY_EMPTY, UNAUTHORIZED, UNAUTHORIZED]);
    expect(seen.slice(1)).toEqual(
      ['ann', 'bob', 'bob'].map((user) => `SendMessage ${user} 10.9.9.9:9 t`),
    );
  });

  test('cannot admit a caller with a missing or forged broker signature', async () => {
    policy = () => null;
    const { signCall } = secretOf('a');
    const route = { topic: { name: 't' } };
    const forgers = [
      undefined,
      secretOf('b').signCall,
      // A right signature, of a call with another request, path, client or envelope.
      ((path, headers) => signCall(path, headers, Buffer.from('x'))) as typeof signCall,
      ((_, headers, request) => signCall('/a/B', headers, request)) as typeof signCall,
      ((...call) => ({ ...signCall(...call), 'x-raftmq-peer': '10.8.8.8:8' })) as typeof signCall,
      ((...call) => ({ ...signCall(...call), 'x-raftmq-envelope': 'YAE' })) as typeof signCall,
    ];
    for (const sign of forgers) {
      const channel = channelTo(broker.grpc, sign);
      for (const name of loadService(PEER).keys())
        expect(await outcomeOf(channel, [PEER, name])).toMatch(NO_BROKER);
      expect(await outcomeOf(channel, ['raftmq.peer.v1.Cluster', 'SyncMetadata'])).toMatch(
        NO_BROKER,
      );
      expect(await outcomeOf(channel, [ADMIN, 'ListTopics'], {}, FORWARDED)).toMatch(NO_BROKER);
      expect(await outcomeOf(channel, [MESSAGING, 'QueryRoute'], route, FORWARDED)).toMatch(
        /^40100: only brokers/,
      );
      expect(await outcomeOf(channel, [ADMIN, 'ListTopics'])).toBe('responded');
      const registry = channelTo(namesrv.grpc, sign);
      expect(await outcomeOf(registry, [NAMESRV_SERVICE, 'Register'])).toMatch(NO_BROKER);
    }
  });
});

describe('the secret', () => {
  test.each([' ', 'abc'])('a file with the secrets "%s" keeps a node from starting', (letters) => {
    expect(() => secretOf(letters)).toThrow(/clusterSecretFile.*one or two secrets/);
  });

  test('never signs with the same nonce, in one process or in two', () => {
    const one = secretOf('a');
    const other = secretOf('a');
    const signatures = [one, one, other].map((secret) => secret.sign('words', null));
    expect(new Set(signatures).size).toBe(3);
    expect(signatures.every((signature) => other.hasSigned(signature, 'words', null))).toBe(true);
  });

  test('is added and rotated by rolling restarts, and a replica with another secret is refused', async () => {
    const cluster = await startCluster({ replicas: 3, settings: { autoCreateTopic: true } });
    const restart = async (id: number, letters: string, trusts = false): Promise<void> => {
      const node = cluster.node(id);
      await node.stop();
      const trustUnsignedBrokers = String(trusts);
      await node.start({ clusterSecretFile: secretFile(letters), trustUnsignedBrokers });
    };
    const allForward = async (): Promise<void> => {
      await waitFor(() => cluster.brokers().every((node) => node.broker.isReady), 'all serve');
      for (const node of cluster.brokers()) await cluster.remoting(node).send('t', 'body');
      expect(await cluster.metricSum(/access_refused_total/).catch(() => 0)).toBe(0);
    };
    await restart(0, 'a', true);
    await allForward();
    expect(
      await cluster.metricSum(/access_unsigned_total/, [cluster.node()]).catch(() => 0),
    ).toBeGreaterThan(0);
    await restart(1, 'ab');
    await restart(2, 'ba');
    await restart(0, 'ab');
    await waitFor(() => cluster.brokers().every((node) => node.broker.isReady), 'all serve');
    for (const node of cluster.brokers()) await cluster.remoting(node).send('t', 'body');
    expect(await cluster.metricSum(/access_unsigned_total/).catch(() => 0)).toBe(0);

    await restart(0, 'c');
    await waitFor(
      async () =>
        (await cluster
          .metricSum(/access_refused.*raft/, cluster.brokers().slice(1))
          .catch(() => 0)) > 0,
      'it is refused',
    );
    expect(cluster.node(0).broker.isReady).toBe(false);
  });
});
