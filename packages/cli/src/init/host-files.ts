/* The configuration of one host. `templates/install.sh` installs these files. */
import { crc32 } from '@raftmq/base';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { parseDocument, stringify } from 'yaml';
import { LAUNCHER } from '../launcher.js';
import { NODE_NAME } from './certificates.js';
import {
  brokerAt,
  floatingAddressOf,
  membersOf,
  type Host,
  ipOf,
  type Layout,
  type Machine,
  peerOf,
  PORTS,
  serviceAddresses,
  type Witness,
  witnessAt,
  witnessOf,
  witnessPeerOf,
} from './layout.js';
import { WITNESS_FILES } from './witness-files.js';

/** File contents by relative path. */
export type Files = Record<string, string>;

type Service = 'broker' | 'namesrv' | 'console' | 'witness';

const ETC = '/etc/raftmq';
const DATA = '/var/lib/raftmq';
const WITNESS_DATA = '/var/lib/raftmq-witness';
const TLS = {
  tlsMode: 'enforcing',
  tlsCertFile: `${ETC}/tls.crt`,
  tlsKeyFile: `${ETC}/tls.key`,
  tlsClusterCaFile: `${ETC}/ca.crt`,
  tlsClusterNames: [NODE_NAME],
};
const SECURITY = { clusterSecretFile: `${ETC}/cluster-secret`, ...TLS };
const WITNESS_CREDENTIALS = {
  witnessKeyFile: `${ETC}/${WITNESS_FILES.key}`,
  tlsCertFile: `${ETC}/${WITNESS_FILES.certificate}`,
  tlsKeyFile: `${ETC}/${WITNESS_FILES.tlsKey}`,
};

export function readTemplate(name: string): string {
  return readFileSync(resolve(LAUNCHER, '../../templates', name), 'utf8');
}

/** All files of a host except its secrets and certificates. */
export function configurationOf(layout: Layout, machine: Machine): Files {
  const host = brokerAt(layout, machine);
  const witness = witnessAt(layout, machine);
  const services: Service[] = host === undefined ? [] : ['broker'];
  if (host?.isInitial === true) services.push('namesrv', 'console');
  if (witness !== undefined) services.push('witness');
  const units = layout.image === null ? services.map((name) => `raftmq-${name}.service`) : [];
  const files: Files = {};
  for (const name of ['install.sh', ...units]) files[name] = readTemplate(name);
  if (layout.image !== null) files['compose.yaml'] = composeFile(layout.image, services);
  if (witness !== undefined) files['witness.yaml'] = stringify(witnessSettings(layout, witness));
  if (host === undefined) return files;
  files['broker.yaml'] = stringify(brokerSettings(layout, host));
  files['broker.env'] = readTemplate('broker.env');
  if (host.isInitial) {
    // The broker has the default metrics port.
    files['namesrv.yaml'] = stringify({
      host: listenHost(host),
      metricsPort: 5558,
      ...SECURITY,
      ...admitting(layout).namesrv,
    });
    files['console.env'] = consoleVariables(layout, host);
  }
  return { ...files, ...keepalivedFiles(layout, host) };
}

/**
 * The files that give an installed host a further service: a witness beside its broker, or the
 * reverse. All that the operator has edited is kept.
 */
export function withAddedService(
  before: Layout,
  layout: Layout,
  machine: Machine,
  read: (name: string) => string,
): Files {
  const existing = configurationOf(before, machine);
  const all = configurationOf(layout, machine);
  const files = Object.fromEntries(Object.entries(all).filter(([name]) => !(name in existing)));
  // An older script does not know the service.
  files['install.sh'] = all['install.sh']!;
  if (layout.image === null) return files;
  const compose = parseDocument(read('compose.yaml'));
  const path = ['services', 'witness.yaml' in files ? 'witness' : 'broker'];
  compose.setIn(path, parseDocument(all['compose.yaml']!).getIn(path));
  return { ...files, 'compose.yaml': compose.toString({ lineWidth: 0 }) };
}

/**
 * The settings of a witness, with all that the operator has edited for the one that it replaces.
 * @param text the `witness.yaml` of that one
 */
export function inheritedWitness({ address, nodeId, replaces }: Witness, text: string): Files {
  const settings = parseDocument(text);
  settings.set('nodeId', nodeId);
  if (settings.get('host') === replaces?.address) settings.set('host', address);
  return { 'witness.yaml': withWitnessCredentials(String(settings)) };
}

/**
 * The files that move the floating address; none if the host's broker group has none. They follow from
 * the layout, so every change of its hosts writes them again.
 */
function keepalivedFiles(layout: Layout, host: Host): Files {
  const floating = floatingAddressOf(layout, host);
  if (floating === undefined) return {};
  const others = membersOf(layout, host.brokerGroup).filter(({ nodeId }) => nodeId !== host.nodeId);
  return keepalivedFilesFor(
    floating,
    host.nodeId,
    others.map(({ address }) => address),
  );
}

/**
 * The templates of keepalived, filled in for one replica.
 * @param floating `IP/PREFIX`
 * @param others the hosts of the other replicas
 */
export function keepalivedFilesFor(
  floating: string,
  nodeId: number,
  others: readonly string[],
): Files {
  const values: Record<string, string | number> = {
    ADDRESS: floating,
    // Two clusters in one network should have different IDs.
    ROUTER_ID: 1 + ((crc32(Buffer.from(floating)) >>> 0) % 255),
    PRIORITY: 150 - nodeId,
    OTHERS: others.join(' '),
    PEERS: others.join('\n        '),
  };
  return {
    'keepalived.conf': readTemplate('keepalived.conf').replace(/@(\w+)@/g, (_, name: string) =>
      String(values[name]),
    ),
    ...Object.fromEntries(
      ['check-broker.sh', 'raftmq-keepalived.service'].map((name) => [name, readTemplate(name)]),
    ),
  };
}

/** Adds the floating address to the files of an installed host, and keeps all that the operator has edited. */
export function withFloatingFiles(
  layout: Layout,
  host: Host,
  read: (name: string) => string,
): Files {
  const floating = floatingAddressOf(layout, host);
  if (floating === undefined) return {};
  const broker = parseDocument(read('broker.yaml'));
  const isSet = broker.get('floatingAddress') === ipOf(floating);
  broker.set('floatingAddress', ipOf(floating));
  return {
    ...keepalivedFiles(layout, host),
    // An older script does not know these files.
    'install.sh': readTemplate('install.sh'),
    ...(!isSet && { 'broker.yaml': String(broker) }),
  };
}

/**
 * Writes the addresses and the membership of a layout into the settings of a host, and keeps all
 * that the operator has edited.
 * @param read gives a file of the host, or of the host that it replaces
 * @param before the address of the host whose files those are
 */
export function withAddresses(
  layout: Layout,
  host: Host,
  read: (name: string) => string,
  before = host.address,
): Files {
  const namesrv = serviceAddresses(layout, 'namesrv');
  const broker = parseDocument(read('broker.yaml'));
  broker.set('namesrvAddr', namesrv);
  if (host.joins && broker.delete('peers')) broker.set('join', true);
  for (const name of ['host', 'internalHost', 'advertisedHost'])
    if (broker.get(name) === before) broker.set(name, host.address);
  const files: Files = { 'broker.yaml': String(broker), 'broker.env': read('broker.env') };
  if (!host.isInitial) return files;
  const nameserver = parseDocument(read('namesrv.yaml'));
  if (nameserver.get('host') === before) nameserver.set('host', host.address);
  const variables = read('console.env')
    .replace(/^RAFTMQ_NAMESRV=.*/m, `RAFTMQ_NAMESRV="${namesrv.join(';')}"`)
    .replace(/(?<=^RAFTMQ_CONSOLE_\w*HOSTS?=).*/gm, (value) =>
      value.replace(/[^";]+/g, (name) => (name === before ? host.address : name)),
    );
  return {
    ...files,
    ...(before !== host.address && { 'namesrv.yaml': String(nameserver) }),
    'console.env': variables,
  };
}

/** The settings that decide which clients are admitted. Those that are undefined keep their default. */
function admitting({ admits = [] }: Layout): Record<'broker' | 'namesrv', Record<string, unknown>> {
  const plaintext = admits.includes('plaintext');
  const anonymous = admits.includes('anonymous');
  const tlsMode = plaintext ? 'permissive' : 'enforcing';
  return {
    namesrv: { tlsMode },
    broker: {
      tlsMode,
      tlsOutgoing: plaintext || undefined,
      accessControl: anonymous ? 'audit' : 'enforce',
      allowAnonymous: anonymous || undefined,
    },
  };
}

/** Writes which clients a layout admits into the settings of a host, and keeps all else that the operator has edited. */
export function withAdmissions(layout: Layout, host: Host, read: (name: string) => string): Files {
  const files: Files = {};
  for (const [server, settings] of Object.entries(admitting(layout))) {
    if (server === 'namesrv' && !host.isInitial) continue;
    const document = parseDocument(read(`${server}.yaml`));
    for (const [name, value] of Object.entries(settings))
      if (value === undefined) document.delete(name);
      else document.set(name, value);
    files[`${server}.yaml`] = String(document);
  }
  return files;
}

function listenHost({ address }: Machine): string {
  return isIP(address) === 6 ? '::' : '0.0.0.0';
}

function brokerSettings(layout: Layout, host: Host): object {
  const { brokerGroup, nodeId, address } = host;
  const floating = floatingAddressOf(layout, host);
  const replicas = layout.hosts.filter((other) => other.brokerGroup === brokerGroup);
  const witness = witnessOf(layout, brokerGroup);
  const peers = replicas.map(peerOf).concat(witness === undefined ? [] : witnessPeerOf(witness));
  return {
    cluster: layout.cluster,
    brokerGroup,
    nodeId,
    ...(host.joins ? { join: true } : { peers }),
    host: listenHost(host),
    internalHost: address,
    advertisedHost: address,
    ...(floating !== undefined && { floatingAddress: ipOf(floating) }),
    namesrvAddr: serviceAddresses(layout, 'namesrv'),
    dataDir: DATA,
    accessControl: 'enforce',
    adminPasswordFile: `${ETC}/admin-password`,
    ...SECURITY,
    ...admitting(layout).broker,
  };
}

/** Only brokers connect to a witness, so it requires TLS during a migration too. */
function witnessSettings(layout: Layout, witness: Witness): object {
  return {
    cluster: layout.cluster,
    brokerGroup: witness.brokerGroup,
    nodeId: witness.nodeId,
    host: listenHost(witness),
    // A broker and a NameServer on this host have 5557 and 5558.
    metricsPort: 5556,
    dataDir: WITNESS_DATA,
    ...TLS,
    ...WITNESS_CREDENTIALS,
  };
}

/**
 * Makes a witness use its own key and certificate, and keeps all else that the operator has edited.
 * @param text its `witness.yaml`
 */
export function withWitnessCredentials(text: string): string {
  const settings = parseDocument(text);
  if (settings.delete('clusterSecretFile'))
    for (const [name, value] of Object.entries(WITNESS_CREDENTIALS)) settings.set(name, value);
  return String(settings);
}

function consoleVariables(layout: Layout, host: Host): string {
  const names = [host.address, ...layout.altNames].filter((name) => isIP(name) === 0);
  return `CONSOLE_PORT=${PORTS.console}
RAFTMQ_CONSOLE_HOST=${listenHost(host)}
RAFTMQ_CONSOLE_ALLOWED_HOSTS="${names.join(';')}"
RAFTMQ_NAMESRV="${serviceAddresses(layout, 'namesrv').join(';')}"
RAFTMQ_TLS_CA=${ETC}/ca.crt
`;
}

function composeFile(image: string, services: readonly Service[]): string {
  const common = {
    image,
    user: '${NODE_USER:?run install.sh}',
    // Brokers then see the addresses of clients, which ACLs and the audit log use.
    network_mode: 'host',
    restart: 'unless-stopped',
    stop_grace_period: '60s',
    read_only: true,
    cap_drop: ['ALL'],
    security_opt: ['no-new-privileges:true'],
    logging: { driver: 'local' },
    // A mount of a single file would not show a renewed certificate.
    volumes: [`${ETC}:${ETC}:ro`],
  };
  const broker = {
    ...common,
    command: `broker --config ${ETC}/broker.yaml`,
    env_file: 'broker.env',
    volumes: [...common.volumes, `${DATA}:${DATA}`],
  };
  const https = `--https-cert ${ETC}/console.crt --https-key ${ETC}/console.key`;
  const all = {
    broker,
    witness: {
      ...common,
      command: `witness --config ${ETC}/witness.yaml`,
      // The image sets this variable, which overrides the file.
      environment: { RAFTMQ_DATA_DIR: WITNESS_DATA },
      volumes: [...common.volumes, `${WITNESS_DATA}:${WITNESS_DATA}`],
    },
    namesrv: { ...common, command: `namesrv --config ${ETC}/namesrv.yaml` },
    console: {
      ...common,
      user: '${CONSOLE_USER:?run install.sh}',
      command: ['sh', '-c', `exec raftmq console --port $$CONSOLE_PORT ${https}`],
      env_file: 'console.env',
    },
  };
  return stringify(
    {
      name: 'raftmq-host',
      services: Object.fromEntries(services.map((name) => [name, all[name]])),
    },
    { aliasDuplicateObjects: false, lineWidth: 0 },
  );
}
