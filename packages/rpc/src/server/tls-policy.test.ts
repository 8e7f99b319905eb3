import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { loadConfig, silentLogger, systemClock, type Clock } from '@raftmq/base';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { RemotingLink } from '../remoting/client.js';
import { Opened } from '../testing/raw-channel.js';
import { type ClientTls, type TlsDialer } from '../tls/client-tls.js';
import { NodeTls } from '../tls/node-tls.js';
import { checkTlsSettings, tlsSettings } from '../tls/settings.js';
import { RpcServer } from './server.js';

type Flags = Readonly<Record<string, string>>;

const directory = mkdtempSync(join(tmpdir(), 'raftmq-tls-policy-'));
const ca = new TestCa(directory);
const clientCa = new TestCa(directory, { name: 'client-ca' });
const otherCa = new TestCa(directory, { name: 'other-ca' });
const node = ca.nodeSettings();
const trusting = { rootCertificatesFile: ca.file };
const opened = new Opened();
afterEach(() => opened.close());
afterAll(() => rmSync(directory, { recursive: true }));

/** A server with these settings. Its gRPC method responds with what the caller may be. */
async function start(flags: Flags) {
  const settings = loadConfig(tlsSettings, { flags });
  checkTlsSettings(settings, true);
  const lines: string[] = [];
  const note = (fields: object, text: string): void =>
    void lines.push(`${text} ${JSON.stringify(fields)}`);
  const logger = { ...silentLogger, warn: note, error: note };
  let poll: (() => void) | null = null;
  const clock: Clock = {
    ...systemClock,
    setTimer: (_ms, fire) => ((poll = fire), () => undefined),
  };
  const tls = new NodeTls({ settings, fallback: { selfSignedDirectory: null }, logger, clock });
  const remoting = () => Promise.resolve({ code: 0, remark: 'served' });
  const server = new RpcServer({ host: '127.0.0.1', port: 0, tls, logger, remoting });
  server.register({
    kind: 'unary',
    path: '/t/Who',
    handler: (_request, { lacksNodeCertificate }) =>
      Buffer.from(lacksNodeCertificate === true ? 'served as a client' : 'served'),
  });
  await server.start();
  opened.add(() => server.close(0));
  const address = `127.0.0.1:${server.port}`;
  return {
    tls,
    lines,
    port: server.port,
    refused: () => Object.fromEntries(tls.port('client').refused),
    grpc: (client: ClientTls | TlsDialer | null): Promise<string> =>
      opened
        .channelTo(address, { tls: client })
        .unary('/t/Who', Buffer.alloc(0), { deadlineMs: null })
        .then(String, (error: Error) => error.message),
    remoting: (client: ClientTls | null): Promise<string> => {
      const link = new RemotingLink(address, { tls: client });
      opened.add(() => void link.socket.destroy());
      return link.invoke({ code: 1 }, 60_000).then(
        ({ remark }) => String(remark),
        (error: Error) => error.message,
      );
    },
    /** Runs two checks of the files, after which a failure counts. */
    reload: async (): Promise<void> => {
      for (let times = 0; times < 2; times++) {
        const fire = poll!;
        poll = null;
        fire();
        await waitFor(() => poll !== null, 'the files are checked');
      }
    },
  };
}

describe.each(['grpc', 'remoting'] as const)('a %s client', (protocol) => {
  test('can use only plaintext if TLS is disabled', async () => {
    const server = await start({ tlsMode: 'disabled' });
    expect(await server[protocol](null)).toBe('served');
    expect(await server[protocol]({ verify: false })).toMatch('check the port, and');
    expect(server.refused()).toEqual({ tls_disabled: 1 });
  });

  test('can use both in permissive mode, where plaintext connections are counted', async () => {
    const server = await start(node);
    expect([await server[protocol](null), await server[protocol](trusting)]).toEqual([
      'served',
      'served',
    ]);
    const { plaintext } = server.tls.port('client');
    expect(plaintext.size).toBe(1);
    await opened.close();
    expect(plaintext.size).toBe(0);
  });

  test('is told that an enforcing port requires TLS', async () => {
    const server = await start({ ...node, tlsMode: 'enforcing' });
    expect(await server[protocol](null)).toMatch('this port requires TLS');
    expect(await server[protocol](trusting)).toMatch(/^served/);
    expect(server.refused()).toEqual({ plaintext: 1 });
    expect(server.lines).toEqual([
      expect.stringMatching(/refused by the TLS policy.*127\.0\.0\.1.*plaintext/),
    ]);
  });

  test.each([
    ['optional', /^served/],
    ['required', /requires a client certificate/],
  ])(
    'with tlsClientAuth=%s needs a certificate from the client CA',
    async (tlsClientAuth, anonymous) => {
      const server = await start({ ...node, tlsClientAuth, tlsClientCaFile: clientCa.file });
      const using = (files: ClientTls): Promise<string> =>
        server[protocol]({ ...trusting, ...files });
      const intermediate = new TestCa(directory, { name: 'team-ca', parent: clientCa });
      expect(await using({})).toMatch(anonymous);
      expect(await using(clientCa.issue('app'))).toBe('served');
      expect(await using(intermediate.issue('app'))).toBe('served');
      expect(await using(clientCa.issue('app', { days: -1 }))).toMatch(/not accepted.*EXPIRED/);
      expect(await using(otherCa.issue('app'))).toMatch('not accepted');
      expect(await using(ca.issue('app'))).toMatch('not accepted');
      expect(server.refused()).toMatchObject({ certificate_untrusted: 3 });
    },
  );

  test('verifies the server by default, and says what to do', async () => {
    const server = await start(ca.nodeSettings('named', { names: ['node.raftmq.test'] }));
    expect(await server[protocol]({})).toMatch('--tls-ca, tls.rootCertificatesFile');
    expect(await server[protocol](trusting)).toMatch('--tls-server-name, tls.serverName');
    expect(await server[protocol]({ ...trusting, serverName: '10.0.0.1' })).toMatch(
      'does not match',
    );
    expect(await server[protocol]({ ...trusting, serverName: 'node.raftmq.test' })).toBe('served');
    expect(await server[protocol]({ verify: false })).toBe('served');
  });
});

test('TLS 1.2 is the oldest accepted version', async () => {
  const server = await start(node);
  const outcome = (version: 'TLSv1.1' | 'TLSv1.2'): Promise<unknown> =>
    new Promise((resolve) => {
      const versions = { minVersion: version, maxVersion: version, ciphers: 'ALL:@SECLEVEL=0' };
      const socket = connect({
        host: '127.0.0.1',
        port: server.port,
        ca: readFileSync(ca.file),
        ...versions,
      });
      socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code));
      socket.on('secureConnect', () => (resolve(socket.getProtocol()), socket.destroy()));
    });
  expect(await outcome('TLSv1.2')).toBe('TLSv1.2');
  expect(await outcome('TLSv1.1')).toBe('ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION');
  await waitFor(() => server.lines.length > 0, 'the failure is logged');
  expect(server.lines).toEqual([expect.stringMatching(/127\.0\.0\.1.*unsupported protocol/)]);
});

describe('a node certificate', () => {
  const nodeNames = { names: [node.tlsClusterNames] };

  test('needs both the cluster CA and a cluster name', async () => {
    const server = await start({
      ...node,
      tlsMode: 'enforcing',
      tlsClientAuth: 'optional',
      tlsClientCaFile: clientCa.file,
    });
    expect(await server.grpc(server.tls.outgoing)).toBe('served');
    expect(await server.grpc(trusting)).toBe('served as a client');
    expect(await server.grpc({ ...trusting, ...clientCa.issue('app', nodeNames) })).toBe(
      'served as a client',
    );
    const oneCa = await start({
      ...node,
      tlsMode: 'enforcing',
      tlsClientAuth: 'required',
      tlsClientCaFile: ca.file,
    });
    expect(await oneCa.grpc({ ...trusting, ...ca.issue('app') })).toBe('served as a client');
    expect(
      await oneCa.grpc({ ...trusting, ...ca.issue('app', { names: ['*.raftmq.test'] }) }),
    ).toBe('served as a client');
  });

  test('is required of the other end of an outgoing connection', async () => {
    const own = await start({
      ...node,
      tlsOutgoing: 'true',
      tlsClientAuth: 'optional',
      tlsClientCaFile: clientCa.file,
    });
    for (const [issuer, options, remedy] of [
      [ca, {}, 'one of the tlsClusterNames'],
      [clientCa, nodeNames, 'a CA in the tlsClusterCaFile'],
    ] as const) {
      const { certificateFile: tlsCertFile, keyFile: tlsKeyFile } = issuer.issue('peer', options);
      expect(await (await start({ tlsCertFile, tlsKeyFile })).grpc(own.tls.outgoing)).toMatch(
        remedy,
      );
    }
    expect(own.lines).toEqual([expect.stringContaining('TLS handshake with another node failed')]);
  });

  test('can match a pattern, and come from an intermediate CA', async () => {
    const issuer = new TestCa(directory, { name: 'issuing-ca', parent: ca, days: 20 });
    const files = issuer.nodeSettings('deep', { names: ['broker-0.MQ.test'] });
    const server = await start({
      ...files,
      tlsClusterCaFile: ca.file,
      tlsClusterNames: '*.mq.test',
      tlsMode: 'enforcing',
    });
    expect(await server.grpc(server.tls.outgoing)).toBe('served');
    expect(server.tls.caExpiresAtMs - Date.now()).toBeCloseTo(20 * 86_400_000, -6);
  });
});

test.each<[string, () => Flags]>([
  ['"tlsMode" is enforcing, which in a cluster needs', () => ({ tlsMode: 'enforcing' })],
  ['"tlsOutgoing" needs "tlsClusterCaFile"', () => ({ tlsOutgoing: 'true' })],
  [
    '"tlsClusterCaFile" and "tlsClusterNames" must be given together',
    () => ({ tlsClusterCaFile: ca.file }),
  ],
  ['"tlsClientCaFile" must be given together', () => ({ tlsClientAuth: 'required' })],
  ['but it is disabled', () => ({ ...node, tlsMode: 'disabled', tlsOutgoing: 'true' })],
  ['was not issued by a CA in', () => ({ ...node, tlsClusterCaFile: otherCa.file })],
  ['has none of the "tlsClusterNames" (other)', () => ({ ...node, tlsClusterNames: 'other' })],
  ['serverAuth and clientAuth', () => ca.nodeSettings('server', { usages: ['server'] })],
  ['the key does not belong', () => ({ ...node, tlsKeyFile: ca.issue('app').keyFile })],
])('a node does not start: %s', async (message, flags) => {
  await expect(start(flags())).rejects.toThrow(message);
});

test('the CA and the certificate rotate through symlink swaps; a broken CA file changes nothing', async () => {
  const mount = join(directory, 'mount');
  let version = 0;
  /** Updates the files as the kubelet updates a Secret. */
  const publish = (issuer: TestCa, authorities: string): void => {
    const next = join(mount, `..${++version}`);
    const { tlsCertFile, tlsKeyFile } = issuer.nodeSettings('rotated');
    mkdirSync(next, { recursive: true });
    copyFileSync(tlsCertFile, join(next, 'tls.crt'));
    copyFileSync(tlsKeyFile, join(next, 'tls.key'));
    writeFileSync(join(next, 'ca.crt'), authorities);
    symlinkSync(next, join(mount, '..next'));
    renameSync(join(mount, '..next'), join(mount, '..data'));
  };
  const link = (name: string): string => (
    symlinkSync(join('..data', name), join(mount, name)),
    join(mount, name)
  );
  const oldPem = readFileSync(ca.file, 'utf8');
  const newPem = readFileSync(otherCa.file, 'utf8');
  publish(ca, oldPem);
  const server = await start({
    ...node,
    tlsMode: 'enforcing',
    tlsCertFile: link('tls.crt'),
    tlsKeyFile: link('tls.key'),
    tlsClusterCaFile: link('ca.crt'),
  });
  const peer = (issuer: TestCa, root: TestCa): Promise<string> =>
    server.grpc({
      rootCertificatesFile: root.file,
      ...issuer.issue('peer', { names: [node.tlsClusterNames] }),
    });
  expect(await peer(otherCa, ca)).toBe('served as a client');

  publish(otherCa, oldPem + newPem.slice(0, 200));
  await server.reload();
  expect(server.tls.reloadFailure).toMatch('"tlsClusterCaFile" is not usable');
  expect(server.lines).toEqual([expect.stringContaining('keeping the old certificate')]);
  expect(await peer(ca, ca)).toBe('served');

  publish(ca, oldPem + newPem);
  await server.reload();
  expect(server.tls.reloadFailure).toBeNull();
  expect([await peer(ca, ca), await peer(otherCa, ca)]).toEqual(['served', 'served']);

  publish(otherCa, newPem);
  await server.reload();
  expect([await peer(ca, otherCa), await peer(otherCa, otherCa)]).toEqual([
    'served as a client',
    'served',
  ]);
  expect(await server.grpc(server.tls.outgoing)).toBe('served');
});
