import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { brokerSettings } from '@raftmq/broker';
import { BROKER_KEYS } from '@raftmq/protocol';
import { namesrvSettings } from '@raftmq/namesrv';
import { configure } from './broker.js';
import { readCommandLine } from './command-line.js';
import { tlsOptionsIn, type Variables } from './entries.js';
import { configure as configureNamesrv, NAMESRV_KEYS } from './namesrv.js';
import { obstacleOf, type Sources } from './server.js';

const sandbox = mkdtempSync(join(tmpdir(), 'raftmq-conf-'));
afterAll(() => rmSync(sandbox, { recursive: true }));

function fileWith(name: string, text: string): string {
  writeFileSync(join(sandbox, name), text);
  return join(sandbox, name);
}

/** @param conf the lines of the file, separated by `|` */
function sourcesOf(conf: string, args: string[] = [], variables: Variables = {}): Sources {
  const path = fileWith('broker.conf', conf.replaceAll('|', '\n'));
  const { entries, hasProxy } = readCommandLine('mqbroker', ['-c', path, ...args]);
  const all = [...tlsOptionsIn(variables), ...entries];
  return { entries: all, hasProxy, variables, userDirectory: sandbox };
}

function broker(...sources: Parameters<typeof sourcesOf>): ReturnType<typeof configure> {
  const server = configure(sourcesOf(...sources));
  server.check();
  return server;
}

const SECURED = 'clusterSecretFile=secret|allowAnonymous=true';
const DLEDGER = 'enableDLegerCommitLog=true|dLegerGroup=raft0';

test('every key that sets a setting names one that exists', () => {
  for (const [rules, table] of [
    [BROKER_KEYS, brokerSettings],
    [NAMESRV_KEYS, namesrvSettings],
  ] as const) {
    const names = [...rules.values()].flatMap((rule) =>
      rule.kind === 'setting' ? rule.setting : [],
    );
    expect(names.filter((name) => !(name in table))).toEqual([]);
  }
});

describe('a broker', () => {
  test("without configuration has RocketMQ's ports and defaults, on loopback", () => {
    expect(broker('').settings).toMatchObject({
      host: '127.0.0.1',
      remotingPort: 10_911,
      advertisedPort: 10_911,
      grpcPort: 10_909,
      raftPort: 10_912,
      autoCreateTopic: true,
      brokerRole: 'ASYNC_MASTER',
      dataDir: join(sandbox, 'store'),
    });
    expect(broker('', ['--enable-proxy']).settings).toMatchObject({
      grpcPort: 8081,
      advertisedPort: 0,
    });
  });

  test('reads the syntax of Java properties, and converts units', () => {
    const { settings, notes } = broker(
      '# comment|! comment|brokerName = b1  |brokerClusterName: c1\r|fileReservedTime 48|deleteWhen=04|' +
        'namesrvAddr=localhost:1;\\|  localhost:2|autoCreateTopicEnable=FALSE|brokerIP2=|' +
        'retentionBytes=1GiB|listenPort=1|listenPort=20911|sendMessageThreadPoolNums=16',
    );
    expect(settings).toMatchObject({
      brokerGroup: 'b1',
      cluster: 'c1',
      retentionMs: 48 * 3_600_000,
      retentionHours: '04',
      namesrvAddr: ['localhost:1', 'localhost:2'],
      autoCreateTopic: false,
      retentionBytes: 2 ** 30,
      raftPort: 20_912,
    });
    expect(notes[0]).toMatch(/^not needed: sendMessageThreadPoolNums \(/);
  });

  test.each([
    ['', false],
    ['inSyncReplicas=1', false],
    ['inSyncReplicas=2|minInSyncReplicas=2', true],
  ])('as SYNC_MASTER with "%s" requires a slave: %s', (keys, requireSlave) => {
    expect(broker(`brokerRole=SYNC_MASTER|${keys}`).settings).toMatchObject({ requireSlave });
  });

  test('takes arguments before the file, the file before variables, and those before defaults', () => {
    const variables = { NAMESRV_ADDR: 'localhost:1', RAFTMQ_DATA_DIR: '/variable' };
    expect(broker('', [], variables).settings).toMatchObject({
      namesrvAddr: ['localhost:1'],
      dataDir: '/variable',
    });
    const conf = 'namesrvAddr=localhost:2|storePathRootDir=/file';
    expect(broker(conf, [], variables).settings).toMatchObject({
      namesrvAddr: ['localhost:2'],
      dataDir: '/file',
    });
    const args = ['-n', 'localhost:3', '--allow-anonymous', 'dataDir=/argument'];
    expect(broker(conf, args, variables).settings).toMatchObject({
      namesrvAddr: ['localhost:3'],
      dataDir: '/argument',
      allowAnonymous: true,
    });
  });

  test('starts from what -p prints', () => {
    const { shown, settings } = broker('listenPort=20911|fileReservedTime=1');
    const lines = Object.entries({ ...shown, ...settings }).map(
      ([key, value]) => `${key}=${[value].flat().join(';')}`,
    );
    expect(broker(lines.join('|').replaceAll('\\', '\\\\')).settings).toEqual(settings);
  });

  test.each([
    ['flushDiskTyp=SYNC_FLUSH', /flushDiskTyp \(.*broker.conf:1\) .* did you mean flushDiskType\?/],
    ['acl=1|fileReservedTime=soon', /^acl \(.*\nfileReservedTime \(.*:2\) is "soon"/],
    ['brokerName=a|brokerGroup=b', /contradicts brokerName/],
    ['enableControllerMode=true', /no controller/],
    ['enableLmq=true', /no light message queues/],
    ['brokerPermission=4', /raftmq cluster drain/],
    ['maxMessageSize=16777217', /between 1024 and 16777216/],
    ['storePathRootDir=/a|storePathCommitLog=/b/commitlog', /one data directory/],
    ['aclEnable=yes', /true or false/],
    ['authenticationEnabled=true', /set both/],
    ['aclEnable=true', /needs clusterSecretFile/],
    ['metricsExporterType=OTLP_GRPC', /scrape/],
    ['brokerIP1=127.0.0.1 # local', /a line of its own/],
    ['brokerRole=SLAVE|brokerId=0|namesrvAddr=localhost:1', /above 0/],
    [DLEDGER, /needs dLegerPeers/],
    [`${DLEDGER}|dLegerPeers=n0-a:1;n1-b:1|dLegerSelfId=n0`, /1, 3 or 5/],
    [`${DLEDGER}|dLegerPeers=n0-a:1|dLegerSelfId=n1`, /which dLegerPeers lacks/],
  ])('refuses %s', (conf, message) => expect(() => broker(conf)).toThrow(message));

  test.each([
    ['enableIncrementalTopicCreation', ''],
    ['transactionCheckMaxTimeInMs', ''],
    ['brokerIp1', '; did you mean brokerIP1?'],
    ['storePathConsumerQueue', '; did you mean storePathConsumeQueue?'],
  ])('warns about %s in a file, and refuses it as an argument', (key, hint) => {
    expect(broker(`${key}=1`).notes).toContain(
      `warning: ${key} (${join(sandbox, 'broker.conf')}:1) is not a known key, and is ignored${hint}`,
    );
    expect(() => broker('', [`${key}=1`])).toThrow('is not a known key');
  });

  test.each(
    `alcEnable enableAcl ACL_ENABLE aclEnable＝true atuhenticationEnabled tsl.server.mode useTSL
     sslEnabled bnidAddress hots acessControl clusterSceretFile brokerPremission fulshDsikType
     flushType brokerRloe borkerId brokerNmae enableDLedgerCommitLog inSnycRepilcas requireSalve
     fileReserveTime storPathRotDir retnetionMs preers`.split(/\s+/),
  )('refuses the misspelled key %s', (key) =>
    expect(() => broker(`${key}=true`)).toThrow('could weaken security or durability'),
  );

  test('names everything to change in its first error', () => {
    expect(() => broker('enableLmq=true|brokerRole=SLAVE|brokerId=1|brokerIP1=10.0.0.2')).toThrow(
      /^enableLmq[^]*set "namesrvAddr"[^]*RAFTMQ_CLUSTER_SECRET=[^]*RAFTMQ_ALLOW_ANONYMOUS=/,
    );
  });

  test('accepts a maxMessageSize of 16 MiB, and names the largest body', () => {
    const { settings, notes } = broker('maxMessageSize=16777216');
    expect(settings.maxMessageBytes).toBe(16_777_216);
    expect(notes[0]).toContain('16646144 bytes');
  });

  test("refuses a directory with RocketMQ's data", () => {
    const store = join(sandbox, 'old');
    mkdirSync(join(store, 'commitlog'), { recursive: true });
    broker('', [`storePathRootDir=${store}`]);
    fileWith('old/checkpoint', '');
    expect(() => broker('', [`storePathRootDir=${store}`])).toThrow('data of Apache RocketMQ');
  });

  test.each([
    ['brokerIP1=10.0.0.2', 'brokerIP1 is 10.0.0.2'],
    ['namesrvAddr=rmqnamesrv:9876', 'a NameServer is at rmqnamesrv'],
    ['bindAddress=0.0.0.0', 'bindAddress is 0.0.0.0'],
    [`${DLEDGER}|dLegerPeers=n0-10.0.0.2:1|dLegerSelfId=n0`, 'a replica is at 10.0.0.2'],
  ])('with %s starts only when it is secured', (conf, reason) => {
    for (const half of ['', ...SECURED.split('|')])
      expect(() => broker(`${conf}|${half}`)).toThrow(
        new RegExp(`^${reason}[^]*in the config file`),
      );
    expect(broker(`${conf}|${SECURED}`).settings.host).toBe('0.0.0.0');
  });

  test.each([
    [
      'n2-localhost:3;n0-localhost:1;n4-localhost:5',
      'n2',
      2,
      ['0@localhost:1', '2@localhost:3', '4@localhost:5'],
    ],
    [
      'c-localhost:5;b-localhost:3;a-localhost:1;',
      'b',
      1,
      ['0@localhost:1', '1@localhost:3', '2@localhost:5'],
    ],
  ])('gets its node ID from dLegerPeers=%s', (list, self, nodeId, peers) => {
    const conf = `${DLEDGER}|dLegerPeers=${list}|dLegerSelfId=${self}|brokerRole=SLAVE|brokerId=-1`;
    expect(broker(conf).settings).toMatchObject({
      brokerGroup: 'raft0',
      brokerRole: 'SYNC_DOUBLE_WRITE',
      nodeId,
      raftPort: 3,
      peers: peers.map((peer) => `${peer}@auto`),
    });
  });

  test('takes the first admin from the file, and never shows the password', () => {
    const user = 'initAuthenticationUser={"username":"root","password":"dummy-password"}';
    const server = broker(
      `clusterSecretFile=s|authenticationEnabled=true|authorizationEnabled=true|${user}`,
    );
    expect(server.settings).toMatchObject({ accessControl: 'enforce', adminUser: 'root' });
    expect(server.adminPassword).toBe('dummy-password');
    expect(JSON.stringify([server.settings, server.shown, server.notes])).not.toContain('dummy');
    expect(() => broker(user.slice(0, -1))).toThrow(/^(?![^]*dummy)[^]*must read/);
    expect(() => broker('', [user])).toThrow('cannot be on the command line');
  });

  test('takes TLS from JVM options and from the file that they name', () => {
    const lines =
      'server.certPath=c server.keyPath=k server.trustCertPath=ca server.need.client.auth=require';
    const path = fileWith('tls.properties', lines.replace(/(^| )/g, '\ntls.'));
    const JAVA_OPT_EXT = `-Xmx1g -Dtls.server.mode=enforcing -Dtls.config.file=${path}`;
    expect(broker('', [], { JAVA_OPT_EXT }).settings).toMatchObject({
      tlsMode: 'enforcing',
      tlsCertFile: 'c',
      tlsKeyFile: 'k',
      tlsClientAuth: 'required',
      tlsClientCaFile: 'ca',
    });
  });

  test("takes its gRPC port from the proxy's file, and refuses what it cannot apply", () => {
    const withProxy = (config: object): ReturnType<typeof broker> =>
      broker('', ['-pc', fileWith('proxy.json', JSON.stringify(config))]);
    expect(withProxy({ rocketMQClusterName: 'c', grpcServerPort: 18_081 }).settings.grpcPort).toBe(
      18_081,
    );
    expect(() => withProxy({ maxMessageSize: 1 })).toThrow('maxMessageSize');
    expect(() => readCommandLine('mqproxy', ['-n', 'localhost:1'])).toThrow('--enable-proxy');
  });
});

test('a broker in a container names exactly the variables that it lacks', () => {
  const lacking = (variables: Record<string, string>): string[] => {
    const server = configure(sourcesOf('', ['-n', 'rmqnamesrv:9876'], variables));
    return obstacleOf(server)?.match(/(?<=^ {2})RAFTMQ_\w+(?==)/gm) ?? [];
  };
  const secret = 'RAFTMQ_CLUSTER_SECRET';
  const anonymous = 'RAFTMQ_ALLOW_ANONYMOUS';
  expect(lacking({})).toEqual([secret, anonymous]);
  expect(lacking({ RAFTMQ_CLUSTER_SECRET_FILE: 'secret' })).toEqual([anonymous]);
  expect(lacking({ [anonymous]: 'true' })).toEqual([secret]);
});

test('a NameServer listens on loopback until it has a cluster secret', () => {
  const namesrv = (conf: string): ReturnType<typeof configureNamesrv> =>
    configureNamesrv(sourcesOf(conf));
  expect(namesrv('listenPort=19876').settings).toMatchObject({ host: '127.0.0.1', port: 19_876 });
  expect(namesrv('clusterSecretFile=secret').settings.host).toBe('0.0.0.0');
  expect(namesrv('bindAddress=0.0.0.0').check).toThrow('RAFTMQ_CLUSTER_SECRET');
  expect(() => namesrv('enableControllerInNamesrv=true')).toThrow('no controller');
});
