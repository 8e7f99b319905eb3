import { type ChildProcess, spawn } from 'node:child_process';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type Namesrv } from '@raftmq/namesrv';
import {
  type BrokerRegistration,
  NAMESRV_SERVICE,
  NameserverClient,
  type RegistrationAck,
} from '@raftmq/protocol';
import { RpcChannel, type RpcStream } from '@raftmq/rpc';
import { autoClose, onCleanup, RAFTMQ, startCluster, type Settings } from '../../harness/index.js';

async function startNamesrv(nameserver: Settings = {}): Promise<Namesrv> {
  return (await startCluster({ groups: 0, nameserver })).nameserver.namesrv;
}

function clientOf(...namesrvs: readonly (Namesrv | string)[]): NameserverClient {
  const addresses = namesrvs.map((each) =>
    typeof each === 'string' ? each : `127.0.0.1:${each.port}`,
  );
  return autoClose(new NameserverClient({ addresses, timeoutMs: 30_000 }));
}

const broker: BrokerRegistration = {
  cluster: 'c',
  brokerGroup: 'g',
  nodeId: 0,
  startedAtMs: 1,
  grpcAddress: '127.0.0.1:8081',
  remotingAddress: '',
  metricsAddress: '',
  raftAddress: '',
  term: 2,
  leaderId: 0,
  topicsVersion: 1,
  topics: [{ name: 't', type: 'FIFO', readQueues: 8, writeQueues: 8, permission: 6 }],
  topicsUnchanged: false,
  changedTopics: [],
  changedSinceVersion: 0,
};

type Registering = RpcStream<RegistrationAck, BrokerRegistration>;

/** Registers and waits for the response. */
async function register(
  namesrv: Namesrv,
  change: Partial<BrokerRegistration> = {},
): Promise<{ stream: Registering; acks: RegistrationAck[]; ended: () => boolean }> {
  const channel = autoClose(new RpcChannel({ address: `127.0.0.1:${namesrv.port}`, tls: null }));
  const stream: Registering = channel
    .service(NAMESRV_SERVICE)
    .bidi('Register', { deadlineMs: null });
  const acks: RegistrationAck[] = [];
  let ended = false;
  stream.listen({ message: (ack) => void acks.push(ack), closed: () => void (ended = true) });
  stream.write({ ...broker, ...change });
  await waitFor(() => acks.length > 0, 'the registration is acknowledged');
  return { stream, acks, ended: () => ended };
}

describe('a NameServer', () => {
  test('serves the routes that brokers registered, until their streams close', async () => {
    const namesrv = await startNamesrv();
    const client = clientOf(namesrv);
    expect(await client.topicRoute('t')).toEqual([]);
    const { stream, acks } = await register(namesrv);
    expect(acks).toEqual([
      {
        topicsVersion: 1,
        term: 0,
        memberIds: [],
        refused: '',
        maxTopics: 50_000,
        omittedTopics: 0,
        question: null,
        conflicts: [],
        reachedShares: [],
        tlsRefusals: [],
      },
    ]);
    const [route] = await client.topicRoute('t');
    expect(route).toMatchObject({
      cluster: 'c',
      brokerGroup: 'g',
      term: 2,
      leaderId: 0,
      topic: broker.topics[0],
    });
    expect(route?.replicas).toEqual([
      expect.objectContaining({ nodeId: 0, grpcAddress: '127.0.0.1:8081' }),
    ]);
    expect(await client.topicRoute('unknown')).toEqual([]);
    expect(await client.cluster()).toEqual([
      expect.objectContaining({ brokerGroup: 'g', topic: null }),
    ]);
    stream.end();
    await waitFor(async () => (await client.cluster()).length === 0, 'the group is gone');
  });

  test('gives remoting clients no partial route after a start', async () => {
    const cluster = await startCluster({ groups: 0, nameserver: true });
    const { namesrv } = cluster.nameserver;
    const route = () =>
      cluster.remoting(cluster.nameserver).json('GET_ROUTEINFO_BY_TOPIC', { topic: 't' });
    const known = { brokerGroupCount: 2, remotingAddress: '127.0.0.1:10911' };
    await register(namesrv, known);
    await expect(route()).rejects.toThrow('not all broker groups have registered');
    await register(namesrv, { ...known, brokerGroup: 'h' });
    expect(await route()).toMatchObject({ queueDatas: [{ brokerName: 'g' }, { brokerName: 'h' }] });
  });

  test('drops a replica whose process dies, at once', async () => {
    const namesrv = await startNamesrv();
    const client = clientOf(namesrv);
    const { stream } = await register(namesrv);
    stream.fail(new Error('the process died'));
    await waitFor(async () => (await client.cluster()).length === 0, 'the group is gone');
  });

  test('drops a replica that is silent, although its stream is open', async () => {
    const namesrv = await startNamesrv({ brokerExpiryMs: '1s', scanIntervalMs: '50' });
    const client = clientOf(namesrv);
    const { ended } = await register(namesrv);
    await waitFor(async () => (await client.cluster()).length === 0, 'the group is gone');
    expect(namesrv.probe.expiredReplicas).toBe(1);
    expect(ended()).toBe(false);
  });

  test('refuses an invalid registration with the reason', async () => {
    const namesrv = await startNamesrv();
    const { acks, stream } = await register(namesrv, { grpcAddress: 'nonsense' });
    expect(acks[0]?.refused).toContain('is not host:port');
    stream.write(broker);
    await waitFor(() => acks.length === 2, 'the second registration is acknowledged');
    expect(acks[1]?.refused).toBe('');
  });

  test('serves metrics and health over HTTP', async () => {
    const namesrv = await startNamesrv();
    await register(namesrv);
    const ask = async (path: string): Promise<string> =>
      (await fetch(`http://127.0.0.1:${namesrv.metricsPort}${path}`)).text();
    expect(await ask('/metrics')).toContain('\nraftmq_namesrv_replicas 1\n');
    expect(await ask('/readyz')).toBe('{"ready":true,"reasons":[]}');
  });
});

describe('a client of several NameServers', () => {
  test('tries the next NameServer when one is down or has no route', async () => {
    const empty = await startNamesrv();
    const full = await startNamesrv();
    await register(full);
    const client = clientOf('127.0.0.1:1', empty, full);
    expect(await client.topicRoute('t')).toHaveLength(1);
    // It stays with the one that knew: the empty one is not asked again.
    await client.topicRoute('t');
    expect(empty.probe.topicQueries).toBe(1);
    expect(await client.topicRoute('nowhere')).toEqual([]);
  });

  test('names them all when none responds', async () => {
    const client = clientOf('127.0.0.1:1', '127.0.0.1:2');
    const failure = client.cluster();
    await expect(failure).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
    await expect(failure).rejects.toThrow(/127\.0\.0\.1:1: .*127\.0\.0\.1:2: /s);
  });
});

describe('raftmq namesrv', () => {
  let child: ChildProcess | null = null;
  let out = '';
  let err = '';

  beforeEach(() => {
    out = err = '';
  });

  function run(...args: string[]): Promise<number | null> {
    const started = spawn(process.execPath, [RAFTMQ, 'namesrv', ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    child = started;
    onCleanup(() => started.kill('SIGKILL'));
    started.stdout.on('data', (text: Buffer) => (out += text.toString()));
    started.stderr.on('data', (text: Buffer) => (err += text.toString()));
    return new Promise((resolve) => started.once('close', resolve));
  }

  test('prints one ready line, serves, and stops cleanly on SIGTERM', async () => {
    const exit = run('--host', '127.0.0.1', '--port', '0', '--metrics-port=0');
    await waitFor(() => out.includes('\n'), 'the ready line');
    const ready = JSON.parse(out) as { port: number; pid: number };
    expect(ready.pid).toBe(child?.pid);
    expect(await clientOf(`127.0.0.1:${ready.port}`).cluster()).toEqual([]);
    child?.kill('SIGTERM');
    expect(await exit).toBe(0);
    expect(out.trim().split('\n')).toHaveLength(1);
  });

  test('exits with code 1 and an error when its port is in use', async () => {
    const namesrv = await startNamesrv();
    expect(
      await run('--host', '127.0.0.1', '--port', `${namesrv.port}`, '--metrics-port', '0'),
    ).toBe(1);
    expect(err).toContain(`cannot listen on 127.0.0.1:${namesrv.port}`);
    expect(out).toBe('');
  });

  test('exits with code 2 for an unknown flag, and lists its flags with --help', async () => {
    expect(await run('--prot', '1')).toBe(2);
    expect(err).toContain('did you mean --port?');
    expect(await run('--help')).toBe(0);
    expect(out).toContain('--broker-expiry-ms <MS>');
  });
});
