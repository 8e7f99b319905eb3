/* The configuration of one host. `templates/install.sh` installs these files. */
import { crc32 } from '@raftmq/base';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { parseDocument, stringify } from 'yaml';
import { LAUNCHER } from '../launcher.js';
import { NODE_NAME } from './certificates.js';
import {
  floatingAddressOf,
  membersOf,
  type Host,
  ipOf,
  type Layout,
  peerOf,
  PORTS,
  serviceAddresses,
} from './layout.js';

/** File contents by relative path. */
export type Files = Record<string, string>;

const ETC = '/etc/raftmq';
const DATA = '/var/lib/raftmq';
const SECURITY = {
  clusterSecretFile: `${ETC}/cluster-secret`,
  tlsMode: 'enforcing',
  tlsCertFile: `${ETC}/tls.crt`,
  tlsKeyFile: `${ETC}/tls.key`,
  tlsClusterCaFile: `${ETC}/ca.crt`,
  tlsClusterNames: [NODE_NAME],
};

export function readTemplate(name: string): string {
  return readFileSync(resolve(LAUNCHER, '../../templates', name), 'utf8');
}

/** All files of a host except its secrets and certificates. */
export function configurationOf(layout: Layout, host: Host): Files {
  const services = host.isInitial ? ['broker', 'namesrv', 'console'] : ['broker'];
  const units = layout.image === null ? services.map((name) => `raftmq-${name}.service`) : [];
  const files: Files = { 'broker.yaml': stringify(brokerSettings(layout, host)) };
  for (const name of ['install.sh', 'broker.env', ...units]) files[name] = readTemplate(name);
  if (layout.image !== null) files['compose.yaml'] = composeFile(layout.image, host);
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
 * The files that move the floating address; none if the host's broker group has none. They follow from
 * the layout, so every change of its hosts writes them again.
 */
function keepalivedFiles(layout: Layout, host: Host): Files {
  const floating = floatingAddressOf(layout, host);
  if (floating === undefined) return {};
  const others = membersOf(layout, host.brokerGroup).filter(({ nodeId }) => nodeId !== host.nodeId);
  const values: Record<string, string | number> = {
    ADDRESS: floating,
    // Two clusters in one network should have different IDs.
    ROUTER_ID: 1 + ((crc32(Buffer.from(floating)) >>> 0) % 255),
    PRIORITY: 150 - host.nodeId,
    OTHERS: others.map(({ address }) => address).join(' '),
    PEERS: others.map(({ address }) => address).join('\n        '),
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

function listenHost({ address }: Host): string {
  return isIP(address) === 6 ? '::' : '0.0.0.0';
}

function brokerSettings(layout: Layout, host: Host): object {
  const { brokerGroup, nodeId, address } = host;
  const floating = floatingAddressOf(layout, host);
  const replicas = layout.hosts.filter((other) => other.brokerGroup === brokerGroup);
  return {
    cluster: layout.cluster,
    brokerGroup,
    nodeId,
    ...(host.joins ? { join: true } : { peers: replicas.map(peerOf) }),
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

function consoleVariables(layout: Layout, host: Host): string {
  const names = [host.address, ...layout.altNames].filter((name) => isIP(name) === 0);
  return `CONSOLE_PORT=${PORTS.console}
RAFTMQ_CONSOLE_HOST=${listenHost(host)}
RAFTMQ_CONSOLE_ALLOWED_HOSTS="${names.join(';')}"
RAFTMQ_NAMESRV="${serviceAddresses(layout, 'namesrv').join(';')}"
RAFTMQ_TLS_CA=${ETC}/ca.crt
`;
}

function composeFile(image: string, { isInitial }: Host): string {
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
  const others = {
    namesrv: { ...common, command: `namesrv --config ${ETC}/namesrv.yaml` },
    console: {
      ...common,
      user: '${CONSOLE_USER:?run install.sh}',
      command: ['sh', '-c', `exec raftmq console --port $$CONSOLE_PORT ${https}`],
      env_file: 'console.env',
    },
  };
  return stringify(
    { name: 'raftmq-host', services: { broker, ...(isInitial ? others : {}) } },
    { aliasDuplicateObjects: false, lineWidth: 0 },
  );
}
