import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { ClusterSecret, WitnessKey } from '@raftmq/auth';
import { parse, parseAllDocuments } from 'yaml';
import { environmentOf, parseManifests, podOf, type Selector } from './chart-manifests.js';
import { runTool, toolEnv } from '../tools.js';
import { testWith } from '../with-tools.js';

/* Lints, renders and validates the Helm chart of docs/operate/kubernetes.md. */

const ROOT = join(__dirname, '..', '..');
const CHART = 'deploy/helm/raftmq';
const PLAIN = join(ROOT, 'deploy', 'kubernetes', 'raftmq.yaml');
const HEAD = `# The chart with its defaults, for the namespace raftmq. Create the Secret raftmq-auth first: docs/operate/kubernetes.md. Made by
#   REWRITE=1 npm test -- compat chart
`;

const folder = mkdtempSync(join(tmpdir(), 'raftmq-chart-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Takes every branch that the defaults do not. */
const OTHER_VALUES = {
  image: { tag: 'next', pullSecrets: [{ name: 'registry' }] },
  spread: 'preferred',
  clusterSecret: 'proof',
  auth: { accessControl: 'audit', allowAnonymous: true, adminUser: 'root' },
  tls: {
    existingSecret: 'certificate',
    mode: 'enforcing',
    clientAuth: 'required',
    clientCaSecret: 'clients',
    metricsMode: 'permissive',
  },
  namesrv: { replicas: 1, settings: { logLevel: 'warn' } },
  broker: {
    groups: ['only'],
    replicas: 5,
    settings: { retentionMs: '7d', retentionBytes: 40_000_000_000, autoCreateTopic: true },
    storage: { className: 'fast' },
    service: {
      type: 'LoadBalancer',
      sourceRanges: ['10.0.0.0/8'],
      annotations: { hostname: '{group}.example.com' },
    },
    routeAddress: '{group}.example.com:8081',
    podAnnotations: { team: 'queues' },
    nodeSelector: { disk: 'ssd' },
    tolerations: [{ key: 'storage', operator: 'Exists' }],
    priorityClassName: 'high',
  },
};

function fileWith(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

function render(values: object, version = '1.30', ...flags: string[]): string {
  const file = fileWith('values.json', JSON.stringify(values));
  return runTool('helm', [
    'template',
    'raftmq',
    CHART,
    '-n',
    'raftmq',
    '--kube-version',
    version,
    '-f',
    file,
    ...flags,
  ]);
}

/** The configuration that the last pod of each StatefulSet gets from its flags and variables. */
function settingsIn(manifests: string): unknown[] {
  return parseManifests(manifests).sets.map((set) => {
    const pod = podOf(set, set.spec.replicas - 1);
    const args = ['packages/cli/bin/raftmq.js', ...pod.container.args, '--print-config'];
    return JSON.parse(runTool(process.execPath, args, { env: environmentOf(pod) })) as unknown;
  });
}

testWith('helm')('Helm finds no fault, and the plain manifests are what it renders', () => {
  runTool('helm', ['lint', '--strict', CHART]);
  // Versions of Helm differ in empty lines.
  const plain = render({ auth: { existingSecret: 'raftmq-auth' } }, '1.30', '--no-hooks');
  const rendered = HEAD + plain.replace(/\n+/g, '\n');
  if (process.env['REWRITE'] === '1') writeFileSync(PLAIN, rendered);
  expect(readFileSync(PLAIN, 'utf8')).toBe(rendered);
});

test('the nodes accept the settings of the plain manifests', () => {
  expect(settingsIn(readFileSync(PLAIN, 'utf8'))).toMatchObject([
    { brokerGroup: 'broker-a', nodeId: 2, accessControl: 'enforce', allowAnonymous: false },
    { brokerGroup: 'broker-b', nodeId: 2 },
    { port: 9876 },
  ]);
});

testWith('helm')('values reach the nodes, and wrong ones are refused', () => {
  expect(settingsIn(render(OTHER_VALUES))).toMatchObject([
    { nodeId: 4, retentionMs: 604_800_000, retentionBytes: 40_000_000_000, autoCreateTopic: true },
    { logLevel: 'warn', clusterSecretFile: '/run/raftmq/cluster/secret' },
  ]);
  // Brokers, NameServers and three Jobs.
  expect(render(OTHER_VALUES).match(/mountPath: \/run\/raftmq\/cluster|: proof/g)).toHaveLength(10);
  expect(() => render({ broker: { replicas: 2 } })).toThrow('replicas');
  expect(() => render({ broker: { settings: { nodeId: 1 } } })).toThrow('nodeId');
  expect(() => render({ broker: { groups: ['x'.repeat(50)] } })).toThrow('too long');
});

testWith('helm')('security values reach the nodes, and an open cluster needs consent', () => {
  const tls = {
    tlsMode: 'enforcing',
    tlsClusterNames: ['raftmq.raftmq.svc.cluster.local'],
    tlsClusterCaFile: '/run/raftmq/tls/ca.crt',
    tlsClientCaFile: '/run/raftmq/client-ca/ca.crt',
  };
  expect(settingsIn(render(OTHER_VALUES))).toMatchObject([
    { ...tls, accessControl: 'audit', allowAnonymous: true, adminUser: 'root' },
    tls,
  ]);
  const anonymous = { auth: { allowAnonymous: true } };
  expect(render(anonymous)).toContain('--access-control=off');
  for (const [values, message] of [
    [{ auth: { accessControl: false } }, 'auth.allowAnonymous=true'],
    [{ ...anonymous, broker: { service: { type: 'LoadBalancer' } } }, 'sourceRanges'],
    [{ tls: { mode: 'enforcing' } }, 'tls.existingSecret'],
    [{ broker: { settings: { accessControl: 'off' } } }, 'accessControl'],
    [{ namesrv: { settings: { tlsMode: 'disabled' } } }, 'tlsMode'],
  ] as const)
    expect(() => render(values)).toThrow(message);
});

testWith('helm')('only the replicas of a broker group can reach its Raft port', () => {
  const { sets, policies, services } = parseManifests(render(OTHER_VALUES));
  const { 'raftmq-spread': _, ...labels } = sets[0]!.spec.template.metadata.labels;
  const { ingress } = policies.find(({ metadata }) => metadata.name === 'raftmq-only')!.spec;
  const rulesOf = (port: number): unknown[] =>
    ingress.filter(({ ports }) => ports.some((one) => one.port === port)).map(({ from }) => from);
  expect(policies).toHaveLength(2);
  expect(rulesOf(10_912)).toEqual([[{ podSelector: { matchLabels: labels } }]]);
  const ports = [{ port: 8081 }, { port: 10_909 }, { port: 10_911 }];
  expect(ingress.filter(({ from }) => from === undefined)).toEqual([{ ports }]);
  expect(services.filter(({ spec }) => spec.type === 'LoadBalancer')).toMatchObject([
    { spec: { ports, loadBalancerSourceRanges: ['10.0.0.0/8'] } },
  ]);
});

const CONSOLE_VALUES = {
  tls: { mode: 'enforcing', existingSecret: 'nodes', clientAuth: 'required' },
  console: {
    clientSecret: 'console-certificate',
    readOnly: true,
    allowedHosts: ['mq.example.com'],
    trustedProxies: ['10.0.0.0/8'],
    pathPrefix: '/mq',
  },
};

testWith('helm')("the console takes its flags, and gets none of the nodes' secrets", () => {
  const podWith = (values: object) =>
    parseAllDocuments(render(values))
      .map((document) => document.toJS())
      .find((one) => one?.kind === 'Deployment')?.spec.template.spec;
  expect(podWith({}).volumes).toBeUndefined();
  expect(podWith({}).containers[0].args).not.toContain('--allow-anonymous');
  expect(podWith({ auth: { allowAnonymous: true } }).containers[0].args).toContain(
    '--allow-anonymous',
  );
  expect(podWith({ console: { enabled: false } })).toBeUndefined();
  const { volumes, containers } = podWith(CONSOLE_VALUES);
  expect(volumes.map(({ secret }: { secret: object }) => secret)).toEqual([
    { secretName: 'nodes', items: [{ key: 'ca.crt', path: 'ca.crt' }] },
    { secretName: 'console-certificate' },
  ]);
  // The flags are parsed before the files that they name are read.
  const args = ['packages/cli/bin/raftmq.js', ...containers[0].args];
  expect(() => runTool(process.execPath, args)).toThrow('/run/raftmq/tls/ca.crt');
});

const EXTRAS = {
  podLabels: { team: 'queues' },
  extraEnv: [{ name: 'TZ', value: 'UTC' }],
  extraVolumes: [{ name: 'scratch', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'scratch', mountPath: '/scratch' }],
  sidecars: [{ name: 'agent', image: 'agent' }],
  extraPodSpec: { runtimeClassName: 'sandbox' },
};
const S3 = { endpoint: 'http://s3:8333', pathStyle: true, credentialsSecret: 'aws' };
/** Turns on every optional workload. */
const ALL_VALUES = {
  commonLabels: { owner: 'platform' },
  tls: { mutual: true, existingSecret: 'nodes' },
  broker: {
    ...EXTRAS,
    storage: { size: '80Gi', initialSize: '50Gi' },
    archive: { bucket: 's3://archive/mq', s3: S3 },
  },
  namesrv: { ...EXTRAS, service: { type: 'LoadBalancer' } },
  console: EXTRAS,
  jobs: EXTRAS,
  backup: { ...EXTRAS, schedule: '17 * * * *', to: 's3://backups/mq', s3: S3 },
  restore: { claimName: 'backups', generation: '20261226T213000.123Z' },
  mirror: { ...EXTRAS, from: 'active:8081', passwordSecret: 'active', caSecret: 'active' },
  provisioning: { topics: [{ name: 'orders' }], passwordSecret: 'passwords' },
};

const objectsOf = (values: object) =>
  parseAllDocuments(render(values)).flatMap((document) => document.toJS() ?? []);

testWith('helm')('every pod gets its extras, and the commands take their flags', async () => {
  const objects = objectsOf(ALL_VALUES);
  for (const { metadata } of objects) expect(metadata.labels.owner).toBe('platform');
  const pods = objects.flatMap(({ spec }) => (spec?.jobTemplate?.spec ?? spec)?.template ?? []);
  expect(pods).toHaveLength(10);
  for (const { metadata, spec } of pods) {
    expect(metadata.labels).toMatchObject({ owner: 'platform', team: 'queues' });
    expect(spec).toMatchObject({
      runtimeClassName: 'sandbox',
      containers: [{}, EXTRAS.sidecars[0]],
    });
    const volumes = ['data', ...spec.volumes.map(({ name }: { name: string }) => name)];
    for (const { args, env, volumeMounts } of [
      spec.containers[0],
      ...(spec.initContainers ?? []),
    ]) {
      expect(env).toContainEqual(EXTRAS.extraEnv[0]);
      expect(volumeMounts).toContainEqual(EXTRAS.extraVolumeMounts[0]);
      for (const { name } of volumeMounts) expect(volumes).toContain(name);
      const words = args.slice(0, args[0] === 'kubernetes' ? 2 : 1);
      const help = runTool(process.execPath, ['packages/cli/bin/raftmq.js', ...words, '--help']);
      if (!['broker', 'namesrv'].includes(args[0]))
        for (const flag of args.join(' ').match(/ --[\w-]+/g)) expect(help).toContain(flag);
    }
  }
});

testWith('helm')(
  'a change of replicas or of the volume size leaves the StatefulSet template',
  () => {
    const specOf = (broker: object): object => parseManifests(render({ broker })).sets[0]!.spec;
    const changed = specOf({ replicas: 5, storage: { size: '1Ti', initialSize: '50Gi' } });
    expect(changed).toEqual({ ...specOf({}), replicas: 5 });
    expect(render(ALL_VALUES)).toContain('--volume-size=80Gi');
    expect(() => specOf({ storage: { size: '50G', initialSize: '50Gi' } })).toThrow(
      'cannot shrink',
    );
  },
);

testWith('helm')('remoting routes name the Service of each broker group', () => {
  const addressWith = (broker: object): unknown =>
    environmentOf(podOf(parseManifests(render({ broker })).sets[0]!, 0))[
      'RAFTMQ_ROUTE_ADDRESS'
    ]!.split(';remoting://')[1];
  expect(addressWith({})).toBe('raftmq-{group}.raftmq.svc.cluster.local:10911');
  expect(addressWith({ routeAddress: '{group}.example.com:443' })).toBe(
    '{group}.example.com:10911',
  );
  expect(addressWith({ remotingRouteAddress: 'pods' })).toBeUndefined();
});

testWith('helm')(
  "the Prometheus Operator's objects have the project's alerts, and find the pods",
  () => {
    const alerts = readFileSync(join(ROOT, 'deploy', 'prometheus', 'alerts.yml'), 'utf8');
    const copy = join(ROOT, CHART, 'files', 'alerts.yml');
    if (process.env['REWRITE'] === '1') writeFileSync(copy, alerts);
    expect(readFileSync(copy, 'utf8')).toBe(alerts);
    const [first, ...rules] = parse(alerts).groups.flatMap(
      (group: { rules: object[] }) => group.rules,
    );
    const prometheusRule = { enabled: true, disabled: [first.alert] };
    const monitoring = { serviceMonitor: { enabled: true }, prometheusRule };
    const objects = objectsOf({ ...ALL_VALUES, monitoring });
    const specOf = (wanted: string) => objects.find(({ kind }) => kind === wanted).spec;
    expect(specOf('PrometheusRule').groups).toEqual([{ name: 'raftmq', rules }]);
    const { selector, endpoints } = specOf('ServiceMonitor');
    const scraped = objects.filter(
      ({ kind, metadata, spec }) =>
        kind === 'Service' &&
        Object.entries(selector.matchLabels).every(
          ([key, value]) => metadata.labels[key] === value,
        ) &&
        endpoints.some(({ port }: { port: string }) => port === spec.ports[0].name),
    );
    expect(scraped.map(({ metadata }) => metadata.name).sort()).toEqual(
      ['broker-a-pods', 'broker-b-pods', 'mirror', 'namesrv-pods'].map((name) => `raftmq-${name}`),
    );
  },
);

/** Renders a template with access to a Kubernetes API that has only these objects, by path. */
async function renderOnline(
  template: string,
  objects: Readonly<Record<string, object>>,
  ...flags: string[]
): Promise<string> {
  const list = (groupVersion: string, ...kinds: string[]): object => ({
    groupVersion,
    resources: kinds.map((kind) => ({ name: `${kind.toLowerCase()}s`, kind, namespaced: true })),
  });
  const all: Readonly<Record<string, object>> = {
    '/version': { major: '1', minor: '30', gitVersion: 'v1.30.0' },
    '/api': { versions: ['v1'] },
    '/apis': { groups: [{ name: 'apps', versions: [{ groupVersion: 'apps/v1', version: 'v1' }] }] },
    '/api/v1': list('v1', 'Secret', 'Service'),
    '/apis/apps/v1': list('apps/v1', 'StatefulSet'),
    ...objects,
  };
  const server = createServer(({ url }, response) => {
    const found = all[url!.split('?')[0]!];
    response.writeHead(found === undefined ? 404 : 200, { 'content-type': 'application/json' });
    response.end(
      JSON.stringify(
        found ?? {
          kind: 'Status',
          apiVersion: 'v1',
          status: 'Failure',
          reason: 'NotFound',
          code: 404,
        },
      ),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const api = `--kube-apiserver=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  // Only this template is rendered, because Helm looks up each kind of object in the API.
  const chart = join(folder, `chart-${template}`);
  const filter = (path: string): boolean =>
    path.endsWith(template) || !/templates.*\.(yaml|txt)$/.test(path);
  cpSync(join(ROOT, CHART), chart, { recursive: true, filter });
  const online = ['--dry-run=server', '--disable-openapi-validation', api];
  const args = ['template', 'raftmq', chart, '-n', 'raftmq', ...online, ...flags];
  const env = toolEnv({ KUBECONFIG: join(folder, 'none'), KUBECACHEDIR: folder });
  return promisify(execFile)('helm', args, { cwd: ROOT, env })
    .then(({ stdout }) => stdout)
    .finally(() => server.close());
}

const secretWith = (objects: Readonly<Record<string, object>>, ...flags: string[]) =>
  renderOnline('auth.yaml', objects, ...flags);

testWith('helm')(
  'the generated secrets are random, and an upgrade never replaces them',
  async () => {
    const first = await secretWith({});
    expect(first).toMatch(/admin-password: \S{44}\n  cluster-secret: \S{64}\n/);
    expect(await secretWith({})).not.toBe(first);
    const running = {
      '/apis/apps/v1/namespaces/raftmq/statefulsets/raftmq-namesrv': {
        apiVersion: 'apps/v1',
        kind: 'StatefulSet',
      },
    };
    const metadata = {
      name: 'raftmq-auth',
      labels: { 'app.kubernetes.io/managed-by': 'Helm' },
      annotations: {
        'meta.helm.sh/release-name': 'raftmq',
        'meta.helm.sh/release-namespace': 'raftmq',
      },
    };
    const stored = {
      '/api/v1/namespaces/raftmq/secrets/raftmq-auth': { ...(parse(first) as object), metadata },
    };
    expect(await secretWith({ ...running, ...stored })).toBe(first);
    await expect(secretWith(running)).rejects.toThrow('the Secret raftmq-auth does not exist');
    await expect(
      secretWith(running, '--set=clusterSecret=mine,auth.allowAnonymous=true'),
    ).resolves.toContain('admin-password');
  },
);

const WITNESS_VALUES = {
  tls: { mode: 'enforcing', existingSecret: 'nodes' },
  broker: { replicas: 2, settings: { cluster: 'mq', retentionMs: '7d' } },
  witness: {
    ...EXTRAS,
    enabled: true,
    nodeIds: { 'broker-b': 7 },
    tlsSecrets: { 'broker-a': 'witness-a', 'broker-b': 'witness-b' },
    storage: { className: 'small' },
  },
};

testWith('helm')('two replicas list their witness, which has their cluster and TLS', () => {
  const witnessOf = (group: string, id: number): string =>
    `${id}@raftmq-${group}-witness-0.raftmq-${group}-witness-pods.raftmq.svc.cluster.local:10922@witness`;
  const common = {
    cluster: 'mq',
    tlsMode: 'enforcing',
    tlsClusterNames: ['raftmq.raftmq.svc.cluster.local'],
  };
  const replica = expect.stringContaining(':10912@');
  expect(settingsIn(render(WITNESS_VALUES))).toMatchObject([
    { ...common, autoMembership: true, peers: [replica, replica, witnessOf('broker-a', 2)] },
    { ...common, peers: [replica, replica, witnessOf('broker-b', 7)] },
    { port: 9876 },
    { ...common, brokerGroup: 'broker-a', nodeId: 2, raftPort: 10_922, metricsPort: 5557 },
    { ...common, brokerGroup: 'broker-b', nodeId: 7, dataDir: '/var/lib/raftmq/witness-7' },
  ]);
});

const keyOf = (secret: string, brokerGroup: string, nodeId: number, cluster = 'mq'): string =>
  WitnessKey.derive(new ClusterSecret('', secret), { cluster, brokerGroup, nodeId }).text;
const decoded = (text: string): string => Buffer.from(text, 'base64').toString();
const WITNESS_ON = '--set=broker.replicas=2,witness.enabled=true';

testWith('helm')('a witness gets only its own key and certificate', () => {
  const monitoring = { serviceMonitor: { enabled: true } };
  const values = { ...WITNESS_VALUES, monitoring };
  const objects = objectsOf(values);
  const named = (wanted: string, name: string, all = objects) =>
    all.find(({ kind, metadata }) => kind === wanted && metadata.name === name);
  const secretsOf = (all: typeof objects): string[] =>
    named('StatefulSet', 'raftmq-broker-b-witness', all).spec.template.spec.volumes.flatMap(
      ({ secret }: { secret?: { secretName: string } }) => secret?.secretName ?? [],
    );
  expect(secretsOf(objects)).toEqual(['raftmq-broker-b-witness-key', 'witness-b']);
  const secret = decoded(named('Secret', 'raftmq-auth').data['cluster-secret']);
  expect(decoded(named('Secret', 'raftmq-broker-b-witness-key').data['witness-key'])).toBe(
    keyOf(secret, 'broker-b', 7),
  );
  expect(settingsIn(render(values)).at(-1)).toMatchObject({
    witnessKeyFile: '/run/raftmq/witness/witness-key',
    clusterSecretFile: '',
  });
  const scrapeOf = (serverName: string, regex: string, action: string): object => ({
    port: 'metrics',
    tlsConfig: { serverName, ca: { secret: { name: 'nodes' } } },
    relabelings: [{ targetLabel: 'job' }, { regex, action }],
  });
  expect(named('ServiceMonitor', 'raftmq').spec.endpoints).toMatchObject([
    scrapeOf('raftmq.raftmq.svc.cluster.local', '(broker-a|broker-b)-witness', 'drop'),
    { port: 'mirror-metrics' },
    scrapeOf('broker-a.witness.raftmq.internal', '(broker-a)-witness', 'keep'),
    scrapeOf('broker-b.witness.raftmq.internal', '(broker-b)-witness', 'keep'),
  ]);

  const own = (witness: object): object => ({
    ...WITNESS_VALUES,
    auth: { existingSecret: 'own' },
    witness: { ...WITNESS_VALUES.witness, ...witness },
  });
  expect(() => render(own({}))).toThrow('set witness.keySecrets.broker-a');
  expect(() => render(own({ tlsSecrets: {} }))).toThrow('set witness.tlsSecrets.broker-a');
  const keySecrets = { 'broker-a': 'key-a', 'broker-b': 'key-b' };
  expect(secretsOf(objectsOf(own({ keySecrets })))).toEqual(['key-b', 'witness-b']);
  expect(secretsOf(objectsOf(own({ useClusterSecret: true })))).toEqual(['own', 'nodes']);
});

testWith('helm')('the key of a witness follows a rotation of your own Secret', async () => {
  const secret = `${'a'.repeat(32)}\n${'b'.repeat(32)}\n`;
  const data = { 'cluster-secret': Buffer.from(secret).toString('base64') };
  const objects = {
    '/api/v1/namespaces/raftmq/secrets/own': { apiVersion: 'v1', kind: 'Secret', data },
  };
  const text = await renderOnline(
    'auth.yaml',
    objects,
    WITNESS_ON,
    '--set=auth.existingSecret=own',
  );
  expect(decoded(/witness-key: (\S+)/.exec(text)![1]!)).toBe(
    keyOf(secret, 'broker-a', 2, 'DefaultCluster'),
  );
});

testWith('helm')(
  'an installed witness keeps the cluster secret until its replicas are upgraded',
  async () => {
    const credentialAfter = async (installed: string, isRolling: boolean, ...flags: string[]) => {
      const path = '/apis/apps/v1/namespaces/raftmq/statefulsets/raftmq-broker-a';
      const set = { apiVersion: 'apps/v1', kind: 'StatefulSet' };
      const status = { currentRevision: 'old', updateRevision: isRolling ? 'new' : 'old' };
      const annotations = installed === '' ? {} : { 'raftmq-credential': installed };
      const volumeClaimTemplates = [{ spec: { resources: { requests: { storage: '1Gi' } } } }];
      const spec = { template: { metadata: { annotations } }, volumeClaimTemplates };
      const objects = {
        [path]: { ...set, spec: { replicas: 2 }, status },
        [`${path}-witness`]: { ...set, spec },
      };
      const one = ['--set=broker.groups={broker-a}', '--take-ownership'];
      const text = await renderOnline('witnesses.yaml', objects, WITNESS_ON, ...one, ...flags);
      const flag = /--(witness-key|cluster-secret)-file/.exec(text)![1];
      expect(text).toContain(`raftmq-credential: ${flag}`);
      return flag;
    };
    expect(await credentialAfter('', false)).toBe('cluster-secret');
    expect(await credentialAfter('cluster-secret', true)).toBe('cluster-secret');
    expect(await credentialAfter('cluster-secret', false, '--set=tls.existingSecret=nodes')).toBe(
      'cluster-secret',
    );
    expect(await credentialAfter('cluster-secret', false)).toBe('witness-key');
    expect(await credentialAfter('witness-key', true)).toBe('witness-key');
  },
);

testWith('helm')('a witness shares placement, budget and Raft ports with only its replicas', () => {
  const objects = objectsOf(WITNESS_VALUES);
  const specOf = (wanted: string, name: string) =>
    objects.find(({ kind, metadata }) => kind === wanted && metadata.name === name).spec;
  const selected = ({ matchLabels, matchExpressions = [] }: Selector): string[] =>
    objects
      .filter(({ spec }) => {
        const labels = spec?.template?.metadata.labels ?? {};
        return (
          Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
          matchExpressions.every(({ key, values }) => values.includes(labels[key]))
        );
      })
      .map(({ metadata }) => metadata.name);
  const members = ['raftmq-broker-a', 'raftmq-broker-a-witness'];
  for (const name of members) {
    const { affinity, topologySpreadConstraints } = specOf('StatefulSet', name).template.spec;
    const [required] = affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution;
    expect(selected(required.labelSelector)).toEqual(members);
    expect(selected(topologySpreadConstraints[0].labelSelector)).toEqual(members);
  }
  // Kubernetes never evicts a pod that has two budgets.
  const budgets = objects.filter(({ kind }) => kind === 'PodDisruptionBudget');
  expect(budgets.map(({ spec }) => selected(spec.selector))).toEqual([
    members,
    ['raftmq-broker-b', 'raftmq-broker-b-witness'],
    ['raftmq-namesrv'],
  ]);
  const callers = (name: string, port: number): string[] => {
    const { ports, from } = specOf('NetworkPolicy', name).ingress.at(-1);
    expect(ports).toEqual([{ port }]);
    return from.flatMap(({ podSelector }: { podSelector: Selector }) => selected(podSelector));
  };
  expect(callers(members[0]!, 10_912)).toEqual(members);
  expect(callers(members[1]!, 10_922)).toEqual([members[0]]);
  const scraped = objects.filter(({ metadata }) => metadata.labels['raftmq-metrics'] === 'true');
  expect(scraped.flatMap(({ spec }) => selected({ matchLabels: spec.selector }))).toContain(
    members[1],
  );
});

testWith('helm')('values with which a witness cannot work are refused', async () => {
  for (const [broker, message] of [
    [{}, 'set broker.replicas=2'],
    [{ replicas: 2, groups: ['a', 'a-witness'] }, 'the name of the witness of a'],
  ] as const)
    expect(() => render({ broker, witness: { enabled: true } })).toThrow(message);
  const upgrade = (name: string, spec: object, ...flags: string[]): Promise<string> => {
    const set = { apiVersion: 'apps/v1', kind: 'StatefulSet', spec };
    const path = `/apis/apps/v1/namespaces/raftmq/statefulsets/raftmq-${name}`;
    return renderOnline('witnesses.yaml', { [path]: set }, ...flags);
  };
  const on = WITNESS_ON;
  await expect(upgrade('broker-a', { replicas: 3 }, on)).rejects.toThrow('without a witness');
  await expect(upgrade('broker-a', { replicas: 2 })).rejects.toThrow('with a witness');
  await expect(upgrade('broker-a', { replicas: 2 }, on)).resolves.toContain('--node-id=2');
  const volumeClaimTemplates = [{ spec: { resources: { requests: { storage: '2Gi' } } } }];
  await expect(upgrade('broker-a-witness', { volumeClaimTemplates }, on)).rejects.toThrow(
    'Keep size=2Gi',
  );
});

testWith('helm', 'kubernetes-validate').each(['1.30', '1.33', '1.36'])(
  'the manifests match the schemas of Kubernetes %s',
  (version) => {
    const validate = (text: string): string =>
      runTool('kubernetes-validate', ['--strict', '-k', version, fileWith('all.yaml', text)]);
    const other = render(OTHER_VALUES, version);
    const all = [{}, CONSOLE_VALUES, ALL_VALUES, WITNESS_VALUES].map((values) =>
      render(values, version),
    );
    expect(validate(other + all.join(''))).not.toContain('WARN');
    expect(() => validate(other.replace('preStop:', 'beforeStop:'))).toThrow('beforeStop');
  },
);
